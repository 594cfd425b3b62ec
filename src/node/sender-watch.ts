// The senders of the logs that have a replica here, for the status and the metrics. A hub at which all senders
// are silent is idle, so this must also know of logs that are closed, or that nobody has used since the start.
import { SENDERS, type SenderTable } from '../replica/modules/senders.ts';
import type { LogReplica } from '../replica/replica.ts';
import type { LeaderService } from './leader-work.ts';
import type { Node } from './node.ts';
import type { LogSlot } from './opener.ts';

export interface SenderStats {
  /** How many each log has; logs without any are left out. */
  readonly counts: { readonly log: string; readonly count: number }[];
  /** Those that have been silent longest, in that order. */
  readonly silent: SilentSender[];
}

export interface SilentSender {
  readonly log: string;
  readonly origin: string;
  readonly identity: string;
  readonly silentMs: number;
}

export class SenderWatch implements LeaderService {
  readonly #node: Node;
  /** Of logs that were open since the start. */
  readonly #tables = new WeakMap<LogSlot, SenderTable | null>();

  constructor(node: Node) {
    this.#node = node;
    node.leaderWork.add(this);
  }

  /** Followers know the senders too, so a leader has nothing more to do. */
  start(): null {
    return null;
  }

  watch({ state: { modules } }: LogReplica, slot: LogSlot): void {
    const table = modules.has(SENDERS) ? modules.of(SENDERS) : null;
    this.#tables.set(slot, table);
    const { ages, clock } = this.#node.context;
    // The note outlives a restart, and tells `needsOpen` of the log.
    if (table !== null && ages.usedAt(slot.uid) === undefined) ages.noteUse(slot.uid, clock.passedMsMax());
  }

  needsOpen(slot: LogSlot): boolean {
    return !this.#tables.has(slot) && this.#node.context.ages.usedAt(slot.uid) !== undefined;
  }

  /** With at most `most` in `silent`. */
  stats(most: number): SenderStats {
    const nowMs = Math.floor(this.#node.context.clock.nowMs());
    const counts: SenderStats['counts'] = [];
    let silent: SilentSender[] = [];
    for (const slot of this.#node.replicas.slots()) {
      if (slot.replica !== null) this.watch(slot.replica, slot);
      const table = this.#tables.get(slot);
      if (table == null || table.isEmpty) continue;
      counts.push({ log: slot.name, count: table.size });
      const end = silent.length + most;
      for (const { origin, identity, lastSeen } of table.rows()) {
        if (
          silent.push({ log: slot.name, origin, identity, silentMs: Math.max(0, nowMs - lastSeen) }) === end
        )
          break;
      }
      silent = silent.sort((a, b) => b.silentMs - a.silentMs).slice(0, most);
    }
    return { counts, silent };
  }
}

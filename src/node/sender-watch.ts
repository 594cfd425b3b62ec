// Tracks the senders of the logs that have a replica on this node, for status and metrics. A hub whose
// senders are all silent is idle, so this must also cover logs that are closed or have not been used since
// startup.
import { SENDERS, type SenderRow, type SenderTable } from '../replica/modules/forwards/senders.ts';
import type { ReplicaClock } from '../replica/context.ts';
import type { LogReplica } from '../replica/replica.ts';
import type { LeaderService } from './leader-work.ts';
import type { Node } from './node.ts';
import type { LogSlot } from './logs/opener.ts';

export interface SenderStats {
  /** The number of senders of each log. Logs without senders are omitted. */
  readonly counts: { readonly log: string; readonly count: number }[];
  /** The senders that have been silent longest, longest first. */
  readonly silent: SilentSender[];
}

interface SilentSender {
  readonly log: string;
  readonly origin: string;
  readonly identity: string;
  readonly silentMs: number;
}

/** Release 0.7.0 stored a row with the server's own identity for each `local://` forward. */
const LOCAL_FORWARD_IDENTITY = '$server';

/** Returns the senders, least recently seen first. */
export function clientRows(table: SenderTable): SenderRow[] {
  return [...table.rows()].filter(({ identity }) => identity !== LOCAL_FORWARD_IDENTITY);
}

/** The monotonic time at which a row's `lastSeen` was first found to be in the future. */
const aheadSince = new WeakMap<SenderRow, number>();

/** A time in the future ages from the first call, so that a corrected clock hides no silent sender. */
export function silentMsOf(row: SenderRow, clock: ReplicaClock): number {
  const [silentMs, nowMs] = [Math.floor(clock.nowMs()) - row.lastSeen, clock.monotonicMs()];
  if (silentMs < 0 && !aheadSince.has(row)) aheadSince.set(row, nowMs);
  return Math.max(silentMs, Math.floor(nowMs - (aheadSince.get(row) ?? nowMs)));
}

export class SenderWatch implements LeaderService {
  readonly #node: Node;
  /** The sender table of each log that has been open since startup, or null if the log has none. */
  readonly #tables = new WeakMap<LogSlot, SenderTable | null>();

  constructor(node: Node) {
    this.#node = node;
    node.leaderWork.add(this);
  }

  /** Starts no task. Followers also know the senders, so the leader has no extra work. */
  start(): null {
    return null;
  }

  watch({ state: { modules } }: LogReplica, slot: LogSlot): void {
    const table = modules.has(SENDERS) ? modules.of(SENDERS) : null;
    this.#tables.set(slot, table);
    const { ages, clock } = this.#node.context;
    if (table === null) return;
    ages.noteWork(slot.uid, clock.passedMsMax());
    const nowMs = clock.nowMs();
    for (const row of table.rows()) if (row.lastSeen > nowMs) silentMsOf(row, clock);
  }

  needsOpen(slot: LogSlot): boolean {
    return !this.#tables.has(slot) && this.#node.context.ages.mayHaveWork(slot.uid);
  }

  /** Returns the statistics, with at most `most` senders in `silent`. */
  stats(most: number): SenderStats {
    const { clock } = this.#node.context;
    const counts: SenderStats['counts'] = [];
    let silent: SilentSender[] = [];
    for (const slot of this.#node.replicas.slots()) {
      if (slot.replica !== null) this.watch(slot.replica, slot);
      const table = this.#tables.get(slot);
      const rows = table == null ? [] : clientRows(table);
      if (rows.length === 0) continue;
      counts.push({ log: slot.name, count: rows.length });
      for (const row of rows.slice(0, most)) {
        const { origin, identity } = row;
        silent.push({ log: slot.name, origin, identity, silentMs: silentMsOf(row, clock) });
      }
      silent = silent.sort((a, b) => b.silentMs - a.silentMs).slice(0, most);
    }
    return { counts, silent };
  }
}

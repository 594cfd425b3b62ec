// Knows in which logs each group has a position, so that an OffsetFetch for all topics visits only those logs. A lag
// monitor sends one such request for each group, and they all share one visit of every log.
//
// Invariant: the index has every position that existed when it was built, and every one that this node's Kafka
// clients have committed since. It holds no offsets, so those are always current.
import { SERVER_IDENTITY } from '../../serve/policy.ts';
import { ErrorCode, hasCode, ProtocolError } from '../../wire/errors.ts';
import type { KafkaCaller } from '../connection/caller.ts';
import { mapLimited } from '../requests/api.ts';
import { FINDINGS_MAX } from './survey.ts';

/** A position that was created in another way can be missing for this long after a build has ended. */
const KEEP_MS = 5_000;

class Snapshot {
  /** The logs whose positions could not be listed, or did not fit. They are visited for every group. */
  readonly unknownLogs = new Set<string>();
  readonly logsByGroup = new Map<string, Set<string>>();
  readonly built: Promise<void>;
  expiresMs = Infinity;
  #size = 0;

  constructor(caller: KafkaCaller) {
    this.built = this.#build(caller);
  }

  add(group: string, log: string): void {
    const logs = this.logsByGroup.get(group) ?? new Set();
    if (logs.has(log)) return;
    if (this.#size++ < FINDINGS_MAX) this.logsByGroup.set(group, logs.add(log));
    else this.unknownLogs.add(log);
  }

  /** The server lists the positions itself, because clients with different permissions share the result. */
  async #build(caller: KafkaCaller): Promise<void> {
    const { service } = caller.front;
    const logs = service.open(SERVER_IDENTITY);
    await mapLimited(caller, service.parts.directory.list(''), async ({ log: { name: log } }) => {
      try {
        for (const { name } of await logs.positions({ log })) this.add(name, log);
      } catch (error) {
        if (!(error instanceof ProtocolError)) throw error;
        if (!hasCode(error, ErrorCode.LOG_NOT_FOUND)) this.unknownLogs.add(log);
      }
    });
    logs.end();
    this.expiresMs = service.clockMs + KEEP_MS;
  }
}

export class PositionIndex {
  #snapshot: Snapshot | null = null;

  /** Resolves with the logs that the client may consume and in which the group may have a position, by name. */
  async logsOf(caller: KafkaCaller, group: string): Promise<string[]> {
    this.tick(caller.front.nowMs);
    this.#snapshot ??= new Snapshot(caller);
    const { built, logsByGroup, unknownLogs } = this.#snapshot;
    await built;
    const logs = new Set([...(logsByGroup.get(group) ?? []), ...unknownLogs]);
    return [...logs].filter((log) => caller.may('consume', log)).sort();
  }

  /** Must be called before the client learns that its commit has succeeded. */
  noteCommit(group: string, log: string): void {
    this.#snapshot?.add(group, log);
  }

  tick(nowMs: number): void {
    if (nowMs >= (this.#snapshot?.expiresMs ?? Infinity)) this.#snapshot = null;
  }
}

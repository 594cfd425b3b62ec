// Knows in which logs each group has a position, so that a request about a group visits only those logs. A lag monitor
// sends such requests for each group, and they all share one visit of every log.
//
// Invariant: the index has every position that existed when it was built, and every one that this node's Kafka
// clients have committed since. It holds no offsets, so those are always current.
import { SERVER_IDENTITY } from '../../serve/permissions/policy.ts';
import { ErrorCode, hasCode, nullIf, ProtocolError } from '../../wire/errors.ts';
import { isHiddenLog } from '../../wire/hidden-logs.ts';
import { SoftReader } from '../../wire/operations/soft-positions.ts';
import { servedNameOf } from '../../wire/partitions.ts';
import type { Logs } from '../../wire/session/logs.ts';
import type { KafkaCaller } from '../connection/caller.ts';
import { mapLimited } from '../requests/api.ts';
import { requireKnownLogs } from '../requests/metadata.ts';
import { partitionOf } from '../topics/partitions.ts';
import { isUnreachable } from '../topics/reachability.ts';

/** A position that was created in another way can be missing for this long after a build has ended. */
const KEEP_MS = 5_000;
/** The number of logs that a build visits at a time. A visit can open a log, and list thousands of positions. */
const BUILD_CONCURRENCY = 32;
/** The positions that one build or one request collects. */
export const FINDINGS_MAX = 100_000;
/** A log that fails with one of these codes is left out, because retrying would not help. */
const SKIPPED_CODES = [
  ErrorCode.POSITION_NOT_FOUND,
  ErrorCode.LOG_NOT_FOUND,
  ErrorCode.FORBIDDEN,
  ErrorCode.LOG_STOPPED,
];

/** Resolves with `fallback` if the request fails with one of SKIPPED_CODES. */
export async function unlessGone<T>(request: Promise<T>, fallback: T): Promise<T> {
  return (await request.catch(nullIf(...SKIPPED_CODES))) ?? fallback;
}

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
    const { directory } = service.parts;
    const names = directory.list('').map(({ log }) => log.name);
    const visit = async (listed: string): Promise<void> => {
      const log = currentNameOf(caller, listed);
      if (isHiddenLog(log) || partitionOf(directory, log) === null) return;
      try {
        if (isUnreachable(directory, log)) this.unknownLogs.add(log);
        else for (const name of await groupsIn(logs, log)) this.add(name, log);
      } catch (error) {
        if (!(error instanceof ProtocolError)) throw error;
        if (!hasCode(error, ErrorCode.LOG_NOT_FOUND)) this.unknownLogs.add(log);
      }
    };
    await mapLimited(caller, names, visit, BUILD_CONCURRENCY);
    logs.end();
    this.expiresMs = service.clockMs + KEEP_MS;
  }
}

export class PositionIndex {
  #snapshot: Snapshot | null = null;

  /** Resolves with the logs that the client may consume and in which the group may have a position, by name. */
  async logsOf(caller: KafkaCaller, group: string): Promise<string[]> {
    const { logsByGroup, unknownLogs } = await this.#current(caller);
    const logs = new Set(
      [...(logsByGroup.get(group) ?? []), ...unknownLogs].map((log) => currentNameOf(caller, log)),
    );
    return [...logs].filter((log) => caller.may('consume', log)).sort();
  }

  /** Resolves with the groups that have a position in a log that the client may consume. */
  async groupsOf(caller: KafkaCaller): Promise<string[]> {
    const { logsByGroup, unknownLogs } = await this.#current(caller);
    const { directory } = caller.front.service.parts;
    const isVisible = (log: string): boolean => caller.may('consume', log) && directory.find(log) !== null;
    const groups = [...logsByGroup].flatMap(([group, logs]) => ([...logs].some(isVisible) ? group : []));
    // Kafka also omits the groups whose offsets are offline.
    const reachable = [...unknownLogs].filter((log) => isVisible(log) && !isUnreachable(directory, log));
    const others = await mapLimited(caller, reachable, (log) =>
      unlessGone(groupsIn(caller.logs, currentNameOf(caller, log)), []),
    );
    return [...new Set([...groups, ...others.flat()])];
  }

  /** Makes the next request see every position that exists now. */
  expire(): void {
    this.#snapshot = null;
  }

  /** Must be called before the client learns that its commit has succeeded. */
  noteCommit(group: string, log: string): void {
    this.#snapshot?.add(group, log);
  }

  noteDeletion(group: string, log: string): void {
    this.#snapshot?.logsByGroup.get(group)?.delete(log);
  }

  tick(nowMs: number): void {
    if (nowMs >= (this.#snapshot?.expiresMs ?? Infinity)) this.#snapshot = null;
  }

  async #current(caller: KafkaCaller): Promise<Snapshot> {
    requireKnownLogs(caller);
    this.tick(caller.front.nowMs);
    this.#snapshot ??= new Snapshot(caller);
    const snapshot = this.#snapshot;
    await snapshot.built;
    return snapshot;
  }
}

/** Resolves with the names of a log's positions, and of the Kafka groups that have only a soft position there. */
export async function groupsIn(logs: Logs, log: string): Promise<string[]> {
  const positions = await logs.positions({ log }, { withSoft: true });
  return positions.flatMap(({ name, softReader }) =>
    softReader === undefined || softReader === SoftReader.KAFKA_GROUP ? name : [],
  );
}

/** A log may have grown since the index was built. */
function currentNameOf({ front }: KafkaCaller, name: string): string {
  return servedNameOf(front.service.find(name, null)?.log ?? { name, settings: {} });
}

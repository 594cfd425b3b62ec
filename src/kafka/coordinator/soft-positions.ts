// Gives a group a soft position in each partition that it is assigned, so that drop-read waits for the group before
// its first commit. The partition's leader ignores the request unless the log has drop-read and no such position.
import type { NodeService } from '../../serve/service.ts';
import { NOT_QUEUED } from '../../serve/tasks.ts';
import { lacksVersion } from '../../serve/version.ts';
import { ignoreError, ProtocolError } from '../../wire/errors.ts';
import {
  NEEDS_SOFT_POSITIONS,
  SOFT_POSITION,
  SoftAction,
  SoftReader,
} from '../../wire/operations/soft-positions.ts';
import { findLogOfPartition } from '../topics/partitions.ts';
import type { Holding } from './records.ts';

/** An assignment waits at most this long, so that an unavailable partition does not delay the others. */
const WAIT_MS_MAX = 1_000;
const RETRY_MS = 2_000;
/** A repeated request renews the soft position, and covers a log that has enabled drop-read in the meantime. */
const REPEAT_MS = 300_000;
/** The number of requests in flight. */
const CONCURRENCY = 64;

export class AssignmentHolds {
  readonly #service: NodeService;
  /** When the request for an assigned partition is due again. It is due at once if it has no entry. */
  readonly #dueMs = new WeakMap<Holding, number>();
  readonly #pending = new WeakMap<Holding, Promise<void>>();
  /** The last request of each chain. A chain has one request in flight. */
  readonly #chains: Promise<void>[] = [];
  #requestCount = 0;
  #isStopped = false;

  constructor(service: NodeService) {
    this.#service = service;
  }

  /** Starts the requests that are due, and returns all unfinished requests for these partitions. They never reject. */
  start(group: string, holdings: readonly Holding[]): Promise<void>[] {
    if (lacksVersion(this.#service, NEEDS_SOFT_POSITIONS.version)) return [];
    return holdings.flatMap((holding) => {
      const isDue = this.#service.clockMs >= (this.#dueMs.get(holding) ?? 0);
      if (isDue && !this.#pending.has(holding)) {
        const chain = this.#requestCount++ % CONCURRENCY;
        const previous = this.#chains[chain] ?? Promise.resolve();
        this.#chains[chain] = previous.then(() => this.#hold(group, holding));
        this.#pending.set(holding, this.#chains[chain]);
      }
      return this.#pending.get(holding) ?? [];
    });
  }

  /** Resolves when a member may be told that it is assigned these partitions. */
  async beforeAssignment(group: string, holdings: readonly Holding[]): Promise<void> {
    const firstAttempts = holdings.filter((holding) => !this.#dueMs.has(holding));
    const requests = this.start(group, firstAttempts);
    if (requests.length === 0) return;
    const { parts, clockMs } = this.#service;
    await new Promise<unknown>((resolve) => {
      const timer = { bucket: NOT_QUEUED, deadlineMs: clockMs + WAIT_MS_MAX, expire: () => resolve(null) };
      parts.deadlines.add(timer);
      void Promise.all(requests).then(() => resolve(parts.deadlines.remove(timer)));
    });
  }

  stop(): void {
    this.#isStopped = true;
  }

  async #hold(group: string, holding: Holding): Promise<void> {
    const isDone = await this.#request(group, holding).catch(ignoreError(ProtocolError, false));
    this.#dueMs.set(holding, this.#service.clockMs + (isDone ? REPEAT_MS : RETRY_MS));
    this.#pending.delete(holding);
  }

  /** Resolves with false if this node does not know the partition's log yet. */
  async #request(name: string, { topic, index }: Holding): Promise<boolean> {
    const { directory } = this.#service.parts;
    if (this.#isStopped) return true;
    const log = findLogOfPartition(directory, topic, index);
    if (log === null) return false;
    const request = { log, name, reader: SoftReader.KAFKA_GROUP, action: SoftAction.HOLD, offset: 0 };
    await this.#service.asServer((logs) => logs.invoke(SOFT_POSITION, request));
    return true;
  }
}

// Requests that wait: for their log to be opened or for work on the catalog (`ServiceTask`, `ProduceTask`), and the
// deadlines of everything that waits (`DeadlineQueue`).
import type { LogTask } from '../node/logs/opener.ts';
import type { MemoryGate } from '../segment/memory-gate.ts';
import type { LogReplica } from '../replica/replica.ts';
import { ErrorCode, optionsOf } from '../wire/errors.ts';
import type { ErrorOptions, ProtocolError } from '../wire/errors.ts';
import { Op } from '../wire/ops.ts';
import type { Client } from './client.ts';

/** Goes on with a request once its log is open. */
export type WithLog = (log: LogReplica, request: Pick<ServiceTask, 'deadlineMs' | 'extraCredit'>) => void;

/**
 * A request that waits for its log or the catalog. It is answered once: by the result, its deadline or CANCEL,
 * whichever comes first.
 */
export class ServiceTask implements LogTask, Waiting {
  readonly client: Client;
  readonly op: Op;
  readonly id: number;
  readonly deadlineMs: number;
  bucket = NOT_QUEUED;
  /** Credit that came while a SUBSCRIBE waited here. */
  extraCredit = 0;
  readonly #then: WithLog | null;
  #over = false;

  constructor(client: Client, op: Op, id: number, deadlineMs: number, then: WithLog | null) {
    this.client = client;
    this.op = op;
    this.id = id;
    this.deadlineMs = deadlineMs;
    this.#then = then;
    client.addTask(this);
  }

  /** A request that waits for its log has had no effect yet; work on the catalog may have had one. */
  get cancellable(): boolean {
    return this.#then !== null;
  }

  /** Whether it was answered or handed on. */
  get over(): boolean {
    return this.#over;
  }

  run(log: LogReplica): void {
    if (this.#over) return;
    this.end();
    this.#then?.(log, this);
  }

  fail(code: ErrorCode, message: string): void {
    this.error(code, { message });
  }

  error(code: ErrorCode, options: ErrorOptions): void {
    if (this.#over) return;
    this.end();
    this.client.fail(this.id, this.op, code, options);
  }

  /** Passes an error on. */
  refuse(error: ProtocolError): void {
    this.error(error.status as ErrorCode, optionsOf(error));
  }

  /** Answers with `answer`, unless it was answered already. */
  succeed(answer: () => void): void {
    if (this.#over) return;
    this.end();
    answer();
  }

  expire(): void {
    this.error(ErrorCode.TIMEOUT, { message: 'not done in time; it may still be done' });
  }

  /** Forgets it without an answer. */
  end(): void {
    this.#over = true;
    this.client.deadlines.remove(this);
    this.client.removeTask(this);
  }
}

/** A PRODUCE whose log is not open yet. */
export class ProduceTask implements LogTask {
  readonly deadlineMs: number;
  readonly run: (log: LogReplica) => void;
  readonly fail: (code: ErrorCode, message: string) => void;

  /** `size`: bytes of its payload, which `run` has. */
  constructor(client: Client, id: number, size: number, deadlineMs: number, memory: MemoryGate, run: (log: LogReplica) => void) {
    this.deadlineMs = deadlineMs;
    memory.add(size);
    this.run = (log) => {
      memory.remove(size);
      run(log);
    };
    this.fail = (code, message) => {
      memory.remove(size);
      client.fail(id, Op.PRODUCE, code, { message });
    };
  }
}

/** Width of a bucket, and so the precision of deadlines. */
const BUCKET_MS = 50;

/** An item's `bucket` while it is in no queue. */
export const NOT_QUEUED = -1;

export interface Waiting {
  /** Monotonic milliseconds. */
  readonly deadlineMs: number;
  /** Set by the queue; NOT_QUEUED at first. */
  bucket: number;
  /** Called once, at the first tick after the deadline. The item is out of the queue by then. */
  expire(nowMs: number): void;
}

/**
 * Deadlines, checked at ticks. They lie in buckets by time, so adding and removing cost the same with ten waits and
 * with a million, and a tick touches only what is due.
 *
 * Invariant: an item is in at most one bucket, the one that it names. It is due at the first tick whose bucket comes
 * after that.
 */
export class DeadlineQueue {
  readonly #buckets = new Map<number, Set<Waiting>>();
  /** The first bucket that is not emptied yet. */
  #next: number;

  constructor(nowMs: number) {
    this.#next = bucketOf(nowMs);
  }

  get size(): number {
    let size = 0;
    for (const bucket of this.#buckets.values()) size += bucket.size;
    return size;
  }

  /** The first time at which a tick expires an item; Infinity = it is empty. */
  get dueMs(): number {
    let first = Infinity;
    for (const key of this.#buckets.keys()) first = Math.min(first, key);
    return (first + 1) * BUCKET_MS;
  }

  /** An item whose deadline has passed already is due at the next tick. */
  add(item: Waiting): void {
    this.remove(item);
    const key = Math.max(bucketOf(item.deadlineMs), this.#next);
    item.bucket = key;
    const bucket = this.#buckets.get(key);
    if (bucket === undefined) this.#buckets.set(key, new Set([item]));
    else bucket.add(item);
  }

  /** Takes an item out; one that is in no queue is ignored. */
  remove(item: Waiting): void {
    if (item.bucket === NOT_QUEUED) return;
    const bucket = this.#buckets.get(item.bucket);
    if (bucket !== undefined) {
      bucket.delete(item);
      if (bucket.size === 0) this.#buckets.delete(item.bucket);
    }
    item.bucket = NOT_QUEUED;
  }

  /** Expires everything whose deadline has passed. */
  tick(nowMs: number): void {
    const current = bucketOf(nowMs);
    // After a long pause it is cheaper to go through the existing buckets than through all numbers.
    if (current - this.#next > this.#buckets.size) {
      const due = [...this.#buckets.keys()].filter((key) => key < current).sort((a, b) => a - b);
      this.#next = current;
      for (const key of due) this.#empty(key, nowMs);
      return;
    }
    while (this.#next < current) {
      const key = this.#next++;
      this.#empty(key, nowMs);
    }
  }

  #empty(key: number, nowMs: number): void {
    const bucket = this.#buckets.get(key);
    if (bucket === undefined) return;
    this.#buckets.delete(key);
    for (const item of bucket) item.bucket = NOT_QUEUED;
    for (const item of bucket) item.expire(nowMs);
  }
}

function bucketOf(ms: number): number {
  return Math.floor(ms / BUCKET_MS);
}

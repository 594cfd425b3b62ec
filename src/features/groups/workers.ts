// The workers of a group, as seen by its leader. This state is not persisted: a new leader learns of each
// worker at its next claim or lease extension.
import { crc32 } from '../../wire/checksum.ts';

/**
 * The id shared by all workers that have neither a connection nor a name, and by the workers of an earlier
 * leader.
 */
export const UNKNOWN_WORKER = 0;
/** The highest connection id. */
const CONNECTION_ID_MAX = 2 ** 48;

/** A worker that holds nothing and waits for nothing is forgotten after this time. */
const SILENT_MS_MAX = 30_000;
/**
 * Above this count, the worker that has been silent longest is evicted. It loses only its name in the roster.
 */
const WORKERS_KEPT_MAX = 1_000;

export interface WorkerRef {
  readonly id: number;
  /** '' if the worker has given no name. */
  readonly name: string;
  readonly identity: string;
}

/** `connection` is the id of the worker's connection, or UNKNOWN_WORKER. */
export function workerRef(connection: number, identity: string, name = ''): WorkerRef {
  if (connection !== UNKNOWN_WORKER || name === '') return { id: connection, name, identity };
  const text = Buffer.from(`${identity}\n${name}`);
  return { id: CONNECTION_ID_MAX + 1 + crc32(text, 0, text.length), name, identity };
}

/** Whether the worker is identified by its name instead of by a connection. */
export function isNamedWorker(id: number): boolean {
  return id > CONNECTION_ID_MAX;
}

interface SeenWorker {
  readonly worker: WorkerRef;
  readonly seenMs: number;
  /** True if the worker's connection has ended. */
  readonly isGone: boolean;
}

export class Roster {
  /** When the group last had a worker or needed none, or else when this leader started tracking. */
  attendedMs: number;
  /** The known workers, least recently seen first. */
  readonly #seen = new Map<number, SeenWorker>();

  constructor(nowMs: number) {
    this.attendedMs = nowMs;
  }

  get(id: number): SeenWorker | undefined {
    return this.#seen.get(id);
  }

  /** Yields the workers that have sent a request recently and have not disconnected. */
  *present(nowMs: number): IterableIterator<number> {
    for (const [id, seen] of this.#seen) if (isPresent(seen, nowMs)) yield id;
  }

  see(worker: WorkerRef, nowMs: number): void {
    const known = this.#seen.get(worker.id)?.worker;
    this.#seen.delete(worker.id);
    // An extension need not repeat the name.
    const named = worker.name === '' && known?.name ? known : worker;
    this.#seen.set(worker.id, { worker: named, seenMs: nowMs, isGone: false });
    if (this.#seen.size > WORKERS_KEPT_MAX) this.#seen.delete(this.#seen.keys().next().value!);
    this.attendedMs = nowMs;
  }

  /** Marks a worker as disconnected. It stays in the roster only while it holds records. */
  gone(id: number): void {
    const known = this.#seen.get(id);
    if (known !== undefined) this.#seen.set(id, { ...known, isGone: true });
  }

  /**
   * Removes silent workers. `busy` contains the workers that hold a record or wait for one, which are kept.
   */
  forgetSilent(busy: ReadonlySet<number>, nowMs: number): void {
    if (busy.size > 0) this.attendedMs = nowMs;
    for (const [id, seen] of this.#seen) if (!isPresent(seen, nowMs) && !busy.has(id)) this.#seen.delete(id);
  }
}

function isPresent({ seenMs, isGone }: SeenWorker, nowMs: number): boolean {
  return !isGone && nowMs - seenMs <= SILENT_MS_MAX;
}

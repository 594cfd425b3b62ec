// The reads that wait for keys of one index. The index reports each new row, and a read is woken once a row with
// its key's hash is committed. All of them together are one wait at the log, so a commit or a confirmation of
// leadership costs the same with any number of them.
//
// Invariant: a watched key has no record from the watcher's `from` up to its `candidate` or the end of the index,
// whichever is lower.
import type { LogWait } from '../../../replica/read.ts';
import type { LogReplica } from '../../../replica/replica.ts';
import type { ErrorCode, ErrorOptions } from '../../../wire/errors.ts';
import type { KeyHash } from '../hash.ts';
import type { RowListener } from '../context.ts';

export interface Watcher {
  /** Both methods of the read must remove the watcher. */
  readonly read: Pick<LogWait, 'advance' | 'fail'>;
  readonly hash: KeyHash;
  readonly from: number;
  /** The lowest offset at which the key may have a record, or Infinity. */
  candidate: number;
}

export class KeyWatchers implements LogWait, RowListener {
  readonly wakeBytes: number = Infinity;
  ticket = 0;
  readonly #replica: LogReplica;
  readonly #byHash = new Map<number, Set<Watcher>>();
  /** The watchers that have a candidate and wait for its commit. */
  readonly #pending = new Set<Watcher>();

  constructor(replica: LogReplica) {
    this.#replica = replica;
  }

  add(watcher: Watcher): void {
    if (this.#byHash.size === 0) this.#replica.readers.addWait(this);
    const slot = slotOf(watcher.hash);
    this.#byHash.set(slot, (this.#byHash.get(slot) ?? new Set<Watcher>()).add(watcher));
    if (watcher.candidate !== Infinity) this.#pending.add(watcher);
  }

  remove(watcher: Watcher): void {
    const slot = slotOf(watcher.hash);
    const watchers = this.#byHash.get(slot)!;
    watchers.delete(watcher);
    this.#pending.delete(watcher);
    if (watchers.size === 0) this.#byHash.delete(slot);
    if (this.#byHash.size === 0) this.#replica.readers.removeWait(this);
  }

  rowAdded(hash: KeyHash, offset: number): void {
    const watchers = this.#byHash.size === 0 ? undefined : this.#byHash.get(slotOf(hash));
    if (watchers === undefined) return;
    for (const watcher of watchers) if (offset >= watcher.from) this.#mark(watcher, offset);
  }

  rowsUnknown(offset: number): void {
    for (const watcher of this.#all()) this.#mark(watcher, Math.max(watcher.from, offset));
  }

  /** Wakes the reads whose candidate is committed. */
  wakeCommitted(): void {
    if (this.#pending.size === 0) return;
    const { committedEnd } = this.#replica;
    for (const { read, candidate } of [...this.#pending]) if (candidate < committedEnd) read.advance();
  }

  /** Wakes all reads, because the log was trimmed, the leader is unreachable or the index was disabled. */
  advance(): void {
    for (const { read } of this.#all()) read.advance();
  }

  fail(code: ErrorCode, options?: ErrorOptions): void {
    for (const { read } of this.#all()) read.fail(code, options);
  }

  #mark(watcher: Watcher, offset: number): void {
    watcher.candidate = Math.min(watcher.candidate, offset);
    this.#pending.add(watcher);
  }

  #all(): Watcher[] {
    return [...this.#byHash.values()].flatMap((watchers) => [...watchers]);
  }
}

/** Thirty bits fit a small integer, which a Map looks up without allocating. */
function slotOf({ high }: KeyHash): number {
  return high >>> 2;
}

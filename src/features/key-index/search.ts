// The search for one key. Its only state is a range of offsets, so it continues correctly when tables become runs
// or runs are merged between two steps.
//
// Invariants: a hash only finds candidates, and the key in the verified batch decides. A range that cannot be
// searched causes an error and never looks like the absence of the key.
import { DamageError } from '../../segment/damage.ts';
import { baseOffset, batchCount } from '../../wire/batch.ts';
import type { KeyedRecord } from '../../wire/keys.ts';
import type { KeyHash } from './hash.ts';
import type { KeyIndex } from './key-index.ts';
import type { Candidates, Part } from './part.ts';
import type { Parts } from './parts.ts';
import { OpenBatch, recordsOf } from './records.ts';
import type { Candidate } from './rows.ts';
import { BadRunError } from './run-format.ts';

/** The limits of one read-ahead. */
const READ_AHEAD_BATCHES = 16;
const READ_AHEAD_BYTES = 256 * 1024;
const LARGE_BATCH_SIZE = 32 * 1024;

/** The index no longer covers the range, because it was closed or is being rebuilt. Wait, then search again. */
export class IndexNotReadyError extends Error {
  override name = 'IndexNotReadyError';
}

export interface Match {
  readonly record: KeyedRecord;
  readonly batch: Buffer;
}

/** Methods reject with IndexNotReadyError, DamageError, TrimmedError, DiskError or ProtocolError. */
export class KeySearch {
  /** The bytes of the batches that the search has read. */
  bytesRead = 0;
  readonly #index: KeyIndex;
  readonly #key: Buffer;
  readonly hash: KeyHash;
  #open: OpenBatch | null = null;
  /** The batches that were read ahead, by their first candidate. */
  #ahead: Map<Candidate, Promise<Buffer>> | null = null;

  /** The index must be loaded. */
  constructor(index: KeyIndex, key: Buffer) {
    this.#index = index;
    this.#key = key;
    this.hash = index.parts!.hasher.hashOf(key);
  }

  /** Returns the offset up to which memory alone proves that the key has no record at or after `from`. */
  absentUntil(from: number, end: number): number {
    const parts = this.#parts();
    let at = from;
    while (at < end) {
      const part = parts.partWith(at);
      if (part === null || part.gaps.some((gap) => gap.endOffset > at)) break;
      const partEnd = Math.min(end, part.coverage.endOffset);
      if (!part.lacks(this.hash, at, partEnd)) break;
      at = partEnd;
    }
    return at;
  }

  /** Returns the next candidates in [from, end), oldest first. There may be none although the range has more. */
  async stepForward(from: number, end: number): Promise<Candidates> {
    const start = this.absentUntil(from, end);
    if (start === end) return { rows: [], reached: end };
    const part = this.#partWith(start);
    const gap = part.gaps.find(({ endOffset }) => endOffset > start);
    const stepEnd = Math.min(end, gap?.firstOffset ?? part.coverage.endOffset);
    return this.#orRetry(part.searchForward(this.hash, start, stepEnd), start);
  }

  /**
   * Reads the batches of up to `countMax` candidates from rows[first] on concurrently. Returns the number of the
   * first candidate that it has not covered. Never rejects: `verify` reports the error of each batch.
   */
  async readAhead(rows: readonly Candidate[], first: number, countMax: number): Promise<number> {
    const ahead = new Map<Candidate, Promise<Buffer>>();
    const end = Math.min(rows.length, first + countMax);
    let next = first;
    for (let bytes = 0; next < end; next++) {
      const row = rows[next]!;
      if (row.position === rows[next - 1]?.position) continue;
      if (ahead.size === READ_AHEAD_BATCHES || bytes >= READ_AHEAD_BYTES) break;
      ahead.set(row, this.#readBatch(row));
      bytes += row.size;
    }
    this.#ahead = ahead;
    await Promise.allSettled(ahead.values());
    return next;
  }

  /** Returns the record if it has the key, or null after a hash collision. */
  async verify(candidate: Candidate): Promise<Match | null> {
    const { offset, size } = candidate;
    let open = this.#open;
    const first = open === null ? 0 : baseOffset(open.batch, 0);
    if (open === null || offset < first || offset >= first + batchCount(open.batch, 0)) {
      const batch = await (this.#ahead?.get(candidate) ?? this.#readBatch(candidate));
      open = new OpenBatch(batch, await recordsOf(batch));
      this.#open = open;
      this.bytesRead += size;
    }
    const record = open.recordWithKey(offset, this.#key);
    return record === null ? null : { record, batch: open.batch };
  }

  /** Returns the key's oldest record in [from, end), or null. */
  async first(from: number, end: number): Promise<Match | null> {
    for (let at = from; at < end; ) {
      const { rows, reached } = await this.stepForward(at, end);
      const match = await this.#firstMatch(rows);
      if (match !== null) return match;
      at = reached;
    }
    return null;
  }

  /** Returns the key's newest record in [from, end), or null. */
  async last(from: number, end: number): Promise<Match | null> {
    for (let at = end; at > from; ) {
      const part = this.#partWith(at - 1);
      const gap = part.gaps.findLast(({ endOffset }) => endOffset < at);
      const start = Math.max(from, gap?.endOffset ?? part.coverage.firstOffset);
      const { rows, reached } = part.lacks(this.hash, start, at)
        ? { rows: [], reached: start }
        : await this.#orRetry(part.searchBackward(this.hash, start, at), at);
      const match = await this.#firstMatch(rows);
      if (match !== null) return match;
      at = reached;
    }
    return null;
  }

  async #firstMatch(candidates: readonly Candidate[]): Promise<Match | null> {
    for (const candidate of candidates) {
      const match = await this.verify(candidate);
      if (match !== null) return match;
    }
    return null;
  }

  async #readBatch({ offset, position, size }: Candidate): Promise<Buffer> {
    const { reader, replica } = this.#index;
    const gate = replica.context.readGate;
    const turn = gate.enter();
    if (turn !== null) await turn;
    try {
      // Cached batches need no I/O. Without this pause, hundreds of waiting readers would copy a large record
      // in one turn, before any of their responses is sent and freed.
      if (turn !== null && size > LARGE_BATCH_SIZE) await replica.context.yieldTurn();
      return await reader.batchWith(offset, position, size);
    } finally {
      gate.leave();
    }
  }

  #parts(): Parts {
    const { parts } = this.#index;
    if (parts === null) throw new IndexNotReadyError();
    return parts;
  }

  /** Returns the part that knows the key of the record `offset`. Throws if that record is unreadable. */
  #partWith(offset: number): Part {
    const part = this.#parts().partWith(offset);
    const { log } = this.#index.replica;
    if (part === null && offset >= log.firstOffset) throw new IndexNotReadyError();
    if (part === null) throw missingRecords(offset, log.firstOffset, 'the segment files are missing');
    const gap = part.gaps.find(({ firstOffset, endOffset }) => firstOffset <= offset && offset < endOffset);
    if (gap !== undefined) throw gap.error;
    return part;
  }

  /** If the run was replaced or is damaged, the step makes no progress, and the next one uses another part. */
  async #orRetry(step: Candidates | Promise<Candidates>, reached: number): Promise<Candidates> {
    try {
      return await step;
    } catch (error) {
      if (!(error instanceof BadRunError)) throw error;
      this.#index.rebuild(error);
      return { rows: [], reached };
    }
  }
}

export function missingRecords(firstOffset: number, endOffset: number, reason: string): DamageError {
  const place = { file: 'the log', position: 0, firstIndex: 0, lastIndex: 0 };
  return new DamageError({ ...place, firstOffset, lastOffset: endOffset - 1, reason });
}

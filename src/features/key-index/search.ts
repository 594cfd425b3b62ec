// The search for one key. Its only state is a range of offsets, so it continues correctly when tables become runs
// or runs are merged between two steps.
//
// Invariants: a hash only finds candidates, and the key in the verified batch decides. A range that cannot be
// searched causes an error and never looks like the absence of the key, unless an operator has accepted its loss.
import { COMPACTION } from '../../replica/modules/compaction/compaction.ts';
import { skipAcceptedGaps } from '../../replica/records/accepted-gaps.ts';
import { hasStepsOrResults } from '../../replica/records/job-logs.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { DamageError } from '../../segment/damage.ts';
import { batchCompression } from '../../wire/batch.ts';
import type { KeyedRecord } from '../../wire/keys.ts';
import { BATCH_HEADER_SIZE } from '../../wire/limits.ts';
import { Compression } from '../../wire/ops.ts';
import type { KeyHash } from './hash.ts';
import type { KeyIndex } from './key-index.ts';
import type { Candidates, Gap, Part } from './part.ts';
import type { Parts } from './parts.ts';
import { hasKey, OpenBatch, recordsOf } from './records.ts';
import type { Candidate } from './rows.ts';
import { BadRunError } from './run-format.ts';

/** The limits of one read-ahead. */
const READ_AHEAD_READS = 16;
const READ_AHEAD_BYTES = 256 * 1024;
const LARGE_BATCH_SIZE = 32 * 1024;

export const NOT_IN_MEMORY: unique symbol = Symbol('not in memory');

/** The index no longer covers the range, because it was closed or is being rebuilt. Wait, then search again. */
export class IndexNotReadyError extends Error {
  override name = 'IndexNotReadyError';
}

export interface Match {
  readonly record: KeyedRecord;
  readonly batch: Buffer;
}

/**
 * A search for a key's history fails at an accepted loss, except in a compacted log, and in the logs of a job queue,
 * where it would fail for every new job.
 */
export function historySkipsAcceptedLoss({ name, state }: LogReplica): boolean {
  return state.modules.has(COMPACTION) || hasStepsOrResults(name, state);
}

/** Methods throw or reject with IndexNotReadyError, DamageError, TrimmedError, DiskError or ProtocolError. */
export class KeySearch {
  /** The bytes of the batches that the search has read. */
  bytesRead = 0;
  readonly #index: KeyIndex;
  readonly #key: Buffer;
  readonly hash: KeyHash;
  readonly #skipsAccepted: boolean;
  #open: OpenBatch | null = null;
  /** The batches that were read ahead, by their first candidate. */
  #ahead: Map<Candidate, Promise<Buffer>> | null = null;

  /** The index must be loaded. */
  constructor(index: KeyIndex, key: Buffer, purpose: 'state' | 'history' = 'state') {
    this.#skipsAccepted = purpose === 'state' || historySkipsAcceptedLoss(index.replica);
    this.#index = index;
    this.#key = key;
    this.hash = index.parts!.hasher.hashOf(key);
  }

  /** Returns the offset up to which memory alone proves that the key has no record at or after `from`. */
  absentUntil(from: number, end: number): number {
    const parts = this.#parts();
    let at = Math.max(from, Math.min(end, this.#skipAccepted(from)));
    while (at < end) {
      const part = parts.partWith(at);
      if (part === null || this.#gapsOf(part).some((gap) => gap.endOffset > at)) break;
      const partEnd = Math.min(end, part.coverage.endOffset);
      if (!part.lacks(this.hash, at, partEnd)) break;
      at = partEnd;
    }
    return at;
  }

  /** Whether the search fails at `offset` although the loss of that record was accepted. */
  reportsAcceptedLossAt(offset: number): boolean {
    return !this.#skipsAccepted && skipAcceptedGaps(this.#index.replica.state, offset) > offset;
  }

  /** Returns the next candidates in [from, end), oldest first. There may be none although the range has more. */
  stepForward(from: number, end: number): Candidates | Promise<Candidates> {
    const start = this.absentUntil(from, end);
    if (start === end || (start > from && this.reportsAcceptedLossAt(start)))
      return { rows: [], reached: start };
    const part = this.#partWith(start);
    const gap = this.#gapsOf(part).find(({ endOffset }) => endOffset > start);
    const stepEnd = Math.min(end, gap?.firstOffset ?? part.coverage.endOffset);
    return this.#orRetry(part.searchForward(this.hash, start, stepEnd), start);
  }

  /** Like `stepForward`, but newest first. */
  stepBackward(from: number, end: number): Candidates | Promise<Candidates> {
    if (this.#skipAccepted(from) >= end) return { rows: [], reached: from };
    const part = this.#partWith(end - 1);
    const gap = this.#gapsOf(part).findLast(({ endOffset }) => endOffset < end);
    const start = Math.max(from, gap?.endOffset ?? part.coverage.firstOffset);
    if (part.lacks(this.hash, start, end)) return { rows: [], reached: start };
    return this.#orRetry(part.searchBackward(this.hash, start, end), end);
  }

  /** Like `verify`, but it uses only the log's tail and the record cache. */
  recordInMemory({ offset, size }: Candidate): KeyedRecord | null | typeof NOT_IN_MEMORY {
    const { reader, records } = this.#index;
    const cached = records.get(offset);
    if (cached !== null) return hasKey(cached.record, 0, this.#key) ? cached : null;
    const batch = size > LARGE_BATCH_SIZE ? null : reader.borrowBatchWith(offset);
    if (batch === null || batchCompression(batch, 0) !== Compression.NONE) return NOT_IN_MEMORY;
    return new OpenBatch(batch, batch.subarray(BATCH_HEADER_SIZE)).recordWithKey(offset, this.#key);
  }

  /**
   * Reads the batches of up to `countMax` candidates from rows[first] on concurrently. Returns the number of the
   * first candidate that it has not covered. Never rejects: `verify` reports the error of each batch.
   */
  async readAhead(rows: readonly Candidate[], first: number, countMax: number): Promise<number> {
    const ahead = new Map<Candidate, Promise<Buffer>>();
    const end = Math.min(rows.length, first + countMax);
    const groups: Candidate[][] = [];
    let next = first;
    for (let bytes = 0; next < end; next++) {
      const row = rows[next]!;
      if (row.position === rows[next - 1]?.position) continue;
      const group = groups.at(-1);
      const isNear = group !== undefined && this.#index.reader.mayJoin(group, row);
      if (bytes >= READ_AHEAD_BYTES || (!isNear && groups.length === READ_AHEAD_READS)) break;
      if (isNear) group.push(row);
      else groups.push([row]);
      bytes += row.size;
    }
    for (const group of groups) {
      const together = group.length === 1 ? null : this.#readTogether(group);
      for (const [i, row] of group.entries()) {
        ahead.set(
          row,
          together?.then((batches) => batches[i] ?? this.#readBatch(row)) ?? this.#readBatch(row),
        );
      }
    }
    this.#ahead = ahead;
    await Promise.allSettled(ahead.values());
    return next;
  }

  /** Returns the record if it has the key, or null after a hash collision. */
  async verify(candidate: Candidate): Promise<Match | null> {
    const { offset, size } = candidate;
    let open = this.#open;
    if (open === null || !open.contains(offset)) {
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
    for (let at = from; at < end;) {
      const { rows, reached } = await this.stepForward(at, end);
      const match = await this.#firstMatch(rows);
      if (match !== null) return match;
      at = reached;
    }
    return null;
  }

  /** Returns the key's newest record in [from, end), or null. */
  async last(from: number, end: number): Promise<Match | null> {
    for (let at = end; at > from;) {
      const { rows, reached } = await this.stepBackward(from, at);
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

  async #readTogether(group: readonly Candidate[]): Promise<(Buffer | null)[]> {
    const { reader, replica } = this.#index;
    const gate = replica.context.readGate;
    await gate.enter();
    return reader.batchesAt(group).finally(() => gate.leave());
  }

  #skipAccepted(offset: number): number {
    return this.#skipsAccepted ? skipAcceptedGaps(this.#index.replica.state, offset) : offset;
  }

  /** Returns the gaps at which this search fails. */
  #gapsOf({ gaps }: Part): readonly Gap[] {
    return gaps.length === 0
      ? gaps
      : gaps.filter((gap) => this.#skipAccepted(gap.firstOffset) < gap.endOffset);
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
    const gap = this.#gapsOf(part).find(
      ({ firstOffset, endOffset }) => firstOffset <= offset && offset < endOffset,
    );
    if (gap !== undefined) throw gap.error;
    return part;
  }

  /** If the run was replaced or is damaged, the step makes no progress, and the next one uses another part. */
  #orRetry(step: Candidates | Promise<Candidates>, reached: number): Candidates | Promise<Candidates> {
    if (!(step instanceof Promise)) return step;
    return step.catch((error: unknown) => {
      if (!(error instanceof BadRunError)) throw error;
      this.#index.rebuild(error);
      return { rows: [], reached };
    });
  }
}

export function missingRecords(firstOffset: number, endOffset: number, reason: string): DamageError {
  const place = { file: 'the log', position: 0, firstIndex: 0, lastIndex: 0 };
  return new DamageError({ ...place, firstOffset, lastOffset: endOffset - 1, reason });
}

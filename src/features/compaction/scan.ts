// Reads the committed batches of a log in order, one window at a time, into a buffer that it reuses.
//
// Invariant: a record that cannot be read causes an error, unless an operator has accepted its loss.
import { indexToRead, lostBelow } from '../../replica/read.ts';
import { skipAcceptedGaps } from '../../replica/records/accepted-gaps.ts';
import { recordEnd, unpackOrEmpty } from '../../replica/records/unpack.ts';
import { DamageError } from '../../segment/damage.ts';
import type { Stretch } from '../../segment/direct-reader.ts';
import * as batches from '../../wire/batch.ts';
import { BATCH_HEADER_SIZE, NONE } from '../../wire/limits.ts';
import { Compression } from '../../wire/ops.ts';
import type { KeyIndex } from '../key-index/key-index.ts';
import { recordsOf } from '../key-index/records.ts';
import { missingRecords } from '../key-index/search.ts';

const NO_BYTES: Buffer = Buffer.alloc(0);
const EMPTY_HEADER: Buffer = Buffer.alloc(BATCH_HEADER_SIZE);

/** The scan reuses this object, and its buffers are valid only during the visit. */
export interface ScannedBatch {
  /** The batch is at `bytes[at]`. */
  bytes: Buffer;
  at: number;
  baseOffset: number;
  nextOffset: number;
  /** The unpacked records. Empty if the producer's batch cannot be unpacked, so that none of them has a key. */
  records: Buffer;
  /** The offsets belong to an accepted loss. There are no records, and each field of the header is 0. */
  isLost?: true;
}

export class LogScan {
  /** The offset after the last visited batch. */
  offset: number;
  readonly #index: KeyIndex;
  readonly #scratch: Buffer;
  readonly #batch: ScannedBatch = { bytes: NO_BYTES, at: 0, baseOffset: 0, nextOffset: 0, records: NO_BYTES };
  /** The next entry, and where it begins in its segment file. Both are NONE until they are known. */
  #entry = NONE;
  #position = NONE;

  /** `start` may be inside a batch, as a log's start is after Kafka's DeleteRecords. The scan omits earlier records. */
  constructor(index: KeyIndex, start: number, windowBytes: number) {
    this.offset = start;
    this.#index = index;
    this.#scratch = Buffer.allocUnsafeSlow(windowBytes);
  }

  /**
   * Visits some of the next batches that begin below `end`, which must be committed. Rejects with DamageError,
   * TrimmedError, DiskError or ProtocolError.
   */
  async step(end: number, visit: (batch: ScannedBatch) => void): Promise<void> {
    if (this.#skipAcceptedGap(end, visit)) return;
    const { bytes, position } = await this.#read(end);
    const batch = this.#batch;
    for (let at = 0; at < bytes.length && this.offset < end;) {
      // All scans must see the same records, even if a lost file was put back.
      if (this.#skipAcceptedGap(end, visit)) return;
      const next = at + batches.batchSize(bytes, at);
      const baseOffset = batches.baseOffset(bytes, at);
      const isInBatch = baseOffset < this.offset && this.offset < baseOffset + batches.batchCount(bytes, at);
      if (baseOffset !== this.offset && !isInBatch)
        throw missingRecords(this.offset, baseOffset, 'a batch is missing');
      this.#entry = batches.batchIndex(bytes, at) + 1;
      this.#position = position === NONE ? NONE : position + next;
      if (!batches.isControl(bytes, at)) {
        const isPacked = batches.batchCompression(bytes, at) !== Compression.NONE;
        batch.records = isPacked ? await recordsOf(bytes.subarray(at, next)) : unpackOrEmpty(bytes, at);
        if (isInBatch) batch.records = withoutFirst(batch.records, this.offset - baseOffset);
        batch.bytes = bytes;
        batch.at = at;
        batch.baseOffset = this.offset;
        batch.nextOffset = baseOffset + batches.batchCount(bytes, at);
        this.offset = batch.nextOffset;
        visit(batch);
        // A window of compressed batches could unpack to far more than its size.
        if (isPacked) return;
      }
      at = next;
    }
  }

  /** Returns false if the scan is not at an accepted loss. */
  #skipAcceptedGap(end: number, visit: (batch: ScannedBatch) => void): boolean {
    const baseOffset = this.offset;
    const nextOffset = Math.min(end, skipAcceptedGaps(this.#index.replica.state, baseOffset));
    if (nextOffset <= baseOffset) return false;
    this.offset = nextOffset;
    this.#entry = NONE;
    this.#position = NONE;
    visit({ bytes: EMPTY_HEADER, at: 0, baseOffset, nextOffset, records: NO_BYTES, isLost: true });
    return true;
  }

  async #read(end: number): Promise<Stretch> {
    const { reader, replica } = this.#index;
    const { log } = replica;
    if (this.offset < lostBelow(replica))
      throw missingRecords(this.offset, lostBelow(replica), 'the segment files are missing');
    if (this.#entry === NONE) this.#entry = await log.ask(() => indexToRead(log, this.offset));
    if (this.#entry > log.lastIndex) throw missingRecords(this.offset, end, 'the end of the log is missing');
    const cached = reader.borrow(this.#entry);
    if (cached !== null) return { bytes: this.#copyOf(cached.bytes), position: cached.position };
    try {
      return await reader.readFrom(this.#entry, this.#position, this.#scratch);
    } catch (error) {
      if (!(error instanceof DamageError) || !this.#affectsOnlyControls(error)) throw error;
      this.#entry = error.lastIndex + 1;
      this.#position = NONE;
      return { bytes: NO_BYTES, position: NONE };
    }
  }

  #affectsOnlyControls({ lastIndex, firstOffset, lastOffset }: DamageError): boolean {
    return lastIndex >= this.#entry && lastOffset === firstOffset - 1;
  }

  /** Copies as many leading batches as fit into the window, and at least one. */
  #copyOf(borrowed: Buffer): Buffer {
    const scratch = this.#scratch;
    let size = batches.batchSize(borrowed, 0);
    if (size > scratch.length) return Buffer.from(borrowed.subarray(0, size));
    while (size < borrowed.length && size + batches.batchSize(borrowed, size) <= scratch.length) {
      size += batches.batchSize(borrowed, size);
    }
    return scratch.subarray(0, borrowed.copy(scratch, 0, 0, size));
  }
}

function withoutFirst(records: Buffer, count: number): Buffer {
  let start = 0;
  for (let i = 0; i < count && start < records.length; i++) start = recordEnd(records, start);
  return records.subarray(start);
}

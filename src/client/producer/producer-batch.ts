// One batch of a producer under way: its bytes, how often it was sent, and who waits for it. Also the
// answer to PRODUCE as an application sees it.
// Invariant: the bytes do not change after the first sending, so that a resend is the same batch.
import { AT_ATTRIBUTES, AT_BODY_LEN, AT_COUNT, AT_MAGIC, AT_PRODUCER_EPOCH, AT_PRODUCER_ID, AT_SEQ, BATCH_MAGIC, stampBodyCrc } from '../../wire/batch.ts';
import { writeU16, writeU32, writeU64 } from '../../wire/bytes.ts';
import type { ProtocolError } from '../../wire/errors.ts';
import { BATCH_HEADER_SIZE, NONE } from '../../wire/limits.ts';
import type { ProduceResponse } from '../../wire/messages.ts';
import { Durability, PRODUCE_DUPLICATE } from '../../wire/ops.ts';
import { refused } from '../../wire/record.ts';
import { DURABILITY_NAMES } from '../log-description.ts';
import type { Receipt, RecordReceipt } from '../types.ts';

/** Who waits for one record of a batch. */
export interface RecordWaiter {
  /** Place of the record in its batch. */
  readonly index: number;
  resolve(receipt: RecordReceipt): void;
  reject(error: ProtocolError): void;
}

export type BatchState = 'packing' | 'waiting' | 'sent' | 'acked' | 'failed';

export class ProducerBatch {
  /** The number of the batch within its producer, and the tag of its request. */
  readonly ordinal: number;
  readonly count: number;
  /** Bytes of its records before compression. */
  readonly rawSize: number;
  readonly createdMs: number;
  state: BatchState;
  /** 72 bytes of header, filled in by seal, and the body. */
  bytes: Buffer;
  attributes = 0;
  /** The offset that its first record must get, or NONE. */
  expectedOffset: number = NONE;
  /** −1 until it is sealed. */
  seq = -1;
  isSealed = false;
  /** In the state `sent`: the batch is still in the client's send queue. */
  isQueued = false;
  /** How often it was sent. */
  sendings = 0;
  error: ProtocolError | null = null;
  /** The last refusal, kept while it is sent again. */
  lastError: ProtocolError | null = null;
  /** One of its sendings ended with an unknown outcome. */
  wasInDoubt = false;
  receipt: Receipt | null = null;
  readonly waiters: RecordWaiter[] | null;

  constructor(ordinal: number, bytes: Buffer, count: number, nowMs: number, waiters: RecordWaiter[] | null, isPacking: boolean) {
    this.ordinal = ordinal;
    this.bytes = bytes;
    this.count = count;
    this.rawSize = bytes.length - BATCH_HEADER_SIZE;
    this.createdMs = nowMs;
    this.waiters = waiters;
    this.state = isPacking ? 'packing' : 'waiting';
  }

  /** False only if it was never sent, or every sending was refused without effect. */
  get mayBeStored(): boolean {
    return this.wasInDoubt || (this.state === 'sent' && !this.isQueued) || this.state === 'acked';
  }

  /** Takes the compressed records if they are smaller; null = they could not be compressed. */
  packed(compression: number, packed: Buffer | null): void {
    if (packed !== null && packed.length + 4 < this.rawSize) {
      const bytes = Buffer.allocUnsafe(BATCH_HEADER_SIZE + 4 + packed.length);
      writeU32(bytes, BATCH_HEADER_SIZE, this.rawSize);
      packed.copy(bytes, BATCH_HEADER_SIZE + 4);
      this.bytes = bytes;
      this.attributes = compression;
    }
    this.state = 'waiting';
  }

  /** Fills in the header. */
  seal(producerId: number, epoch: number, seq: number): void {
    const { bytes } = this;
    bytes.fill(0, 0, BATCH_HEADER_SIZE);
    writeU32(bytes, AT_MAGIC, BATCH_MAGIC);
    writeU32(bytes, AT_BODY_LEN, bytes.length - BATCH_HEADER_SIZE);
    writeU32(bytes, AT_COUNT, this.count);
    writeU16(bytes, AT_ATTRIBUTES, this.attributes);
    writeU16(bytes, AT_PRODUCER_EPOCH, epoch);
    writeU64(bytes, AT_PRODUCER_ID, producerId);
    writeU64(bytes, AT_SEQ, seq);
    stampBodyCrc(bytes, 0);
    this.seq = seq;
    this.isSealed = true;
  }

  /** Tells each waiter its offset. */
  settle(receipt: Receipt): void {
    if (this.waiters === null) return;
    for (const waiter of this.waiters) {
      const offset = receipt.baseOffset === NONE ? NONE : receipt.baseOffset + waiter.index;
      waiter.resolve({ ...receipt, offset });
    }
  }

  /** Every record has its own waiter. */
  get isAwaited(): boolean {
    return this.waiters?.length === this.count;
  }

  /** Tells each waiter. */
  reject(error: ProtocolError): void {
    for (const waiter of this.waiters ?? []) waiter.reject(error);
  }
}

/** @throws TypeError */
export function durabilityCode(name: unknown): Durability {
  for (const code of Object.values(Durability)) if (DURABILITY_NAMES[code] === name) return code;
  throw refused('durability', name, 'fsync, interval or memory');
}

export function receiptOf(answer: ProduceResponse): Receipt {
  return {
    baseOffset: answer.baseOffset,
    nextOffset: answer.nextOffset,
    appendTime: answer.appendTime,
    term: answer.term,
    durability: DURABILITY_NAMES[answer.durability],
    copies: answer.copies,
    duplicate: (answer.flags & PRODUCE_DUPLICATE) !== 0,
  };
}

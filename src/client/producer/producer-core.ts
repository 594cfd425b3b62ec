// The logic of a producer, without sockets, timers and promises: gathers records into batches, keeps a
// number of them in flight, and decides what a failure means. Time is an argument; effects go through
// ProducerPort.
//
// After a failure nothing new is sent until every batch in flight was answered ("settling"). Only then is
// it known which batches must be sent again, and in which order.
// - In order (idempotent, or one batch after the other): everything from the first failed batch on is sent
//   again, byte for byte. If that is not possible the producer ends, so no record is ever skipped.
// - Otherwise each batch stands alone: it is sent again only if it certainly had no effect.
import { BatchBuilder } from '../../wire/batch.ts';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import { BATCH_HEADER_SIZE, BATCH_RECORDS_MAX, NONE } from '../../wire/limits.ts';
import { recordBytes, recordSize } from '../../wire/record.ts';
import type { RecordInput } from '../../wire/record.ts';
import { LocalCode, LocalError, withOutcome } from '../errors.ts';
import type { Outcome } from '../errors.ts';
import { ProducerBatch } from './producer-batch.ts';
import type { RecordWaiter } from './producer-batch.ts';
import type { Receipt } from '../types.ts';

export interface ProducerSettings {
  readonly isIdempotent: boolean;
  /** In order without being idempotent; needs a maxInFlight of 1. */
  readonly isInOrder: boolean;
  readonly lingerMs: number;
  readonly batchBytes: number;
  readonly batchRecords: number;
  /** Attribute bits; 0 = none. */
  readonly compression: number;
  readonly maxInFlight: number;
  readonly bufferBytes: number;
  readonly deliveryTimeoutMs: number;
  /** The offset that the first record must get; NONE = any. */
  readonly expectedOffset: number;
}

export interface ProducerPort {
  /** Sends a batch whose header is sealed. */
  transmit(batch: ProducerBatch): void;
  /** Compresses a batch and calls core.packed() later. */
  pack(batch: ProducerBatch): void;
  /** Asks for INIT_PRODUCER; core.initialized() and core.connected() follow. */
  initialize(): void;
  /** A pause after `error`, or (null) until the next connection; core.resume() ends it. */
  pause(error: ProtocolError | null): void;
  /** The records of the batch are stored. Called in the order of the batches. */
  acked(batch: ProducerBatch, receipt: Receipt): void;
  /** The records of the batch are lost because of `error`. */
  failed(batch: ProducerBatch, error: ProtocolError): void;
}

/**
 * down: no connection or no producer id yet · open: sending · settling: waiting for the answers of all batches in
 * flight · paused: before sending again · failed: for ever.
 */
export type ProducerMode = 'down' | 'open' | 'settling' | 'paused' | 'failed';

export class ProducerCore {
  mode: ProducerMode = 'down';
  /** Why the mode is `failed`. */
  failure: ProtocolError | null = null;
  inFlight = 0;
  /** Bytes of all records that are not acked. */
  bufferedBytes = 0;
  /** Largest batch that the server accepts. */
  maxBatch: number;

  readonly #settings: ProducerSettings;
  readonly #port: ProducerPort;
  readonly #builder: BatchBuilder;
  #builderSinceMs = 0;
  #builderWaiters: RecordWaiter[] | null = null;
  /** Batches not acked, oldest first; those before `nextToSend` were sent. */
  readonly #batches: ProducerBatch[] = [];
  #nextToSend = 0;
  #nextOrdinal = 0;
  /** False while an idempotent producer waits for its id. */
  #hasId: boolean;
  #producerId = 0;
  #epoch = 0;
  #nextSeq = 0;
  #window = Number.POSITIVE_INFINITY;
  #expectedOffset: number;
  /** Batches up to this ordinal go without lingering. */
  #flushOrdinal = -1;

  constructor(settings: ProducerSettings, maxBatch: number, port: ProducerPort) {
    this.#settings = settings;
    this.maxBatch = maxBatch;
    this.#port = port;
    this.#expectedOffset = settings.expectedOffset;
    this.#hasId = !settings.isIdempotent;
    this.#builder = new BatchBuilder(Math.min(settings.batchBytes, 64 * 1024));
  }

  /** Ordinal of the oldest batch that is not done; Infinity when there is none. */
  get oldestOrdinal(): number {
    return this.#batches[0]?.ordinal ?? (this.#builder.count > 0 ? this.#nextOrdinal : Number.POSITIVE_INFINITY);
  }

  /** When the batch in the making should be sent, in ms; null = it is empty. */
  get sealAtMs(): number | null {
    return this.#builder.count === 0 ? null : this.#builderSinceMs + this.#settings.lingerMs;
  }

  /** When the oldest batch's delivery time is over; null = there is none. */
  get expiresAtMs(): number | null {
    const oldest = this.#batches[0]?.createdMs ?? (this.#builder.count > 0 ? this.#builderSinceMs : null);
    return oldest === null ? null : oldest + this.#settings.deliveryTimeoutMs;
  }

  /**
   * Takes a record, or throws: BATCH_TOO_LARGE, BUFFER_FULL, the error that ended the producer, TypeError or
   * RangeError.
   */
  append(input: RecordInput, nowMs: number, waiter?: Omit<RecordWaiter, 'index'>): void {
    const record = recordBytes(input);
    if (this.failure !== null) throw this.failure;
    const settings = this.#settings, builder = this.#builder;
    const size = recordSize(record);
    if (size + BATCH_HEADER_SIZE > this.maxBatch) {
      throw new ProtocolError(ErrorCode.BATCH_TOO_LARGE, {
        message: `a record of ${size} bytes does not fit a batch of ${this.maxBatch}`,
        limit: this.maxBatch,
      });
    }
    if (this.bufferedBytes > settings.bufferBytes * 4) {
      throw new LocalError(LocalCode.BUFFER_FULL, `${this.bufferedBytes} bytes are waiting already`, 'none');
    }
    const limit = Math.min(settings.batchBytes, this.maxBatch);
    if (builder.count > 0 && builder.size + size > limit) this.#seal();
    if (builder.count === 0) this.#builderSinceMs = nowMs;
    builder.addBytes(record);
    this.bufferedBytes += size;
    if (waiter !== undefined) {
      this.#builderWaiters ??= [];
      this.#builderWaiters.push({ index: builder.count - 1, resolve: waiter.resolve, reject: waiter.reject });
    }
    const isFull = builder.size >= limit || builder.count >= Math.min(settings.batchRecords, BATCH_RECORDS_MAX);
    if (isFull) this.#seal();
  }

  /** The records so far are sent without lingering; returns the ordinal of their last batch. */
  flush(): number {
    this.#flushOrdinal = this.#builder.count > 0 ? this.#nextOrdinal : this.#nextOrdinal - 1;
    return this.#flushOrdinal;
  }

  /** Sends all batches that may be sent now. */
  pump(nowMs: number): void {
    while (this.mode === 'open' && this.inFlight < Math.min(this.#settings.maxInFlight, this.#window)) {
      // While nothing can be sent, the batch in the making keeps growing. So batches get larger under load.
      if (this.#nextToSend === this.#batches.length && this.#isDue(nowMs)) this.#seal();
      const batch = this.#batches[this.#nextToSend];
      if (batch === undefined || batch.state === 'packing') break;
      this.#send(batch);
    }
  }

  /** INIT_PRODUCER was answered. */
  initialized(producerId: number, epoch: number, nextSeq: number, window: number): void {
    this.#producerId = producerId;
    this.#epoch = epoch;
    this.#nextSeq = nextSeq;
    this.#window = window;
    this.#hasId = true;
    for (const batch of this.#batches) batch.isSealed = false;
  }

  /** A connection is there. */
  connected(): void {
    if (this.mode === 'down' && this.#hasId) this.mode = 'open';
  }

  /** The connection takes no new requests. Batches in flight are answered or lost. */
  disconnected(): void {
    if (this.mode === 'open') this.mode = this.inFlight > 0 ? 'settling' : 'down';
  }

  /** The pause after a failure is over. */
  resume(): void {
    if (this.mode === 'paused') this.mode = 'open';
  }

  packed(batch: ProducerBatch, packed: Buffer | null): void {
    if (batch.state !== 'packing') return;
    batch.packed(this.#settings.compression, packed);
  }

  /** OK answer to the batch with this ordinal. */
  ack(ordinal: number, receipt: Receipt, nowMs: number): void {
    const batch = this.#sent(ordinal);
    if (batch === null) return;
    batch.state = 'acked';
    batch.receipt = receipt;
    this.inFlight -= 1;
    this.#removeDone();
    if (this.mode === 'settling' && this.inFlight === 0) this.#settle(nowMs);
  }

  /** Error answer to the batch with this ordinal, or the loss of its connection. */
  refuse(ordinal: number, error: ProtocolError, nowMs: number): void {
    const batch = this.#sent(ordinal);
    if (batch === null) return;
    batch.state = 'failed';
    batch.error = error;
    batch.lastError = error;
    batch.wasInDoubt ||= error.outcomeUnknown;
    this.inFlight -= 1;
    if (this.mode === 'open') this.mode = 'settling';
    if (this.mode === 'settling' && this.inFlight === 0) this.#settle(nowMs);
  }

  /** Takes back a batch that has not left the send queue. It is sent again when the batches in flight are answered. */
  recall(batch: ProducerBatch, nowMs: number): void {
    if (batch.state !== 'sent') return;
    batch.state = 'waiting';
    batch.sendings -= 1;
    this.inFlight -= 1;
    this.#findNextToSend();
    if (this.mode === 'open') this.mode = 'settling';
    if (this.mode === 'settling' && this.inFlight === 0) this.#settle(nowMs);
  }

  /** Gives up batches that were not delivered in time. */
  expire(nowMs: number): void {
    const at = this.expiresAtMs;
    if (at === null || nowMs < at || this.failure !== null) return;
    if (this.#batches.length === 0) this.#seal();
    const oldest = this.#batches[0]!;
    if (this.#isOrdered()) return this.fail(this.#tooLate(oldest));
    for (const batch of this.#batches.filter((each) => (each.state === 'waiting' || each.state === 'sent') && this.#isTooLate(each, nowMs))) {
      if (batch.state === 'sent') this.inFlight -= 1;
      this.#giveUp(batch, this.#tooLate(batch));
    }
    this.#removeDone();
    this.#findNextToSend();
    if (this.mode === 'settling' && this.inFlight === 0) this.#settle(nowMs);
  }

  /** Ends the producer: nothing more is sent, and all that is not acked fails. */
  fail(error: ProtocolError): void {
    if (this.failure !== null) return;
    this.mode = 'failed';
    this.failure = error;
    if (this.#builder.count > 0) this.#seal();
    const batches = this.#batches.splice(0);
    this.#nextToSend = 0;
    this.inFlight = 0;
    batches.forEach((batch, i) => {
      const outcome = batch.mayBeStored ? 'unknown' : 'none';
      // The first batch met the error itself; the others are lost because of it.
      this.#drop(batch, i === 0 ? withOutcome(error, outcome) : afterFailure(error, outcome));
    });
  }

  /** Finishes the batch in the making. */
  #seal(): void {
    const builder = this.#builder, settings = this.#settings;
    const count = builder.count;
    const bytes = builder.detach();
    const isPacking = settings.compression !== 0 && this.failure === null;
    const batch = new ProducerBatch(this.#nextOrdinal++, bytes, count, this.#builderSinceMs, this.#builderWaiters, isPacking);
    this.#builderWaiters = null;
    if (this.#expectedOffset !== NONE) {
      batch.expectedOffset = this.#expectedOffset;
      this.#expectedOffset += count;
    }
    this.#batches.push(batch);
    if (isPacking) this.#port.pack(batch);
  }

  #send(batch: ProducerBatch): void {
    if (!batch.isSealed) {
      batch.seal(this.#producerId, this.#epoch, this.#settings.isIdempotent ? this.#nextSeq : 0);
      this.#nextSeq += 1;
    }
    batch.state = 'sent';
    batch.error = null;
    batch.sendings += 1;
    this.inFlight += 1;
    this.#nextToSend += 1;
    while (this.#batches[this.#nextToSend]?.state === 'acked') this.#nextToSend += 1;
    this.#port.transmit(batch);
  }

  #sent(ordinal: number): ProducerBatch | null {
    const batch = this.#batches.find((candidate) => candidate.ordinal === ordinal);
    return batch !== undefined && batch.state === 'sent' ? batch : null;
  }

  /** Takes acked batches off the front, in order. */
  #removeDone(): void {
    for (let batch = this.#batches[0]; batch?.state === 'acked'; batch = this.#batches[0]) {
      this.#batches.shift();
      this.#nextToSend -= 1;
      this.bufferedBytes -= batch.rawSize;
      batch.settle(batch.receipt!);
      this.#port.acked(batch, batch.receipt!);
    }
  }

  #isDue(nowMs: number): boolean {
    if (this.#builder.count === 0) return false;
    return nowMs >= this.#builderSinceMs + this.#settings.lingerMs || this.#nextOrdinal <= this.#flushOrdinal;
  }

  /** All batches in flight are answered: decides which are sent again. */
  #settle(nowMs: number): void {
    const failed = this.#batches.filter((batch) => batch.state === 'failed');
    const first = failed[0];
    this.mode = 'paused';
    if (first === undefined) return this.#port.pause(null);
    const error = first.error!;
    if (this.#hasOnlyLostItsId(failed)) return this.#startOver(failed);
    if (this.#isOrdered()) {
      // A gap before the first batch means that the server lost acked batches. Sending again cannot repair that.
      if (error.status === ErrorCode.SEQ_GAP || !this.#mayGoAgain(first)) return this.fail(error);
      if (this.#isTooLate(first, nowMs)) return this.fail(this.#tooLate(first));
    }
    for (const batch of failed) {
      if (this.#isOrdered() || (this.#mayGoAgain(batch) && !this.#isTooLate(batch, nowMs))) batch.state = 'waiting';
      else this.#giveUp(batch, this.#mayGoAgain(batch) ? this.#tooLate(batch) : batch.error!);
    }
    this.#removeDone();
    this.#findNextToSend();
    this.#port.pause(error);
  }

  #findNextToSend(): void {
    const next = this.#batches.findIndex((batch) => batch.state === 'waiting' || batch.state === 'packing');
    this.#nextToSend = next < 0 ? this.#batches.length : next;
  }

  #isOrdered(): boolean {
    return this.#settings.isIdempotent || this.#settings.isInOrder;
  }

  #mayGoAgain(batch: ProducerBatch): boolean {
    const error = batch.error!;
    return error.retriable && (this.#settings.isIdempotent || !error.outcomeUnknown);
  }

  #isTooLate(batch: ProducerBatch, nowMs: number): boolean {
    return nowMs >= batch.createdMs + this.#settings.deliveryTimeoutMs;
  }

  #tooLate(batch: ProducerBatch): ProtocolError {
    const why = batch.lastError ?? undefined;
    const message = `not delivered in ${this.#settings.deliveryTimeoutMs} ms${why === undefined ? '' : `: ${why.message}`}`;
    return new LocalError(LocalCode.TIMED_OUT, message, batch.mayBeStored ? 'unknown' : 'none', why);
  }

  /**
   * The server has forgotten the producer (it keeps a bounded number), and every batch that is not acked was
   * sent once and refused. None of them is stored, so they may get new numbers under a new id.
   */
  #hasOnlyLostItsId(failed: readonly ProducerBatch[]): boolean {
    return (
      this.#settings.isIdempotent &&
      failed.every((batch) => batch.error!.status === ErrorCode.UNKNOWN_PRODUCER && batch.sendings === 1)
    );
  }

  #startOver(failed: readonly ProducerBatch[]): void {
    for (const batch of failed) {
      batch.state = 'waiting';
      batch.sendings = 0;
    }
    this.#findNextToSend();
    this.mode = 'down';
    this.#hasId = false;
    this.#port.initialize();
  }

  #giveUp(batch: ProducerBatch, error: ProtocolError): void {
    this.#batches.splice(this.#batches.indexOf(batch), 1);
    this.#drop(batch, error);
  }

  #drop(batch: ProducerBatch, error: ProtocolError): void {
    this.bufferedBytes -= batch.rawSize;
    batch.state = 'failed';
    this.#port.failed(batch, error);
  }
}

function afterFailure(error: ProtocolError, outcome: Outcome): ProtocolError {
  return new LocalError(LocalCode.PRODUCER_FAILED, `the producer failed: ${error.message}`, outcome, error);
}

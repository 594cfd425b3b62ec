// A producer as an application uses it: promises, timers and requests around ProducerCore, which decides
// what to send and what a failure means (producer-core.ts).
// Invariant: no loss is silent. Each is reported by the record's promise, by onError, or by the next flush or
// close; if none of them exists, it becomes an unhandled rejection.
import { Reader } from '../../wire/bytes.ts';
import { readErrorBody } from '../../wire/error-body.ts';
import type { ProtocolError } from '../../wire/errors.ts';
import type { FrameReader } from '../../wire/frame.ts';
import { BATCH_HEADER_SIZE, BATCH_RECORDS_MAX, BATCH_SIZE_DEFAULT, NONE } from '../../wire/limits.ts';
import { initProducerRequest, initProducerResponse, produceRequest, produceResponse } from '../../wire/messages.ts';
import { Op } from '../../wire/ops.ts';
import type { RecordInput } from '../../wire/record.ts';
import { compress, compressionCode } from '../batches.ts';
import { call } from '../call.ts';
import type { LogPins } from '../call.ts';
import {
  aboutLog, asRetriable, asUnrepeatable, callBack, forCaller, LocalCode, LocalError, tooLarge, withoutStack,
} from '../errors.ts';
import type { Link, LinkListener, Way } from '../connection/link.ts';
import { parseUid, TIMER_MS_MAX } from '../options.ts';
import type { AnswerSink } from '../connection/pending.ts';
import type { ClientMachine } from '../connection/machine.ts';
import { type BatchOwner, BatchRequest } from './batch-request.ts';
import { receiptOf } from './producer-batch.ts';
import type { ProducerBatch } from './producer-batch.ts';
import { ProducerCore } from './producer-core.ts';
import type { ProducerPort, ProducerSettings } from './producer-core.ts';
import { Retry } from '../retry.ts';
import type { ProducerInfo, ProducerOptions, Receipt, RecordReceipt } from '../types.ts';
import { clearTimeout, performance, setImmediate, setTimeout } from '../timers.ts';

const BATCH_BYTES_DEFAULT = 256 * 1024;
const IN_FLIGHT_DEFAULT = 16;
const BUFFER_BYTES_DEFAULT = 16 * 1024 * 1024;
const DELIVERY_TIMEOUT_MS_DEFAULT = 120_000;
const NOTHING = Buffer.alloc(0);

interface Waiter {
  /** Resolved when every batch up to this ordinal is done. */
  readonly ordinal: number;
  resolve(): void;
  reject(error: ProtocolError): void;
}

/**
 * Writes records to one log, in order, in batches. With a `name` every record is stored exactly once, also over
 * lost connections, and the first failure that retries cannot repair ends the producer: nothing after it is
 * stored. Without a name a batch whose outcome is unknown fails with `outcomeUnknown` and is not sent again;
 * later batches are still sent.
 */
export class Producer {
  readonly log: string;
  /** Records and batches acked so far. */
  ackedRecords = 0;
  ackedBatches = 0;
  /** Offset of the first acked record whose place is known; −1 before. */
  firstOffset = -1;
  /** Offset after the last acked record whose place is known; −1 before. */
  nextOffset = -1;

  readonly #link: Link;
  readonly #way: Way;
  readonly #pins: LogPins;
  readonly #options: ProducerOptions;
  readonly #settings: ProducerSettings;
  readonly #core: ProducerCore;
  readonly #retry: Retry;
  readonly #owner: BatchOwner;
  /** The latest request of each batch that is not done. */
  readonly #requests = new Map<ProducerBatch, BatchRequest>();
  /** It names only its log, so it continues in a new log of that name. */
  readonly #followsLog: boolean;
  #uid: Buffer | undefined;
  #info: Promise<ProducerInfo | null> = Promise.resolve(null);
  #waiters: Waiter[] = [];
  #drainWaiters: Waiter[] = [];
  readonly #losses: Losses;
  #isClosed = false;
  #isPumpScheduled = false;
  #lingerTimer: NodeJS.Timeout | null = null;
  #pauseTimer: NodeJS.Timeout | null = null;
  #expiryTimer: NodeJS.Timeout | null = null;

  constructor(link: Link, pins: LogPins, log: string, options: ProducerOptions, way: Way = link) {
    this.#link = link;
    this.#way = way;
    this.#pins = pins;
    this.log = log;
    this.#options = options;
    this.#losses = new Losses(log);
    this.#settings = settingsOf(options);
    this.#owner = { log, resends: this.#settings.isIdempotent, ...this.#requestEvents };
    this.#followsLog = !this.#settings.isIdempotent && !this.#settings.isInOrder && !options.fence && options.logUid === undefined;
    if (this.#followsLog) this.#uid = pins.forAppend(log);
    else this.#uid = options.logUid === undefined ? pins.get(log) : parseUid(options.logUid);
    this.#retry = new Retry(link.random);
    this.#core = new ProducerCore(this.#settings, link.server?.maxBatch ?? BATCH_SIZE_DEFAULT, this.#port);
    way.add(this.#listener);
    if (options.name !== undefined) this.#initialize(options.name);
    else if (way.machine !== null) this.#core.connected();
  }

  /** Resolves when the producer may send: with the server's state of its name, or null without a name. */
  ready(): Promise<ProducerInfo | null> {
    return forCaller(this.#info, this.log);
  }

  /** Appends a record; resolves when it is committed. */
  send(record: RecordInput): Promise<RecordReceipt> {
    return forCaller(new Promise((resolve, reject) => this.#take(record, { resolve, reject })), this.log);
  }

  /**
   * Appends a record without a promise; `flush` or `onAck` tell when it is committed. Returns false when more
   * than bufferBytes are waiting: then await `drained()`. @throws SidelogError, TypeError, RangeError
   */
  append(record: RecordInput): boolean {
    this.#take(record, undefined);
    return this.#core.bufferedBytes < this.#settings.bufferBytes;
  }

  /** Resolves when fewer than bufferBytes are waiting. Rejects when the producer failed. */
  drained(): Promise<void> {
    if (this.#core.failure === null && this.#core.bufferedBytes < this.#settings.bufferBytes) return Promise.resolve();
    return forCaller(
      new Promise((resolve, reject) => {
        this.#drainWaiters.push({ ordinal: 0, resolve, reject });
        this.#tellWaiters();
      }),
      this.log,
    );
  }

  /**
   * Sends waiting records now, and resolves when all records appended before are committed. Rejects if records
   * were lost since the last flush, with the first error.
   */
  flush(): Promise<void> {
    return forCaller(this.#flushed(), this.log);
  }

  #flushed(): Promise<void> {
    const ordinal = this.#core.flush();
    this.#pumpSoon();
    return new Promise((resolve, reject) => {
      this.#waiters.push({ ordinal, resolve, reject });
      this.#tellWaiters();
    });
  }

  /** Flushes and ends the producer. Rejects as flush does; it is ended in any case. */
  async close(): Promise<void> {
    const flushed = this.flush();
    this.#isClosed = true;
    try {
      await flushed;
    } finally {
      this.#way.remove(this.#listener);
      for (const timer of [this.#lingerTimer, this.#pauseTimer, this.#expiryTimer]) if (timer !== null) clearTimeout(timer);
    }
  }

  /** `await using producer = client.producer(…)` flushes and ends it at the end of the block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #take(record: RecordInput, waiter: { resolve(r: RecordReceipt): void; reject(e: Error): void } | undefined): void {
    if (this.#isClosed) throw new LocalError(LocalCode.CLIENT_CLOSED, 'the producer was closed', 'none');
    this.#link.demandOpen();
    if (this.#core.failure !== null) {
      this.#losses.told();
      throw aboutLog(asUnrepeatable(this.#core.failure), this.log);
    }
    this.#core.append(record, now(), waiter);
    this.#pumpSoon();
  }

  /** Once per turn, so that records appended in one turn share a batch. */
  #pumpSoon(): void {
    if (this.#isPumpScheduled) return;
    this.#isPumpScheduled = true;
    setImmediate(() => {
      this.#isPumpScheduled = false;
      this.#pump();
    });
  }

  #pump(): void {
    const core = this.#core;
    const nowMs = now();
    core.pump(nowMs);
    const sealAtMs = core.sealAtMs;
    if (sealAtMs !== null && core.mode === 'open' && sealAtMs > nowMs && this.#lingerTimer === null) {
      this.#lingerTimer = setTimeout(() => {
        this.#lingerTimer = null;
        this.#pump();
      }, Math.ceil(sealAtMs - nowMs));
    }
    this.#watchExpiry(nowMs);
  }

  #watchExpiry(nowMs: number): void {
    const at = this.#core.expiresAtMs;
    if (at === null || at === Number.POSITIVE_INFINITY || this.#expiryTimer !== null) return;
    this.#expiryTimer = setTimeout(
      () => {
        this.#expiryTimer = null;
        this.#core.expire(now());
        this.#tellWaiters();
        this.#watchExpiry(now());
      },
      Math.min(TIMER_MS_MAX, Math.max(1, Math.ceil(at - nowMs))),
    );
    this.#expiryTimer.unref();
  }

  #initialize(name: string): void {
    const timeoutMs = Math.min(TIMER_MS_MAX, this.#settings.deliveryTimeoutMs);
    const { log } = this;
    const asked = call(this.#link, {
      op: Op.INIT_PRODUCER,
      log,
      write: (w, grease) => initProducerRequest.write(w, { log, name, logUid: this.#uid }, grease),
      read: (r) => initProducerResponse.read(r),
      // Each INIT_PRODUCER gives a new epoch and only the last one is used, so a second request is harmless.
      retry: 'always',
      timeoutMs,
    });
    this.#info = asked.then((answer) => {
      this.#learnUid(answer.logUid);
      const { producerId, epoch, nextSeq, window } = answer;
      this.#core.initialized(producerId, epoch, nextSeq, window);
      if (this.#way.machine !== null) this.#core.connected();
      this.#pumpSoon();
      return { producerId, epoch, nextSeq, window, logUid: this.#uid!.toString('hex') };
    });
    this.#info.catch((error: ProtocolError) => {
      this.#core.fail(error);
      this.#tellWaiters();
    });
  }

  #learnUid(uid: Buffer | undefined): void {
    if (uid === undefined || this.#uid !== undefined) return;
    this.#uid = uid;
    this.#pins.learn(this.log, uid);
  }

  readonly #listener: LinkListener = {
    linkReady: (machine) => {
      this.#core.maxBatch = machine.server!.maxBatch;
      this.#core.connected();
      if (this.#pauseTimer === null) this.#core.resume();
      this.#pumpSoon();
    },
    linkLost: () => {
      this.#core.disconnected();
      // On the next connection, the queued batches would overtake those that must be sent again.
      for (const [batch, request] of this.#requests) {
        if (!batch.isQueued) continue;
        request.withdraw();
        this.#core.recall(batch, now());
      }
    },
    linkFailed: (error) => {
      // Other failures may pass before the delivery time is over, and the link keeps connecting.
      if (!this.#link.isClosed) return;
      this.#core.fail(error);
      this.#tellWaiters();
    },
    settled: async () => {
      let loss = this.#losses.untold;
      this.#losses.onLoss = (error) => (loss ??= error);
      await this.#flushed().catch(() => undefined);
      return loss && aboutLog(loss, this.log);
    },
  };

  readonly #requestEvents: Pick<BatchOwner, 'write' | 'answer' | 'lost'> = {
    write: (machine, batch, sink) => this.#write(machine, batch, sink),
    answer: (ordinal, frame) => this.#answered(ordinal, frame),
    lost: (ordinal, error) => {
      this.#core.refuse(ordinal, error, now());
      this.#tellWaiters();
    },
  };

  #answered(ordinal: number, frame: FrameReader): void {
    const r = new Reader(frame.buffer, frame.start, frame.end);
    if (frame.status !== 0) {
      const error = readErrorBody(r, frame.status);
      const replacement = this.#followsLog ? this.#pins.follow(this.log, error) : null;
      if (replacement !== null) this.#uid = replacement;
      this.#core.refuse(ordinal, replacement === null ? error : asRetriable(error), now());
    } else {
      const answer = produceResponse.read(r);
      this.#learnUid(answer.logUid);
      this.#retry.reset();
      this.#core.ack(ordinal, receiptOf(answer), now());
    }
    this.#tellWaiters();
    this.#pumpSoon();
  }

  readonly #port: ProducerPort = {
    transmit: (batch) => {
      const request = new BatchRequest(this.#owner, batch, this.#way.sendQueue);
      this.#requests.set(batch, request);
      request.submit();
    },
    pack: (batch) => {
      void compress(this.#settings.compression, batch.bytes.subarray(BATCH_HEADER_SIZE)).then(
        (packed) => this.#core.packed(batch, packed),
        // zlib fails only without memory. Then the batch is sent uncompressed.
        () => this.#core.packed(batch, null),
      ).then(() => this.#pumpSoon());
    },
    initialize: () => this.#initialize(this.#options.name!),
    pause: (error) => {
      const isLost = error === null || error.code === LocalCode.CONNECTION_LOST;
      // After a lost connection the link itself pauses.
      const delayMs = isLost ? 0 : this.#retry.nextMs(error, this.#way);
      this.#pauseTimer = setTimeout(() => {
        this.#pauseTimer = null;
        if (this.#way.machine !== null) this.#core.resume();
        this.#pumpSoon();
      }, delayMs);
    },
    acked: (batch, receipt) => this.#acked(batch, receipt),
    failed: (batch, cause) => {
      const error = asUnrepeatable(cause);
      const { onError } = this.#options;
      this.#requests.get(batch)?.withdraw();
      this.#requests.delete(batch);
      batch.reject(error);
      if (!batch.isAwaited && onError !== undefined) callBack(() => onError(withoutStack(aboutLog(error, this.log))));
      this.#losses.add(error, batch.isAwaited || onError !== undefined);
    },
  };

  #write(machine: ClientMachine, batch: ProducerBatch, sink: AnswerSink): boolean {
    const { maxBatch } = machine.server!;
    // An earlier server accepted more. A frame too large for this one would end the connection.
    if (batch.bytes.length > maxBatch) {
      sink.lost(batch.ordinal, tooLarge(batch.bytes.length, maxBatch));
      return false;
    }
    const at = machine.begin(Op.PRODUCE, sink, batch.ordinal);
    produceRequest.write(
      machine.output.writer,
      {
        log: this.log,
        flags: 0,
        timeoutMs: this.#options.timeoutMs ?? 0,
        expectedOffset: batch.expectedOffset,
        fence: this.#options.fence ?? 0,
        logUid: this.#uid,
        batch: NOTHING,
      },
      machine.grease(),
    );
    machine.finish(at, batch.bytes);
    return true;
  }

  #acked(batch: ProducerBatch, receipt: Receipt): void {
    this.#requests.delete(batch);
    this.#pins.acked(this.log, this.#uid, receipt);
    this.ackedRecords += batch.count;
    this.ackedBatches += 1;
    if (receipt.baseOffset !== NONE) {
      if (this.firstOffset < 0) this.firstOffset = receipt.baseOffset;
      this.nextOffset = Math.max(this.nextOffset, receipt.nextOffset);
    }
    const { onAck } = this.#options;
    if (onAck !== undefined) callBack(() => onAck(receipt, batch.count));
  }

  #tellWaiters(): void {
    const core = this.#core;
    if (this.#drainWaiters.length > 0 && (core.failure !== null || core.bufferedBytes < this.#settings.bufferBytes)) {
      const waiters = this.#drainWaiters;
      this.#drainWaiters = [];
      for (const waiter of waiters) {
        if (core.failure === null) waiter.resolve();
        else waiter.reject(asUnrepeatable(core.failure));
      }
    }
    if (this.#waiters.length === 0) return;
    const oldest = core.oldestOrdinal;
    const done = this.#waiters.filter((waiter) => waiter.ordinal < oldest);
    this.#waiters = this.#waiters.filter((waiter) => waiter.ordinal >= oldest);
    for (const waiter of done) this.#tell(waiter);
  }

  #tell(waiter: Waiter): void {
    const lost = this.#losses.take();
    const { failure } = this.#core;
    const error = failure === null ? lost : asUnrepeatable(failure);
    if (error === null) waiter.resolve();
    else waiter.reject(error);
  }
}

/** Time for a flush or close to ask about a loss, before it becomes an unhandled rejection. */
const PATIENCE_MS = 1_000;
/** The same for an application that has called them before. */
const PATIENCE_ASKED_MS = 60_000;

/** The losses of a producer, and whether the application knows of them. */
export class Losses {
  /** Called for every loss. */
  onLoss: ((error: ProtocolError) => void) | null = null;
  /** The first loss that was not reported. */
  untold: ProtocolError | null = null;
  readonly #log: string;
  /** The first loss since the last take(). */
  #first: ProtocolError | null = null;
  #hasAsked = false;
  #timer: NodeJS.Timeout | null = null;

  constructor(log: string) {
    this.#log = log;
  }

  add(error: ProtocolError, isTold: boolean): void {
    this.#first ??= error;
    this.onLoss?.(error);
    if (isTold || this.untold !== null) return;
    this.untold = error;
    this.#timer = setTimeout(() => this.#raise(), this.#hasAsked ? PATIENCE_ASKED_MS : PATIENCE_MS);
    this.#timer.unref();
  }

  /** The first loss since the last call, which the caller reports. */
  take(): ProtocolError | null {
    const first = this.#first;
    this.#first = null;
    this.#hasAsked = true;
    this.told();
    return first;
  }

  told(): void {
    this.untold = null;
    if (this.#timer !== null) clearTimeout(this.#timer);
  }

  #raise(): void {
    const error = aboutLog(this.untold!, this.#log);
    error.message = `records were lost, and neither onError nor flush() told of it: ${error.message}`;
    this.untold = null;
    void Promise.reject(withoutStack(error));
  }
}

function settingsOf(options: ProducerOptions): ProducerSettings {
  const isIdempotent = options.name !== undefined;
  const isInOrder = !isIdempotent && (options.inOrder === true || options.expectedOffset !== undefined);
  return {
    isIdempotent,
    isInOrder,
    lingerMs: options.lingerMs ?? 0,
    batchBytes: options.batchBytes ?? BATCH_BYTES_DEFAULT,
    batchRecords: Math.min(BATCH_RECORDS_MAX, options.batchRecords ?? BATCH_RECORDS_MAX),
    compression: compressionCode(options.compression ?? 'none'),
    // Without sequence numbers a server could store a later batch after it refused an earlier one.
    maxInFlight: isInOrder ? 1 : (options.maxInFlight ?? IN_FLIGHT_DEFAULT),
    bufferBytes: options.bufferBytes ?? BUFFER_BYTES_DEFAULT,
    deliveryTimeoutMs: options.deliveryTimeoutMs ?? DELIVERY_TIMEOUT_MS_DEFAULT,
    expectedOffset: options.expectedOffset ?? NONE,
  };
}

/** Milliseconds of a monotonic clock. */
function now(): number {
  return performance.now();
}

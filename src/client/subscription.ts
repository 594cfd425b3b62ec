// A subscription as an application uses it: an async iterable that continues after lost connections.
// Invariant: it hands out one history without gaps and repetitions. After a reconnect it asks for the record
// after its last batch, with the term of that batch, so a server with another history answers LOG_CHANGED.
import { Reader } from '../wire/bytes.ts';
import { readErrorBody } from '../wire/error-body.ts';
import { ErrorCode as Status, ProtocolError } from '../wire/errors.ts';
import type { FrameReader } from '../wire/frame.ts';
import type { Values } from '../wire/layout.ts';
import { cancelRequest, creditRequest, deliver, subscribeRequest, subscribeResponse } from '../wire/messages.ts';
import { Op } from '../wire/ops.ts';
import { walkBatches } from './batches.ts';
import type { BatchSpan } from './batches.ts';
import type { LogPins } from './call.ts';
import { forCaller, LocalCode, LocalError } from './errors.ts';
import type { Link, LinkListener, Way } from './connection/link.ts';
import type { ClientMachine } from './connection/machine.ts';
import { parseUid, readStart, startAt } from './options.ts';
import type { ReadStart } from './options.ts';
import type { AnswerSink } from './connection/pending.ts';
import { Retry } from './retry.ts';
import type { LogRecord, SubscribeOptions } from './types.ts';
import { clearTimeout, performance, setTimeout } from './timers.ts';

const CREDIT_DEFAULT = 4 * 1024 * 1024;
/** How long a node may lack records that this subscription got from another one, before they count as lost. */
const LAG_MS_MAX = 10_000;

/** `isTolerant` omits the records that a producer has malformed, and then also yields empty chunks. */
type InternalOptions = SubscribeOptions & { readonly isTolerant?: boolean };

/**
 * Records of a log as they come. Iterate it once, by records or by `chunks()`; leaving the loop closes
 * it. The iteration ends when `close()` was called, and throws a SidelogError when it cannot go on:
 * LOG_NOT_FOUND, LOG_CHANGED, OFFSET_OUT_OF_RANGE (trimmed away), CORRUPT_BATCH, FORBIDDEN …
 */
export class Subscription implements AsyncIterable<LogRecord> {
  readonly log: string;
  /** Offset of the first record; −1 until the server has answered. */
  startOffset = -1;
  /** Offset after the last record handed out; −1 until the server has answered. */
  nextOffset = -1;
  /** Term of the record before `nextOffset`; undefined while it is unknown. */
  lastTerm: number | undefined;
  /** End of the log as last heard; −1 until the server has answered. */
  committedEnd = -1;

  readonly #link: Link;
  readonly #way: Way;
  readonly #pins: LogPins;
  readonly #options: InternalOptions;
  readonly #state: SubscriptionState;
  readonly #retry: Retry;
  #uid: Buffer | undefined;
  /** Where the subscription is open, and under which id. */
  #machine: ClientMachine | null = null;
  #id = 0;
  /** It is to be canceled where it is open, and to go on at a better node. */
  #isMoving = false;
  #retryTimer: NodeJS.Timeout | null = null;
  /** Since when nodes have fewer records than this subscription has handed out; null = they do not. */
  #lagSinceMs: number | null = null;
  /** Why the subscription ended; null while it goes on. */
  #ending: ProtocolError | 'closed' | null = null;
  #wake: (() => void) | null = null;
  /** Records of a batch that next() has begun to hand out. */
  #chunk: LogRecord[] = [];
  #chunkNext = 0;
  #isClaimed = false;
  /** Calls of next() that wait for the one before them. */
  #waitingNexts = 0;
  #lastNext: Promise<unknown> = Promise.resolve();

  constructor(link: Link, pins: LogPins, log: string, options: InternalOptions, way: Way = link) {
    this.#link = link;
    this.#way = way;
    this.#pins = pins;
    this.log = log;
    this.#options = options;
    this.#uid = options.logUid === undefined ? pins.get(log) : parseUid(options.logUid);
    const start = readStart(options.from);
    const prevTerm = options.prevTerm ?? pins.termAtStart(log, this.#uid, start) ?? -1;
    this.#state = new SubscriptionState(start, options.creditBytes ?? CREDIT_DEFAULT, prevTerm);
    this.#retry = new Retry(link.random);
    way.add(this.#listener);
    this.#subscribe();
  }

  /** Uid (hex) of the log; undefined until the server has answered. */
  get logUid(): string | undefined {
    return this.#uid?.toString('hex');
  }

  /** Records and unopened batches that are here: above 0, the next record needs no answer of the server. */
  get bufferedRecords(): number {
    return this.#chunk.length - this.#chunkNext + this.#state.waitingBatches;
  }

  [Symbol.asyncIterator](): AsyncIterator<LogRecord, undefined> {
    this.#claim();
    return {
      next: () => {
        if (this.#waitingNexts === 0 && this.#chunkNext === this.#chunk.length) {
          this.#chunk = this.takeReadyChunk() ?? [];
          this.#chunkNext = 0;
        }
        const isHere = this.#waitingNexts === 0 && this.#chunkNext < this.#chunk.length;
        if (isHere) return Promise.resolve({ done: false, value: this.#chunk[this.#chunkNext++]! });
        return forCaller(this.#inTurn(() => this.#nextRecord()), this.log);
      },
      return: () => this.#leave(),
    };
  }

  /** The records batch by batch, which is faster than one by one. */
  chunks(): AsyncIterable<LogRecord[]> {
    this.#claim();
    const next = async (): Promise<IteratorResult<LogRecord[], undefined>> => {
      const chunk = await this.#nextChunk();
      return chunk === null ? { done: true, value: undefined } : { done: false, value: chunk };
    };
    const nextChunk = (): Promise<IteratorResult<LogRecord[], undefined>> => {
      const chunk = this.takeReadyChunk();
      return chunk === null ? forCaller(this.#inTurn(next), this.log) : Promise.resolve({ done: false, value: chunk });
    };
    return { [Symbol.asyncIterator]: () => ({ next: nextChunk, return: () => this.#leave() }) };
  }

  /**
   * Returns what `chunks()` would yield next, or null if that needs a wait. The iteration handles compressed and bad
   * batches. A log of single records has a batch for each, and promises would cost more than decoding them.
   * @internal
   */
  takeReadyChunk(): LogRecord[] | null {
    const span = this.#waitingNexts === 0 && this.#ending !== 'closed' ? this.#state.peek() : null;
    const records = span?.plainRecords() ?? null;
    if (records === null || records.length === 0) return null;
    this.#state.take();
    this.#giveCredit();
    this.#noteOpened(span!);
    return records;
  }

  /** Ends the subscription and the iteration of it. */
  close(): void {
    this.#end('closed');
  }

  #claim(): void {
    if (this.#isClaimed) throw new TypeError('a subscription can be iterated once');
    this.#isClaimed = true;
  }

  /** next() may be called again before the promise of the last call is settled, so calls wait for each other. */
  #inTurn<T>(step: () => Promise<T>): Promise<T> {
    this.#waitingNexts += 1;
    const done = (): void => {
      this.#waitingNexts -= 1;
    };
    const result = this.#waitingNexts === 1 ? step() : this.#lastNext.then(step);
    this.#lastNext = result.then(done, done);
    return result;
  }

  async #nextRecord(): Promise<IteratorResult<LogRecord, undefined>> {
    while (this.#chunkNext === this.#chunk.length) {
      // An idle subscription must not keep the socket's last buffer.
      this.#chunk = [];
      this.#chunkNext = 0;
      const chunk = await this.#nextChunk();
      if (chunk === null) return { done: true, value: undefined };
      this.#chunk = chunk;
      this.#chunkNext = 0;
    }
    return { done: false, value: this.#chunk[this.#chunkNext++]! };
  }

  #leave(): Promise<{ done: true; value: undefined }> {
    this.close();
    return Promise.resolve({ done: true, value: undefined });
  }

  /** The records of the next batch that has some; null at the end. */
  async #nextChunk(): Promise<LogRecord[] | null> {
    for (;;) {
      if (this.#ending === 'closed') return null;
      const span = this.#state.take();
      if (span === null) {
        if (this.#ending !== null) throw this.#ending;
        await new Promise<void>((resolve) => (this.#wake = resolve));
        continue;
      }
      this.#giveCredit();
      const records = await this.#open(span);
      this.#noteOpened(span);
      if (records.length > 0 || this.#options.isTolerant) return records;
    }
  }

  #noteOpened(span: BatchSpan): void {
    this.nextOffset = span.nextOffset;
    this.lastTerm = span.term;
    this.#pins.read(this.log, this.#uid, span.baseOffset, span.nextOffset, span.term);
  }

  async #open(span: BatchSpan): Promise<LogRecord[]> {
    try {
      const records = span.records(this.#options.isTolerant);
      return records instanceof Promise ? await records : records;
    } catch (error) {
      const { onBadBatch } = this.#options;
      if (onBadBatch === undefined || !(error instanceof ProtocolError)) {
        this.#end('closed');
        throw error;
      }
      onBadBatch(error, span.baseOffset, span.nextOffset);
      return [];
    }
  }

  #giveCredit(): void {
    const machine = this.#machine;
    if (machine === null) return;
    const addBytes = this.#state.creditDue();
    if (addBytes > 0) machine.about(Op.CREDIT, this.#id, (w) => creditRequest.write(w, { addBytes }));
  }

  #subscribe(): void {
    this.#retryTimer = null;
    if (this.#ending !== null) return;
    if (this.#link.isClosed) return this.#end(new LocalError(LocalCode.CLIENT_CLOSED, 'the client was closed', 'none'));
    const machine = this.#way.machine;
    // linkReady follows.
    if (machine === null) return;
    this.#machine = machine;
    this.#isMoving = false;
    const state = this.#state, options = this.#options;
    const hasResumed = state.receivedEnd >= 0;
    this.#id = machine.request(Op.SUBSCRIBE, this.#sink, 0, (w) =>
      subscribeRequest.write(
        w,
        {
          log: this.log,
          ...state.startNow(),
          creditBytes: state.firstCredit(),
          after: hasResumed ? undefined : (options.after ?? this.#pins.endOf(this.log, this.#uid)),
          logUid: this.#uid,
          prevTerm: state.receivedTerm < 0 ? undefined : state.receivedTerm,
        },
        machine.grease(),
      ),
    );
  }

  readonly #listener: LinkListener = {
    linkReady: () => {
      // Another connection still has the subscription when it drains; its end comes to the sink.
      if (this.#machine === null && this.#retryTimer === null) this.#subscribe();
    },
    linkMoved: () => {
      this.#isMoving = true;
      // Not before its start is known: `next` would be a later record at the other node.
      if (this.startOffset >= 0) this.#cancel();
    },
    linkFailed: (error) => {
      if (this.#machine === null && (this.#retryTimer === null || this.#link.isClosed)) this.#end(error);
    },
  };

  readonly #sink: AnswerSink = {
    resends: true,
    answer: (_tag, frame, more) => this.#answered(frame, more),
    lost: (_tag, error) => {
      this.#machine = null;
      if (error.code === LocalCode.PROTOCOL_VIOLATION) this.#end(error);
      else this.#subscribe();
    },
  };

  #answered(frame: FrameReader, more: boolean): void {
    if (!more) this.#machine = null;
    const r = new Reader(frame.buffer, frame.start, frame.end);
    if (frame.status !== 0) return this.#refused(readErrorBody(r, frame.status));
    if (!more) return this.#refused(new LocalError(LocalCode.PROTOCOL_VIOLATION, 'a subscription ended without a reason', 'none'));
    if (frame.op === Op.SUBSCRIBE) {
      this.#opened(subscribeResponse.read(r));
      return;
    }
    const { committedEnd, batches } = deliver.read(r);
    if (this.#ending !== null) return;
    this.committedEnd = committedEnd;
    frame.keep();
    const error = this.#state.received(batches, 0, batches.length);
    if (error !== null) this.#end(error);
    this.#wakeUp();
  }

  #opened({ startOffset, committedEnd, logUid, prevTerm }: Values<typeof subscribeResponse>): void {
    this.#retry.reset();
    this.#lagSinceMs = null;
    this.committedEnd = committedEnd;
    if (this.#uid === undefined && logUid !== undefined) {
      this.#uid = logUid;
      this.#pins.learn(this.log, logUid);
    }
    if (prevTerm !== undefined) this.#pins.noteCanRollBack(this.log);
    this.#state.opened(startOffset, prevTerm);
    if (this.startOffset < 0) {
      this.startOffset = startOffset;
      this.nextOffset = startOffset;
      this.lastTerm = prevTerm || this.#options.prevTerm;
      if (this.#isMoving) this.#cancel();
    }
  }

  #refused(error: ProtocolError): void {
    if (this.#ending !== null) return;
    if (this.#isMoving && error.status === Status.CANCELED) return this.#subscribe();
    // What was acked to this client is gone, by an operator's hand. The read begins with what there is.
    if (error.status === Status.BEHIND) this.#pins.forgetEnd(this.log);
    if (error.status === Status.LOG_CHANGED) this.#pins.readLost(this.log);
    // SHUTTING_DOWN, NOT_LEADER, OVERLOADED and other retriable errors can pass.
    if (!error.retriable && !this.#isLag(error)) return this.#end(error);
    this.#retryTimer = setTimeout(() => this.#subscribe(), this.#retry.nextMs(error, this.#way));
  }

  /** Whether the node only has to get the records that another one had: it is waited for, but not for ever. */
  #isLag({ status, detail: { range } }: ProtocolError): boolean {
    if (status !== Status.OFFSET_OUT_OF_RANGE || range === undefined || range.committedEnd >= this.#state.receivedEnd) return false;
    const nowMs = performance.now();
    this.#lagSinceMs ??= nowMs;
    return nowMs - this.#lagSinceMs < LAG_MS_MAX;
  }

  #end(why: ProtocolError | 'closed'): void {
    if (this.#ending === 'closed' || (this.#ending !== null && why !== 'closed')) return;
    this.#ending = why;
    if (this.#retryTimer !== null) clearTimeout(this.#retryTimer);
    this.#way.remove(this.#listener);
    this.#cancel();
    this.#wakeUp();
  }

  #cancel(): void {
    this.#machine?.about(Op.CANCEL, this.#id, (w) => cancelRequest.write(w, {}));
  }

  #wakeUp(): void {
    const wake = this.#wake;
    this.#wake = null;
    wake?.();
  }
}

/** The batches of one DELIVER that the application has not taken yet. */
interface Waiting {
  readonly spans: BatchSpan[];
  readonly bytes: number;
  next: number;
}

/**
 * A subscription's state, without I/O: where it continues, which batches wait here, and how much credit the server
 * may get. Invariant: granted − received bytes on the present connection + bytes waiting here ≤ creditBytes.
 */
export class SubscriptionState {
  /** Offset after the last batch received; −1 until the server has said where the read starts. */
  receivedEnd = -1;
  /** Term of the last batch received; −1 = unknown. */
  receivedTerm: number;
  /** Batches that wait here. */
  waitingBatches = 0;

  readonly #start: ReadStart;
  readonly #creditBytes: number;
  readonly #queue: Waiting[] = [];
  #waitingBytes = 0;
  /** Bytes used by the application since credit was given last. */
  #usedBytes = 0;

  constructor(start: ReadStart, creditBytes: number, prevTerm: number) {
    this.#start = start;
    this.#creditBytes = creditBytes;
    this.receivedTerm = prevTerm;
  }

  /** Where the next SUBSCRIBE starts: first as asked, later after the last batch received. */
  startNow(): ReadStart {
    return this.receivedEnd < 0 ? this.#start : startAt(this.receivedEnd);
  }

  /** Credit of a new SUBSCRIBE: creditBytes without the batches that wait here. */
  firstCredit(): number {
    this.#usedBytes = 0;
    return Math.max(0, this.#creditBytes - this.#waitingBytes);
  }

  /** The server's answer to SUBSCRIBE. */
  opened(startOffset: number, prevTerm = 0): void {
    if (this.receivedEnd >= 0) return;
    this.receivedEnd = startOffset;
    if (prevTerm > 0) this.receivedTerm = prevTerm;
  }

  /** Takes the batches of a DELIVER, whose bytes must not change. Returns why it cannot continue, or null. */
  received(buffer: Buffer, start: number, end: number): ProtocolError | null {
    const walk = walkBatches(buffer, start, end, this.receivedEnd);
    if (walk.spans.length > 0) {
      this.#queue.push({ spans: walk.spans, bytes: end - start, next: 0 });
      this.waitingBatches += walk.spans.length;
      this.#waitingBytes += end - start;
      this.receivedEnd = walk.nextOffset;
      this.receivedTerm = walk.lastTerm;
    }
    return walk.error;
  }

  /** The batch that `take` would return. */
  peek(): BatchSpan | null {
    const first = this.#queue[0];
    return first === undefined ? null : first.spans[first.next]!;
  }

  /** The next batch for the application, or null when none waits. */
  take(): BatchSpan | null {
    const first = this.#queue[0];
    if (first === undefined) return null;
    const span = first.spans[first.next]!;
    first.next += 1;
    this.waitingBatches -= 1;
    if (first.next === first.spans.length) {
      this.#queue.shift();
      this.#waitingBytes -= first.bytes;
      this.#usedBytes += first.bytes;
    }
    return span;
  }

  /** Credit to give now, 0 = none yet. It is given in halves of creditBytes, not in one frame per batch. */
  creditDue(): number {
    if (this.#usedBytes * 2 < this.#creditBytes) return 0;
    const due = this.#usedBytes;
    this.#usedBytes = 0;
    return due;
  }
}

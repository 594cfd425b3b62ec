// One request that a promise waits for: it is sent when there is a connection, sent again if that is safe,
// and given up at its deadline. Producers and subscriptions do not use this: they have retries of their own.
//
// What is safe: a request that changes nothing, or the same thing twice, is sent again after any failure
// that can pass ('always'); any other only if it certainly had no effect ('certain').
import { Reader, unpooled } from '../wire/bytes.ts';
import type { Writer } from '../wire/bytes.ts';
import { readErrorBody } from '../wire/error-body.ts';
import { ErrorCode, ProtocolError } from '../wire/errors.ts';
import type { FrameReader } from '../wire/frame.ts';
import type { Layout } from '../wire/layout.ts';
import { cancelRequest } from '../wire/messages.ts';
import { From, Op, opName, traitsOf } from '../wire/ops.ts';
import type { Deadline, Expiring } from './deadlines.ts';
import { asUnrepeatable, callBack, forCaller, LocalCode, LocalError, tooLarge, withOutcome } from './errors.ts';
import { lacksFeature } from './features.ts';
import type { Feature } from './features.ts';
import type { Link, LinkListener } from './connection/link.ts';
import type { ListenerEntry } from './connection/listeners.ts';
import type { ClientMachine } from './connection/machine.ts';
import { parseUid, TIMER_MS_MAX } from './options.ts';
import type { ReadStart } from './options.ts';
import type { AnswerSink } from './connection/pending.ts';
import { Ticket, type Transmitter } from './connection/send-lane.ts';
import { sendOrderOf } from './connection/send-order.ts';
import { Retry } from './retry.ts';
import type { Receipt, ServerFeatures } from './types.ts';
import { clearTimeout, performance, setTimeout } from './timers.ts';

/** What the parts of a client share. */
export interface ClientContext {
  readonly link: Link;
  readonly pins: LogPins;
  readonly requestTimeoutMs: number;
  /** Emits each distinct warning once. It is absent inside the server, which has its own log. */
  readonly warnOnce?: (message: string) => void;
}

interface Pin {
  readonly uid: Buffer;
  end: number;
  replacement?: Buffer;
  /** Set once a read's response had `prev_term`. Such a server also accepts it in PUT_POSITION. */
  canRollBack?: true;
  /** The records that the application read last. `isLost` is set once a read has reported their rollback. */
  lastRead?: { readonly start: number; readonly end: number; readonly term: number; isLost?: true };
}

/**
 * Which log is meant by a name: the uid that this client saw first under it. A log that was deleted and made again
 * has another uid, and requests with the old one fail with LOG_CHANGED. So an offset, a fence or a producer of one
 * log is never used on another.
 * Also how far the log reached when it was written to last: reads ask for no less, so that they see the client's own
 * writes through any node.
 * An append that names only the log depends on none of this, so it follows the name to a new log.
 */
export class LogPins {
  readonly #pins = new Map<string, Pin>();
  /** The last replacement of each log that the application was told of. */
  readonly #reported = new Map<string, Buffer>();
  readonly #onReplaced: (log: string) => void;

  constructor(onReplaced: (log: string) => void = warnOfReplacement) {
    this.#onReplaced = onReplaced;
  }

  /** The uid for an append that names only the log. */
  forAppend(log: string): Buffer | undefined {
    const pin = this.#pins.get(log);
    return pin?.replacement ?? pin?.uid;
  }

  /** Returns the uid of the new log, if `refusal` of such an append says that the log was replaced; else null. */
  follow(log: string, refusal: ProtocolError): Buffer | null {
    if (refusal.status !== ErrorCode.LOG_CHANGED || refusal.detail.logUid === undefined) return null;
    const uid = unpooled(refusal.detail.logUid);
    const pin = this.#pins.get(log);
    if (pin !== undefined) pin.replacement = uid;
    if (this.#reported.get(log)?.equals(uid) !== true) {
      this.#reported.set(log, uid);
      callBack(() => this.#onReplaced(log));
    }
    return uid;
  }

  get(log: string): Buffer | undefined {
    return this.#pins.get(log)?.uid;
  }

  /** Remembers the uid of an answer, unless one is known. `uid` may be a view: it is copied. */
  learn(log: string, uid: Buffer | undefined): void {
    if (uid !== undefined && !this.#pins.has(log)) this.set(log, uid);
  }

  /** The caller has made the log itself and means this one from now on. */
  set(log: string, uid: Buffer): void {
    this.#pins.set(log, { uid: unpooled(uid), end: 0 });
  }

  forget(log: string): void {
    this.#pins.delete(log);
  }

  /** A write to the log `uid` was acked. */
  acked(log: string, uid: Buffer | undefined, receipt: Pick<Receipt, 'nextOffset' | 'durability'>): void {
    const { nextOffset, durability } = receipt;
    const pin = this.#pins.get(log);
    // With less than fsync an acked record may be gone after a crash, and a read would wait for it in vain.
    if (pin === undefined || durability !== 'fsync' || uid?.equals(pin.uid) === false) return;
    pin.end = Math.max(pin.end, nextOffset);
  }

  /** The `after` for a read of the log `uid`. */
  endOf(log: string, uid: Buffer | undefined): number | undefined {
    const pin = this.#pins.get(log);
    return pin === undefined || pin.end === 0 || uid?.equals(pin.uid) === false ? undefined : pin.end;
  }

  /** The application was given the records from `start` up to `end` of the log `uid`, which all have this term. */
  read(log: string, uid: Buffer | undefined, start: number, end: number, term: number): void {
    const pin = this.#pins.get(log);
    if (pin !== undefined && (uid === pin.uid || uid?.equals(pin.uid) !== false)) pin.lastRead = { start, end, term };
  }

  noteCanRollBack(log: string): void {
    const pin = this.#pins.get(log);
    if (pin !== undefined) pin.canRollBack = true;
  }

  /** The `prevTerm` for storing a position. */
  termOfPosition(log: string, uid: Buffer | undefined, offset: number): number | undefined {
    return this.#pins.get(log)?.canRollBack ? this.#termBefore(log, uid, offset) : undefined;
  }

  /** Whether the application has read records, and has not been told of their loss. */
  hasRead(log: string): boolean {
    const lastRead = this.#pins.get(log)?.lastRead;
    return lastRead !== undefined && lastRead.isLost !== true;
  }

  /** The term of the record before `offset`, if that record is among those that the application read last. */
  #termBefore(log: string, uid: Buffer | undefined, offset: number): number | undefined {
    const pin = this.#pins.get(log);
    if (pin?.lastRead === undefined || uid?.equals(pin.uid) === false) return undefined;
    const { start, end, term } = pin.lastRead;
    return start < offset && offset <= end ? term : undefined;
  }

  /** The `prevTerm` for a read that continues an earlier one. */
  termAtStart(log: string, uid: Buffer | undefined, { from, value }: ReadStart): number | undefined {
    const isLost = this.#pins.get(log)?.lastRead?.isLost === true;
    return from === From.OFFSET && !isLost ? this.#termBefore(log, uid, value) : undefined;
  }

  /** The application was told of a rollback. It may now read at any offset, but not store a lost one as a position. */
  readLost(log: string): void {
    const lastRead = this.#pins.get(log)?.lastRead;
    if (lastRead !== undefined) lastRead.isLost = true;
  }

  forgetEnd(log: string): void {
    const pin = this.#pins.get(log);
    if (pin !== undefined) pin.end = 0;
  }
}

function warnOfReplacement(log: string): void {
  const message = `the log ${log} was replaced by a new log of the same name; appends continue in the new log`;
  process.emitWarning(message, 'SidelogWarning');
}

/** The `followLog` of an append that names only its log: points `request` at the log that has replaced it. */
export function logFollower(pins: LogPins, request: { readonly log: string; logUid: Buffer | undefined }): CallSpec<unknown>['followLog'] {
  return (refusal) => {
    const uid = pins.follow(request.log, refusal);
    if (uid !== null) request.logUid = uid;
    return uid !== null;
  };
}

/** How a request is made from a layout. */
export interface Exchange<Q, A> {
  readonly op: Op;
  readonly request: Layout<Q>;
  readonly answer: { read(r: Reader): A };
  readonly retry: 'always' | 'certain';
  /** Time beyond requestTimeoutMs, for requests that wait on purpose. */
  readonly extraMs?: number;
  readonly feature?: Feature | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** One request with an answer of one frame. The answer's ids must be copied in `read`: they are views. */
export async function exchange<Q, A>(context: ClientContext, how: Exchange<Q, A>, request: Q): Promise<A> {
  context.link.demandOpen();
  return call(context.link, {
    op: how.op,
    log: logOf(request),
    write: (w, grease) => how.request.write(w, request, grease),
    read: (r) => how.answer.read(r),
    retry: how.retry,
    timeoutMs: context.requestTimeoutMs + (how.extraMs ?? 0),
    feature: how.feature,
    signal: how.signal,
  });
}

/** One request whose answer may come in several frames. */
export async function exchangeList<Q, A>(context: ClientContext, how: Exchange<Q, A>, request: Q): Promise<A[]> {
  let frames: A[] = [];
  context.link.demandOpen();
  return call(context.link, {
    op: how.op,
    log: logOf(request),
    write: (w, grease) => {
      // A request that is sent again gets its whole list again.
      frames = [];
      how.request.write(w, request, grease);
    },
    read: (r) => {
      frames.push(how.answer.read(r));
      return frames;
    },
    retry: how.retry,
    timeoutMs: context.requestTimeoutMs,
  });
}

function logOf(request: unknown): string | undefined {
  return (request as { readonly log?: string }).log;
}

/** The uid to send with a request about `log`: the given one, else the first that this client saw. */
export function uidFor(context: ClientContext, log: string, given: string | undefined): Buffer | undefined {
  return given === undefined ? context.pins.get(log) : parseUid(given);
}

/** How long the answer to a canceled request is waited for. */
const CANCEL_MS = 2_000;
/** A shorter timeout says nothing about the node's health. */
const STALL_MS_MIN = 1_000;
/**
 * A queued append fails early if its remaining time is less than this many transits of the link, but at most this share
 * of its timeout. If it were sent, it would probably time out with an unknown outcome.
 */
const LATE_TRANSITS = 3;
const LATE_SHARE_MAX = 1 / 8;
/**
 * Writes that may be resent while the old node still has them. A late copy of another write could undo a newer one:
 * PUT_POSITION would move a position back, and INIT_PRODUCER would fence the producer.
 */
const HARMLESS_WHEN_LATE: ReadonlySet<Op> = new Set([Op.PRODUCE, Op.CLAIM, Op.EXTEND, Op.SETTLE, Op.COMPLETE]);

export interface CallSpec<T> {
  readonly op: Op;
  /** The log that the request is about, for messages. */
  readonly log?: string | undefined;
  /** Writes the payload; `grease` is a TLV type to add, mostly 0. */
  write(w: Writer, grease: number, features: ServerFeatures): void;
  /** The last bytes of the payload. They must not change until the answer is here. */
  readonly tail?: Buffer | undefined;
  /** Reads one frame of the answer. The call resolves with the result of the last. */
  read(r: Reader, more: boolean): T;
  /** 'never' does not wait for a connection either. */
  readonly retry: 'always' | 'certain' | 'never';
  /** A second call by the application would store the records again, so an unknown outcome is not retriable. */
  readonly mayDuplicate?: boolean | undefined;
  readonly timeoutMs: number;
  /** A client with several addresses leaves a node that has not responded after this time. The default is `timeoutMs`. */
  readonly stallMs?: number | undefined;
  /** What the server must have. */
  readonly feature?: Feature | undefined;
  /** Asks the server to cancel the request. It then fails with CANCELED, unless its answer was on the way. */
  readonly signal?: AbortSignal | undefined;
  /** Sees each refusal. True if the log was replaced, and `write` now names the new one. */
  readonly followLog?: ((refusal: ProtocolError) => boolean) | undefined;
  /** Sees each refusal. Returns true if `write` now sends an alternative request, which is tried immediately. */
  readonly fallBack?: ((refusal: ProtocolError) => boolean) | undefined;
  /** An error code that is never retried, because the caller handles it. */
  readonly failsOn?: ErrorCode | undefined;
}

/** Carries out a request. Rejects with a SidelogError. */
export function call<T>(link: Link, spec: CallSpec<T>): Promise<T> {
  return forCaller(new Promise<T>((resolve, reject) => new Call(link, spec, resolve, reject)), spec.log);
}

class Call<T> implements AnswerSink, Expiring, LinkListener, Transmitter {
  readonly #link: Link;
  readonly #spec: CallSpec<T>;
  readonly #resolve: (value: T) => void;
  readonly #reject: (error: ProtocolError) => void;
  #deadline: Deadline;
  #deadlineSlot: number;
  readonly #entry: ListenerEntry<LinkListener>;
  /** Null for a request that bypasses the send queue. */
  readonly #ticket: Ticket | null = null;
  readonly #onAbort: (() => void) | null = null;
  #retry: Retry | null = null;
  #cancelTimer: NodeJS.Timeout | null = null;
  #retryTimer: NodeJS.Timeout | null = null;
  #stallTimer: NodeJS.Timeout | null = null;
  /** Where the request is open, and under which id. */
  #machine: ClientMachine | null = null;
  #id = 0;
  /** The next attempt waits for a connection, or in the send queue. */
  #isWaiting = false;
  #isDone = false;
  #onDone: ((error: ProtocolError | null) => void) | null = null;
  #lastError: ProtocolError | null = null;
  /** It was sent once without an answer. */
  #wasLost = false;
  /** A sending may have had its effect, so the outcome of a failure is unknown, whatever comes after. */
  #isInDoubt = false;
  /** The cluster that got the last sending. */
  #clusterId: string | null = null;

  constructor(link: Link, spec: CallSpec<T>, resolve: (value: T) => void, reject: (error: ProtocolError) => void) {
    this.#link = link;
    this.#spec = spec;
    this.#resolve = resolve;
    this.#reject = reject;
    this.#deadline = link.deadlines.after(Math.min(TIMER_MS_MAX, spec.timeoutMs));
    this.#deadlineSlot = this.#deadline.add(this);
    this.#entry = link.addRequest(this);
    const order = sendOrderOf(spec.op);
    if (order !== null && spec.log !== undefined) this.#ticket = new Ticket(this, order, spec.log, spec.tail?.length ?? 0);
    if (spec.signal != null) {
      this.#onAbort = () => this.#cancel();
      spec.signal.addEventListener('abort', this.#onAbort);
    }
    this.#attempt();
  }

  get resends(): boolean {
    // A response that arrives after the call has ended is of no use.
    if (this.#isDone) return true;
    const { op, retry } = this.#spec;
    return retry === 'always' && (traitsOf(op).effect === 'none' || HARMLESS_WHEN_LATE.has(op));
  }

  linkReady(): void {
    if (this.#isWaiting && this.#ticket === null) this.#attempt();
  }

  linkLost(): void {
    if (!this.#isWaiting || this.#spec.retry !== 'never') return;
    this.#fail(new LocalError(LocalCode.CONNECTION_LOST, 'the connection ended before the request was sent', 'none'));
  }

  linkFailed(error: ProtocolError): void {
    // During the pause after a refusal a failed connection does not matter, but the end of the client does.
    if (this.#isWaiting || (this.#machine === null && this.#link.isClosed)) this.#fail(error);
  }

  settled(): Promise<ProtocolError | null> {
    const { effect } = traitsOf(this.#spec.op);
    // close() waits for what stores something.
    if (effect === 'none' || effect === 'lease') return Promise.resolve(null);
    return new Promise((resolve) => (this.#onDone = resolve));
  }

  answer(_tag: number, frame: FrameReader, more: boolean): void {
    if (!more && this.#ticket !== null) this.#link.sendQueue.answered(this.#ticket);
    if (this.#isDone) return;
    if (!more) this.#machine = null;
    const r = new Reader(frame.buffer, frame.start, frame.end);
    if (frame.status !== 0) return this.#refused(readErrorBody(r, frame.status));
    const value = this.#spec.read(r, more);
    if (more) return;
    this.#finish(null);
    this.#resolve(value);
  }

  lost(_tag: number, error: ProtocolError): void {
    if (this.#ticket !== null) this.#link.sendQueue.answered(this.#ticket);
    if (this.#isDone) return;
    this.#machine = null;
    this.#wasLost = true;
    this.#isInDoubt = true;
    this.#lastError = error;
    if (this.#spec.retry === 'always' && !this.#link.isClosed) this.#attempt();
    else this.#fail(error);
  }

  #attempt(): void {
    this.#retryTimer = null;
    if (this.#isDone) return;
    if (this.#link.isClosed) return this.#fail(new LocalError(LocalCode.CLIENT_CLOSED, 'the client was closed', 'none'));
    if (this.#spec.signal?.aborted) return this.#fail(new ProtocolError(ErrorCode.CANCELED));
    const machine = this.#link.machine;
    this.#isWaiting = true;
    if (machine === null && this.#spec.retry === 'never') {
      const why = this.#link.whyDown();
      return this.#fail(new LocalError(LocalCode.CONNECT_FAILED, why.message, 'none', why));
    }
    if (this.#ticket !== null) this.#link.sendQueue.submit(this.#ticket);
    else if (machine !== null) this.transmit(machine);
  }

  transmit(machine: ClientMachine): boolean {
    this.#isWaiting = false;
    if (this.#isTooLateToSend()) this.#timeOut();
    else this.#write(machine);
    return !this.#isDone;
  }

  #isTooLateToSend(): boolean {
    const ticket = this.#ticket;
    if (ticket === null || !ticket.wasDelayed) return false;
    const transitsMs = ticket.order === 'append' ? LATE_TRANSITS * this.#link.sendQueue.transitMs : 0;
    return this.#deadline.remainingMs(performance.now()) <= Math.min(transitsMs, LATE_SHARE_MAX * this.#spec.timeoutMs);
  }

  #write(machine: ClientMachine): void {
    const { op, tail, feature } = this.#spec;
    const server = machine.server!;
    if (this.#isInDoubt && server.clusterId !== this.#clusterId && traitsOf(op).effect !== 'none') {
      const message = 'the server was replaced before it responded, so the request was not sent again';
      return this.#fail(new ProtocolError(ErrorCode.LOG_CHANGED, { message }));
    }
    this.#clusterId = server.clusterId;
    if (feature !== undefined && !server.features[feature]) return this.#fail(lacksFeature(server, feature));
    // A frame that is too large would end the connection, and with it the requests of others.
    if (tail !== undefined && tail.length > server.maxBatch) {
      return this.#fail(tooLarge(tail.length, server.maxBatch));
    }
    try {
      this.#id = machine.request(op, this, 0, (w) => this.#spec.write(w, machine.grease(), server.features), tail);
      this.#machine = machine;
      if (this.#spec.stallMs !== undefined && this.#link.hasOtherNodes) this.#watchForStall(this.#spec.stallMs);
    } catch (error) {
      this.#fail(error as ProtocolError);
    }
  }

  #watchForStall(stallMs: number): void {
    if (this.#stallTimer !== null) clearTimeout(this.#stallTimer);
    this.#stallTimer = setTimeout(() => this.#reportStall(stallMs), stallMs);
  }

  #reportStall(afterMs: number): void {
    if (this.#machine === null) return;
    const message = `${opName(this.#spec.op)} got no response in ${afterMs} ms`;
    this.#link.suspect(this.#machine, () => new LocalError(LocalCode.TIMED_OUT, message, 'unknown'));
  }

  #refused(error: ProtocolError): void {
    this.#lastError = error;
    this.#isInDoubt ||= error.outcomeUnknown;
    if (error.status === this.#spec.failsOn) return this.#fail(error);
    if (this.#spec.fallBack?.(error) === true) return this.#attempt();
    // What the old log may have stored is never sent to the new one.
    const goesToNewLog = this.#spec.followLog?.(error) === true && !this.#isInDoubt;
    const mayRetry = goesToNewLog || (error.retriable && (this.#spec.retry === 'always' || !error.outcomeUnknown));
    if (!mayRetry || this.#spec.retry === 'never') return this.#fail(error);
    if (this.#ticket?.order === 'append') {
      // A full log gets room through trims, positions and settlements, so these must not wait for its retries.
      if (error.status === ErrorCode.STORAGE_FULL) this.#link.sendQueue.forfeitPlace(this.#ticket);
      else this.#link.sendQueue.pause(this.#ticket);
    }
    this.#retry ??= new Retry(this.#link.random);
    this.#retryTimer = setTimeout(() => this.#attempt(), this.#retry.nextMs(error, this.#link));
  }

  #cancel(): void {
    const giveUp = (): void => this.#fail(new ProtocolError(ErrorCode.CANCELED));
    if (this.#machine === null) return giveUp();
    this.#machine.about(Op.CANCEL, this.#id, (w) => cancelRequest.write(w, {}));
    this.#cancelTimer = setTimeout(giveUp, CANCEL_MS);
  }

  expire(): void {
    const machine = this.#machine, spec = this.#spec;
    // On a slow link, the response to a read is still arriving, or waits behind another one.
    const isRead = traitsOf(spec.op).effect === 'none' || spec.op === Op.CLAIM;
    if (isRead && this.#link.extendsReads && machine?.isReceivingSlowly(performance.now() - spec.timeoutMs)) {
      this.#deadline.remove(this.#deadlineSlot);
      this.#deadline = this.#link.deadlines.after(spec.timeoutMs);
      this.#deadlineSlot = this.#deadline.add(this);
      return;
    }
    this.#timeOut();
  }

  #timeOut(): void {
    const machine = this.#machine, lastError = this.#lastError, spec = this.#spec;
    // It may still have no effect, so the server is asked to cancel it. The answer finds isDone set.
    if (machine !== null) machine.about(Op.CANCEL, this.#id, (w) => cancelRequest.write(w, {}));
    // Between two attempts the last refusal tells more than a time-out.
    if (machine === null && lastError !== null && lastError.status > 0 && !this.#wasLost) return this.#fail(lastError);
    if (machine === null && lastError === null && this.#link.machine !== null) return this.#fail(notSent(spec));
    const why = lastError ?? (machine === null ? this.#link.whyDown() : undefined);
    const message = `${opName(spec.op)} was not done in ${spec.timeoutMs} ms${why === undefined ? '' : `: ${why.message}`}`;
    const mayHaveArrived = machine !== null || this.#isInDoubt;
    const isUnknown = mayHaveArrived && traitsOf(spec.op).effect !== 'none';
    this.#fail(new LocalError(LocalCode.TIMED_OUT, message, isUnknown ? 'unknown' : 'none', why));
    // After an earlier failure or a wait in the queue, the last attempt may have had only a part of the time.
    if (lastError === null && this.#ticket?.wasDelayed !== true && spec.timeoutMs >= STALL_MS_MIN) this.#reportStall(spec.timeoutMs);
  }

  #fail(last: ProtocolError): void {
    if (this.#isDone) return;
    const mayHaveEffect = this.#isInDoubt && traitsOf(this.#spec.op).effect !== 'none';
    const error = mayHaveEffect && last instanceof ProtocolError ? withOutcome(last, 'unknown') : last;
    this.#finish(error);
    this.#reject(this.#spec.mayDuplicate && error instanceof ProtocolError ? asUnrepeatable(error) : error);
  }

  #finish(error: ProtocolError | null): void {
    if (this.#isDone) return;
    this.#isDone = true;
    this.#onDone?.(error);
    this.#deadline.remove(this.#deadlineSlot);
    if (this.#retryTimer !== null) clearTimeout(this.#retryTimer);
    if (this.#stallTimer !== null) clearTimeout(this.#stallTimer);
    if (this.#cancelTimer !== null) clearTimeout(this.#cancelTimer);
    if (this.#onAbort !== null) this.#spec.signal?.removeEventListener('abort', this.#onAbort);
    this.#link.removeRequest(this.#entry);
    if (this.#ticket !== null) this.#link.sendQueue.withdraw(this.#ticket);
  }
}

function notSent({ op, timeoutMs }: CallSpec<unknown>): ProtocolError {
  const message = `${opName(op)} waited behind earlier appends for too long to finish in ${timeoutMs} ms; it was not sent, and nothing was stored`;
  return new LocalError(LocalCode.TIMED_OUT, message, 'none');
}

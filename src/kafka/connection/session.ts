// One connection of a Kafka client. It decides when each request is read and started, and when the connection ends.
// tls/connection.ts moves the bytes.
//
// Invariants: consecutive Produce requests overlap, and every other request runs alone. The connection is not read
// while its next request cannot start, except up to a limit during an OffsetCommit.
import { SMALL_SIZE } from '../../memory-gate/budget.ts';
import { PROGRESS_SIZE } from '../../memory-gate/gate.ts';
import { ErrorCode } from '../../wire/errors.ts';
import { FRAME_SIZE_BEFORE_READY_MAX } from '../../wire/limits.ts';
import { AUTH_DEADLINE_MS } from '../../wire/session/life.ts';
import type { ClientSummary } from '../../wire/session/client-summary.ts';
import type { Identity, SessionHost } from '../../wire/session/ports.ts';
import type { KafkaFront } from '../front.ts';
import { FatalRequestError, MalformedError } from '../../kafka-wire/errors.ts';
import { ELEMENTS_MAX } from '../../kafka-wire/schema.ts';
import { OFFSET_COMMIT } from '../requests/offset-commit.ts';
import { PRODUCE } from '../requests/produce.ts';
import { serveRequest } from '../requests/serve.ts';
import { Alarms } from './alarms.ts';
import { RequestFrames } from './frames.ts';
import { MemoryShare, type MemoryUser, NEVER_STALLS } from './memory.ts';
import { type KafkaEntry, KafkaCaller } from './caller.ts';
import { ResponseQueue, type ResponseSlot } from './responses.ts';
import { Throttle } from './throttle.ts';

/** The size limit of requests other than Produce, which are decoded into objects. */
const OTHER_REQUEST_SIZE_MAX = 1024 * 1024;
const OPEN_REQUESTS_MAX = 256;
/** No Produce request starts while this many bytes of responses are unsent. */
const UNSENT_SIZE_MAX = 64 * 1024;
/** Estimates for one array element of a request: its size as sent, and the size of the objects that serve it. */
const ELEMENT_SIZE = 8;
const DECODED_ELEMENT_SIZE = 256;
/** A commit must know whether the client has closed the connection, and the FIN may be behind further requests. */
const READ_DURING_COMMIT_SIZE_MAX = 64 * 1024;
/** Kafka's default for `connections.max.idle.ms`. Clients close their idle connections earlier. */
const IDLE_MS = 600_000;
/** The time that a client has to close its side after the last response. */
const LINGER_MS = 5_000;

/** The transport of a session. See SessionHost for the contract of each method. */
export interface KafkaHost extends Omit<SessionHost, 'outputReady'> {
  outputReady(): void;
}

/**
 * Returns the memory to charge for a request. A small one is free, like the socket's buffer. Otherwise the waiting
 * Fetch requests of consumers would keep the budget from ever being empty, which a request above its size needs.
 */
function chargeOf(size: number, isProduce: boolean): number {
  if (size <= SMALL_SIZE) return 0;
  if (isProduce) return size;
  return size + DECODED_ELEMENT_SIZE * Math.min(ELEMENTS_MAX, Math.ceil(size / ELEMENT_SIZE));
}

let sessionCount = 0;

export class KafkaSession implements MemoryUser {
  readonly name = `connection ${++sessionCount}`;
  readonly #front: KafkaFront;
  readonly #host: KafkaHost;
  readonly #caller: KafkaCaller;
  readonly #frames = new RequestFrames();
  readonly #responses = new ResponseQueue();
  readonly #requestMemory: MemoryShare;
  readonly #throttle: Throttle;
  /** The progress of the request that is being received, as of the last tick. */
  readonly #input = { isWaitingForPeer: false, bytesMoved: 0 };
  readonly #sinceMs: number;
  #activeMs: number;
  #receivedMs = 0;
  #receivedBytes = 0;
  /** The charges of the request that is being received, and of the responses that are not written yet. */
  #frameBytes = 0;
  #responseBytes = 0;
  /** The charge of the received bytes whose request has not started. */
  #unreadBytes = 0;
  /** Whether the latest request lets no other one start yet. */
  #isBusy = false;
  #latestApiKey = -1;
  /** Whether the next request is already charged to the client's quota. */
  #isAdmitted = false;
  #isWaitingForMemory = false;
  #isAdvancing = false;
  #isPaused = false;
  #isFinished = false;

  constructor(front: KafkaFront, host: KafkaHost, entry: KafkaEntry) {
    const { requests, appends, responses } = front.gates;
    this.#front = front;
    this.#host = host;
    this.#requestMemory = new MemoryShare(requests, this, this.#input);
    this.#caller = new KafkaCaller(front, entry, {
      alarms: new Alarms(() => host.outputReady()),
      appendMemory: new MemoryShare(appends, this, NEVER_STALLS),
      responseMemory: new MemoryShare(responses, this, this.#responses),
    });
    this.#throttle = new Throttle(this.#caller, () => this.#advance());
    this.#requestMemory.watch();
    this.#caller.responseMemory.watch();
    this.#sinceMs = front.nowMs;
    this.#activeMs = this.#sinceMs;
    front.connectionCount++;
  }

  get identity(): Identity {
    return this.#caller.identity;
  }

  get summary(): ClientSummary {
    return this.#caller.summary;
  }

  get isClosed(): boolean {
    return this.#caller.isClosed;
  }

  get outputBytes(): number {
    return this.#responses.unsentBytes;
  }

  get dueMs(): number {
    const { alarms, appendMemory, responseMemory } = this.#caller;
    // The gates need frequent ticks to find the connections that have stalled.
    const isWaiting = this.#isWaitingForMemory || appendMemory.isRefused || responseMemory.isRefused;
    return isWaiting || this.#throttle.isWaiting ? 0 : Math.min(alarms.dueMs, this.#closeAtMs);
  }

  get #closeAtMs(): number {
    if (this.#isFinished) return this.#activeMs + LINGER_MS;
    return this.#caller.needsToken ? this.#sinceMs + AUTH_DEADLINE_MS : this.#activeMs + IDLE_MS;
  }

  get #readsDuringCommit(): boolean {
    const isCommitting = this.#isBusy && this.#latestApiKey === OFFSET_COMMIT.key;
    return isCommitting && this.#frames.unreadSize < READ_DURING_COMMIT_SIZE_MAX;
  }

  receive(chunk: Buffer, nowMs: number): void {
    if (this.#caller.isEnding) return;
    this.#activeMs = nowMs;
    this.#receivedMs = nowMs;
    this.#receivedBytes += chunk.length;
    this.#frames.push(chunk);
    this.#advance();
  }

  /**
   * The requests that have arrived are still served, because a producer with `acks=0` does not wait for them. The
   * batches of an idempotent producer are dropped, because their retry may already have been refused as not stored.
   * Commits are dropped too (groups/stamped-commits.ts).
   */
  peerEnded(): void {
    this.#caller.hasPeerEnded = true;
    if (this.#caller.lanes.hasUndeliveredSequences) this.#close();
    this.#caller.hurry();
    this.#advance();
  }

  peerClosed(): void {
    if (this.isClosed) return;
    this.#front.connectionCount--;
    this.#throttle.cancel();
    this.#chargeUnread(0);
    this.#caller.close();
    this.#requestMemory.close();
    this.#requestMemory.release(this.#frameBytes);
    this.#caller.responseMemory.release(this.#responseBytes);
  }

  /** SHUTTING_DOWN lets the open requests finish. Any other code closes the connection at once. */
  goAway(code: ErrorCode, message: string): void {
    if (code !== ErrorCode.SHUTTING_DOWN) {
      this.evict(message);
      return;
    }
    this.#caller.end();
    this.#advance();
  }

  evict(reason: string): void {
    this.#front.notices.refused(reason, this.#caller);
    this.#close();
  }

  tick(nowMs: number, hostReads = true): void {
    this.#caller.alarms.tick(nowMs);
    this.#input.isWaitingForPeer = hostReads && this.#frameBytes > 0;
    this.#input.bytesMoved = this.#receivedBytes - (this.#receivedBytes % PROGRESS_SIZE);
    if (!hostReads) this.#activeMs = nowMs;
    if (nowMs >= this.#closeAtMs) this.#close();
  }

  turnEnd(): void {
    this.#advance();
  }

  takeOutput(sizeMax: number): Buffer[] {
    return this.#responses.take(sizeMax);
  }

  written(size: number): void {
    if (this.isClosed) return;
    this.#activeMs = this.#front.nowMs;
    this.#responses.written(size);
    this.#responseBytes -= size;
    this.#caller.responseMemory.release(size);
    this.#advance();
  }

  /** Starts every request that may start, and finishes the connection when nothing is left to do. */
  #advance(): void {
    if (this.#isAdvancing || this.isClosed || this.#isFinished) return;
    this.#isAdvancing = true;
    let state: 'started' | 'needs-input' | 'blocked' = 'started';
    while (state === 'started' && !this.#caller.isEnding) state = this.#startNext();
    this.#isAdvancing = false;
    if (!this.isClosed) this.#chargeUnread(this.#frames.unreadSize);
    if (state === 'needs-input' && this.#caller.hasPeerEnded) this.#caller.end();
    this.#setPaused(state === 'blocked' && !this.#caller.isEnding && !this.#readsDuringCommit);
    if (!this.#caller.isEnding || this.#responses.openCount > 0) return;
    this.#isFinished = true;
    this.#activeMs = this.#front.nowMs;
    this.#host.finish();
  }

  #chargeUnread(size: number): void {
    if (size !== this.#unreadBytes) this.#front.unread.add(size - this.#unreadBytes);
    this.#unreadBytes = size;
  }

  #startNext(): 'started' | 'needs-input' | 'blocked' {
    const frames = this.#frames;
    if (!frames.isReceiving) {
      const next = frames.peek();
      if (next === null) return 'needs-input';
      const isProduce = next.apiKey === PRODUCE.key;
      const refusal = this.#caller.entry.refusal ?? this.#sizeRefusal(next.size, isProduce);
      if (refusal !== null) this.#fail(refusal);
      if (refusal !== null || !this.#mayStart(isProduce)) return 'blocked';
      if (isProduce && !this.#admit(next.size)) return 'blocked';
      if (!this.#takeMemory(chargeOf(next.size, isProduce))) return 'blocked';
      this.#isAdmitted = false;
      this.#latestApiKey = next.apiKey;
      frames.open(next.size);
    }
    const frame = frames.take();
    if (frame === null) return 'needs-input';
    this.#input.isWaitingForPeer = false;
    this.#start(frame);
    return 'started';
  }

  #sizeRefusal(size: number, isProduce: boolean): string | null {
    if (this.#caller.needsToken && size > FRAME_SIZE_BEFORE_READY_MAX)
      return 'a client must authenticate first';
    const sizeMax = isProduce ? this.#front.requestSizeMax : OTHER_REQUEST_SIZE_MAX;
    if (size <= sizeMax) return null;
    return `${isProduce ? 'a Produce request' : 'a request'} must have at most ${sizeMax} bytes`;
  }

  #mayStart(isProduce: boolean): boolean {
    if (this.#isBusy || this.#isWaitingForMemory) return false;
    // Memory that was granted after a wait is used at once, because the gate cannot see a stall before that.
    if (this.#requestMemory.reservedBytes > 0) return true;
    const { openCount } = this.#responses;
    if (isProduce) return openCount < OPEN_REQUESTS_MAX && this.#responseBytes < UNSENT_SIZE_MAX;
    // Waiting for the previous response to be written limits a connection to one such request per turn.
    return openCount === 0 && this.#responseBytes === 0;
  }

  #admit(size: number): boolean {
    const wasWaiting = this.#throttle.isWaiting;
    this.#isAdmitted ||= this.#throttle.admit(size);
    // An idle node has to compute its next tick again.
    if (!this.#isAdmitted && !wasWaiting) this.#host.outputReady();
    return this.#isAdmitted;
  }

  #takeMemory(size: number): boolean {
    if (this.#requestMemory.take(size)) {
      this.#frameBytes = size;
      return true;
    }
    this.#isWaitingForMemory = true;
    this.#host.outputReady();
    void this.#requestMemory.waitForRoom().then(() => {
      this.#isWaitingForMemory = false;
      this.#advance();
    });
    return false;
  }

  #start(frame: Buffer): void {
    const slot = this.#responses.open();
    const size = this.#frameBytes;
    this.#frameBytes = 0;
    let isHolding = true;
    const allowNext = (): void => {
      if (!isHolding) return;
      isHolding = false;
      this.#isBusy = false;
      this.#requestMemory.release(size);
      this.#advance();
    };
    const complete = (chunks: readonly Buffer[]): void => {
      this.#respond(slot, chunks);
      allowNext();
      this.#advance();
    };
    const fail = (error: unknown): void => {
      if (error instanceof MalformedError) this.#fail(`a request is malformed: ${error.message}`);
      else if (error instanceof FatalRequestError) this.#fail(error.message);
      else throw error;
      complete([]);
    };
    this.#isBusy = true;
    this.#caller.receivedMs = this.#receivedMs;
    serveRequest(this.#caller, frame, allowNext).then(complete, fail);
  }

  #respond(slot: ResponseSlot, chunks: readonly Buffer[]): void {
    if (this.isClosed) {
      this.#caller.responseMemory.cancel();
      return;
    }
    const size = chunks.reduce((sum, chunk) => sum + chunk.length, 0);
    this.#responseBytes += size;
    this.#caller.responseMemory.commit(size);
    this.#responses.complete(slot, chunks);
    this.#host.outputReady();
  }

  /** Ends the connection after the responses to the earlier requests. */
  #fail(reason: string): void {
    this.#front.notices.refused(reason, this.#caller);
    this.#caller.end();
  }

  #close(): void {
    this.peerClosed();
    this.#host.destroy();
  }

  #setPaused(isPaused: boolean): void {
    if (isPaused === this.#isPaused) return;
    this.#isPaused = isPaused;
    if (isPaused) this.#host.pauseReading();
    else this.#host.resumeReading();
  }
}

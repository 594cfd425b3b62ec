// One FETCH, from where its start is found (starting-read.ts) to its answer. It may wait for records, for the client to
// take queued output, or for the disk, and is judged again after each wait.
//
// Invariant: it is answered exactly once, unless the connection is gone.
import { indexToServe, readCachedData, readStoredData, reportedTermBefore } from '../../replica/read.ts';
import type { DataRun } from '../../replica/read.ts';
import type { LogReplica } from '../../replica/replica.ts';
import type { Writer } from '../../wire/bytes.ts';
import { FEATURE } from '../../wire/features.ts';
import { ErrorCode } from '../../wire/errors.ts';
import { NONE, TIMEOUT_MS_MAX } from '../../wire/limits.ts';
import { fetchRequest } from '../../wire/messages.ts';
import type { FetchRequest } from '../../wire/messages.ts';
import { FETCH_LINEARIZABLE, From, Op } from '../../wire/ops.ts';
import type { Client } from '../client.ts';
import { StartingRead } from './starting-read.ts';

/** Batch bytes in one FETCH answer, whatever its max_bytes, because a connection keeps them in memory. */
export const FETCH_BYTES_MAX = 4 * 1024 * 1024;

/**
 * A linearizable FETCH waits at least this long for a leader and its confirmation, even if its max_wait_ms is shorter.
 * Elections are over by then.
 */
export const CONFIRM_MS = 3_000;

/** Frame header and head fields of an answer that carries data, with room to spare. */
export const READ_OVERHEAD_SIZE = 128;

/** A read from `next` keeps the first start that it finds, so it cannot leave the confirmation until it is served. */
function mustConfirmStart({ flags, from, current, maxWaitMs }: FetchRequest, { group }: LogReplica): boolean {
  if ((flags & FETCH_LINEARIZABLE) !== 0) return true;
  return current === true && maxWaitMs === 0 && from === From.NEXT && !group.core.isSoleVoter;
}

export class Fetch extends StartingRead {
  protected readonly op: Op = Op.FETCH;
  readonly #deadlineMs: number;
  readonly #request: FetchRequest;
  #confirmByMs: number;
  readonly #bytesMin: number;
  readonly #bytesMax: number;
  #waitCounted = false;

  /** `nowMs`: monotonic, when it came. */
  constructor(client: Client, replica: LogReplica, id: number, request: FetchRequest, nowMs: number) {
    super(client, replica, id, request, mustConfirmStart(request, replica));
    this.#request = request;
    this.#deadlineMs = nowMs + Math.min(request.maxWaitMs, TIMEOUT_MS_MAX);
    this.#confirmByMs = Math.max(this.#deadlineMs, nowMs + CONFIRM_MS);
    this.#bytesMax = Math.min(request.maxBytes, FETCH_BYTES_MAX, client.session.peerMaxFrame - READ_OVERHEAD_SIZE);
    this.#bytesMin = Math.max(1, Math.min(request.minBytes, this.#bytesMax));
    this.final = request.maxWaitMs === 0;
  }

  /**
   * max_wait_ms limits the wait for records, not the confirmation: with a max_wait_ms of 0 that would always be too
   * late.
   */
  get deadlineMs(): number {
    return this.awaitsLeader ? this.#confirmByMs : this.#deadlineMs;
  }

  protected serve(): void {
    const { client, offset, replica } = this;
    if (offset === replica.committedEnd) return this.#serveEnd();
    if (!client.mayRead) return this.postpone();
    const index = indexToServe(replica, offset);
    const bytesMax = Math.max(client.readSize(this.#bytesMax), Math.min(this.#bytesMin, this.#bytesMax));
    const run = readCachedData(replica.log, index, bytesMax, replica.commitIndex);
    if (run !== null) return this.#take(run);
    client.readStored(
      this,
      () => readStoredData(replica.log, index, bytesMax, replica.commitIndex),
      (stored) => this.#take(stored),
    );
  }

  #confirmEnd(): void {
    this.#confirmByMs = this.replica.context.clock.monotonicMs() + CONFIRM_MS;
    this.askLeader();
  }

  #serveEnd(): void {
    if (this.mustConfirmEnd && !this.isOver) return this.#confirmEnd();
    if (this.isOver || this.client.session.draining) return this.#answer(null);
    if (!this.final) return this.wait(this.#bytesMin);
    if (this.replica.group.isInTouch) return this.#answer(null);
    // An empty answer would say that there is nothing new.
    this.#confirmByMs = this.#deadlineMs + CONFIRM_MS;
    this.askLeader();
  }

  protected writeRequest(w: Writer): void {
    const isPinned = this.#request.from === From.NEXT && this.offset !== NONE;
    const start = isPinned ? { from: From.OFFSET, value: this.offset } : {};
    const leftMs = Math.ceil(this.#deadlineMs - this.replica.context.clock.monotonicMs());
    fetchRequest.write(w, { ...this.#request, ...start, maxWaitMs: this.final ? 0 : Math.max(0, leftMs) });
  }

  /** No record will follow the last one, and the client wants to know. */
  protected get isOver(): boolean {
    return false;
  }

  #take(run: DataRun): void {
    run.checkStart(this.offset);
    const atEnd = run.bytes === 0 || run.nextOffset >= this.replica.committedEnd;
    if (atEnd && this.mustConfirmEnd && !this.isOver) return this.#confirmEnd();
    const mayGrow = !this.isOver && !this.client.session.draining && !this.replica.group.isCutOff;
    if (atEnd && run.bytes < this.#bytesMin && !this.final && mayGrow) {
      return this.wait(this.#bytesMin - run.bytes);
    }
    if (!this.client.admitData(run.bytes)) return this.postpone(true);
    this.#answer(run);
  }

  protected override wait(bytes: number): void {
    const { session, waitsMax } = this.client;
    if (session.draining && !this.final) {
      this.final = true;
      return this.advance();
    }
    // A read that does not wait for records stays in flight, so the limit on waiting FETCHes cannot refuse it.
    if (this.#request.current === true && this.#request.maxWaitMs === 0) return super.wait(bytes);
    if (!this.#waitCounted && !session.toWaiting(this.id, 'fetch')) {
      return this.fail(ErrorCode.TOO_MANY_INFLIGHT, { limit: waitsMax });
    }
    this.#waitCounted = true;
    super.wait(bytes);
  }

  #answer(run: DataRun | null): void {
    const { client, offset, replica } = this;
    if (run !== null && !this.checkSources()) return;
    this.drop();
    replica.countRead(run === null ? 0 : run.bytes);
    client.session.replyWithData(this.id, this.op, (w) => this.writeHead(w, offset), run === null ? [] : run.buffers, false);
  }

  protected writeHead(w: Writer, offset: number): void {
    const { logStart, committedEnd } = this.replica;
    writeReadHead(w, offset, logStart, committedEnd, this.uid, termFor(this.client, reportedTermBefore(this.replica, offset)));
  }
}

// Heads of answers that are followed by data, field by field as in docs/protocol.md. Other answers use
// wire/messages.ts.
const TLV_LOG_UID = 0x0002;
const TLV_PREV_TERM = 0x0003;
const UID_SIZE = 16;
const TERM_SIZE = 8;

/** The TLV `prev_term` of a response belongs to a feature bit. */
export function termFor({ session }: Client, term: number | undefined): number | undefined {
  return term === undefined || session.lacksFeature?.(FEATURE.prevTerm) ? undefined : term;
}

/** FETCH and SUBSCRIBE. */
export function writeReadHead(
  w: Writer,
  startOffset: number,
  logStart: number,
  committedEnd: number,
  uid: Buffer | null,
  prevTerm: number | undefined,
): void {
  w.u64(startOffset);
  w.u64(logStart);
  w.u64(committedEnd);
  if (prevTerm === undefined) return writeUidExt(w, uid);
  w.u16((uid === null ? 0 : 4 + UID_SIZE) + 4 + TERM_SIZE);
  if (uid !== null) writeUidTlv(w, uid);
  w.u16(TLV_PREV_TERM);
  w.u16(TERM_SIZE);
  w.u64(prevTerm);
}

/** DELIVER. */
export function writeDeliverHead(w: Writer, committedEnd: number): void {
  w.u64(committedEnd);
  w.u16(0);
}

/** An ext that holds the log_uid, or an empty one: the uid is sent when the request did not carry it. */
export function writeUidExt(w: Writer, uid: Buffer | null): void {
  if (uid === null) {
    w.u16(0);
    return;
  }
  w.u16(4 + UID_SIZE);
  writeUidTlv(w, uid);
}

function writeUidTlv(w: Writer, uid: Buffer): void {
  w.u16(TLV_LOG_UID);
  w.u16(UID_SIZE);
  w.id16(uid);
}

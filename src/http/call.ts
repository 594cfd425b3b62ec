// One request under /v1/ from an identified client, with everything that its handler needs to respond.
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { ForwardControl } from '../features/forwards/control.ts';
import type { MemoryBudget } from '../node/memory-budget.ts';
import type { Logger } from '../text/logger.ts';
import { isTls } from '../tls/node-tls.ts';
import { tryOr } from '../wire/errors.ts';
import { isNameText } from '../wire/layout.ts';
import { BATCH_HEADER_SIZE, NAME_SIZE_MAX } from '../wire/limits.ts';
import { From } from '../wire/ops.ts';
import type { Logs, LogService, ReadResult, ReadStart } from '../wire/session/logs.ts';
import type { Admission, Identity } from '../wire/session/ports.ts';
import { answer, beginAnswer, JSON_TYPE } from './answer.ts';
import { readBody, TOO_MUCH_AT_ONCE } from './body.ts';
import type { Receiver } from './body.ts';
import { type Budget, SMALL_SIZE } from '../memory-gate/budget.ts';
import type { NodeConnections } from './connections/list.ts';
import { WORK_MS_MAX } from './deadlines.ts';
import type { Encoded, Encoder, Encodings } from './encodings.ts';
import type { SpoolWatch } from './forwards/spool-watch.ts';
import { HttpError, notNow, quoted, unauthorized } from './http-error.ts';
import type { Headers } from './http-error.ts';
import type { MemoryGate } from '../memory-gate/gate.ts';
import type { Ticket } from '../memory-gate/ticket.ts';
import { ResponseTicket } from './readers/response-ticket.ts';
import type { SqsFront } from './sqs/port.ts';
import { sizeOfParts, writeParts } from './write-parts.ts';

export interface ApiPorts {
  readonly service: LogService;
  readonly forwards?: ForwardControl;
  loadSqs?(): Promise<SqsFront>;
  readonly logger: Logger;
  /** Whether the client is an administrator of all logs. */
  isAdmin(request: IncomingMessage): boolean;
  /** Collects the open connections of this node. */
  connections(): Promise<NodeConnections>;
  /** Authenticates the client. */
  identify(request: IncomingMessage): Admission;
  /**
   * Calls `end` if the client loses its token, certificate or a permission before the response is complete.
   */
  whenWithdrawn?(request: IncomingMessage, response: ServerResponse, end: () => void): void;
  /** Removes the details that this port's clients must not see from an error. */
  redact?(error: HttpError): HttpError;
  /** Unix milliseconds. */
  nowMs(): number;
  /** Returns a number in [0, 1). */
  random(): number;
  /** Extends a connection's deadline by `ms` for its pending response. */
  allow(socket: Socket, ms: number): void;
  /** Largest record batch, in bytes. */
  readonly maxBatch: number;
  readonly memoryBudget?: MemoryBudget;
}

/** State shared by all requests. */
export interface Shared {
  readonly ports: ApiPorts;
  readonly spool: SpoolWatch;
  /** The budget for request bodies and the batches built from them. */
  readonly incoming: Budget;
  /** Divides the budget for responses that their clients have not read yet. */
  readonly gate: MemoryGate;
  readonly encodings: Encodings;
  /** The number of requests that are waiting for records, and its limit. */
  waiting: number;
  readonly waitingMax: number;
}

/** The handlers of one path, by HTTP method. */
export type Methods = Readonly<Record<string, (call: Call) => Promise<void> | void>>;

/** Bytes allowed for the parts of a record other than its value. */
const RECORD_OVERHEAD_SIZE = 64;
/** The minimum rate at which a client must read a large response: 8 KB per second. */
const ANSWER_BYTES_PER_MS = 8;
const TOO_MUCH_TO_SEND = 'the server is sending too much at once: try again';
const NO_QUERY = new URLSearchParams();

export class Call implements Receiver {
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
  readonly ports: ApiPorts;
  readonly identity: Identity;
  readonly logs: Logs;
  readonly query: URLSearchParams;
  /** The validated path parameters, keyed by their names in the route template. */
  readonly names: Record<string, string> = {};
  /** The text matched by the template's trailing `{path}`, not decoded. It begins with a slash. */
  rest = '';
  /** The signature of the request's link, or null on the main port. */
  linkSignature: string | null = null;
  readonly #shared: Shared;
  #held = 0;
  #isWaiting = false;
  #encoded: Encoded | null = null;
  #ticket: Ticket | null = null;

  constructor(
    shared: Shared,
    request: IncomingMessage,
    response: ServerResponse,
    identity: Identity,
    query: string,
  ) {
    this.#shared = shared;
    this.request = request;
    this.response = response;
    this.ports = shared.ports;
    this.identity = identity;
    this.logs = shared.ports.service.open(identity);
    this.query = query === '' ? NO_QUERY : new URLSearchParams(query);
  }

  /** The log name in the path, or '' if the path has none. */
  get log(): string {
    return this.names.log ?? '';
  }

  /** Names what the request reads. The readers of one source share a part of the outgoing budget. */
  get source(): string {
    const { linkSignature, log, rest, query } = this;
    return linkSignature ?? `${log}${rest} ${query.get('key') ?? query.get('keyBase64') ?? ''}`;
  }

  get ticket(): Ticket {
    this.#ticket ??= new ResponseTicket(this.#shared.gate, this);
    return this.#ticket;
  }

  get spool(): SpoolWatch {
    return this.#shared.spool;
  }

  get position(): string {
    return this.names.position ?? '';
  }

  /** Resolves with the request's body. Throws or rejects with HttpError. */
  body(sizeMax = this.#valueSizeMax): Promise<Buffer> {
    return readBody(this, sizeMax);
  }

  /** Like `body`, but does not decode the Content-Encoding. */
  bodyAsSent(): Promise<Buffer> {
    return readBody(this, this.#valueSizeMax, false);
  }

  get #valueSizeMax(): number {
    return this.ports.maxBatch - BATCH_HEADER_SIZE - RECORD_OVERHEAD_SIZE;
  }

  hold(size: number): boolean {
    if (!this.#shared.incoming.take(size, this.#held)) return false;
    this.#held += size;
    return true;
  }

  /** Charges a batch to the incoming budget until the request ends. Throws HttpError 503. */
  keep(batch: Buffer): Buffer {
    if (!this.hold(batch.length)) throw notNow(TOO_MUCH_AT_ONCE);
    return batch;
  }

  /**
   * Declares that the request will wait up to `ms` for records. Throws HttpError 503 if too many requests are
   * waiting.
   */
  willWait(ms: number): void {
    const shared = this.#shared;
    this.ports.allow(this.request.socket, ms);
    if (this.#isWaiting) return;
    if (shared.waiting >= shared.waitingMax) {
      this.response.setHeader('Connection', 'close');
      const advice = 'try again, or give the server more heap';
      throw notNow(`${shared.waitingMax} readers are already waiting, which is the limit: ${advice}`);
    }
    shared.waiting++;
    this.#isWaiting = true;
    this.response.on('close', () => this.logs.end());
    // Wake the waiting read, which is then authorized again.
    this.ports.whenWithdrawn?.(this.request, this.response, () => this.goAway());
  }

  /** Ends the request's waits for records and for room. */
  goAway(): void {
    this.logs.goAway();
    this.#ticket?.interrupt();
  }

  /**
   * Authenticates the client again: its token or certificate may be revoked during a wait. Throws HttpError
   * 401.
   */
  identifyAgain(): void {
    const { refusal } = this.ports.identify(this.request);
    if (refusal !== undefined) throw unauthorized(refusal.message, refusal.code);
  }

  /** Encodes the records of a read. Resolves with null if the reader must wait at the gate and read again. */
  encodeIfRoom<Used extends Encoder>(read: ReadResult, encoder: Used): Promise<Encoded<Used> | null> {
    const acquiring = this.#shared.encodings.acquire(read, encoder, this.ticket);
    // A reader that shares another's encoding has not used its reservation.
    this.ticket.commit(0);
    return acquiring;
  }

  /**
   * Reads and encodes the records of the request's only response, and releases them when the request ends. Rejects
   * with HttpError 503 if the gate has no room in time.
   */
  async encode(
    read: (start: ReadStart, waitMs: number) => Promise<ReadResult>,
    { start, waitMs }: { start: ReadStart; waitMs: number },
    encoder: Encoder,
  ): Promise<Omit<Encoded, 'release'>> {
    let from = start;
    // The callback keeps the batches out of this function, which would hold them while it waits.
    const encode = (found: ReadResult): Promise<Encoded | null> => {
      if (this.#isWaiting) this.identifyAgain();
      if (from.from === From.NEXT)
        from = { from: From.OFFSET, value: found.startOffset, prevTerm: found.prevTerm || undefined };
      return this.encodeIfRoom(found, encoder);
    };
    this.#encoded = await read(from, waitMs).then(encode);
    while (this.#encoded === null) {
      await this.waitForRoom();
      this.#encoded = await read(from, 0).then(encode);
    }
    return this.#encoded;
  }

  /** Waits at the gate after a refused reservation. Rejects with HttpError 503 if that takes too long. */
  async waitForRoom(): Promise<void> {
    this.willWait(WORK_MS_MAX);
    if (this.logs.draining || !(await this.ticket.wait())) {
      this.identifyAgain();
      throw notNow(TOO_MUCH_TO_SEND);
    }
  }

  /** Call this before building a response of about `size` bytes. Throws HttpError 503. */
  requireRoomToSend(size: number): void {
    if (!this.hasRoomToSend(size)) throw notNow(TOO_MUCH_TO_SEND);
  }

  /** Whether the outgoing budget has room for a response of this size. */
  hasRoomToSend(size: number): boolean {
    const { gate } = this.#shared;
    const hasRoom = size <= SMALL_SIZE || gate.budget.hasRoom(size);
    gate.hasRefused ||= !hasRoom;
    return hasRoom;
  }

  /** Writes bytes that are already charged to the budget, and gives the client time to read them. */
  write(parts: readonly Buffer[], isLast = false): Promise<void> {
    const size = sizeOfParts(parts);
    if (!isLast || size > SMALL_SIZE) this.ticket.watch();
    this.ports.allow(this.request.socket, size / ANSWER_BYTES_PER_MS);
    return writeParts(this.response, parts, isLast);
  }

  /** Writes part of a response, and charges it to the outgoing budget until the connection has accepted it. */
  async writeRecords(bytes: Buffer): Promise<void> {
    const { ticket } = this;
    ticket.commit(bytes.length);
    await this.write([bytes]).finally(() => ticket.release(bytes.length));
  }

  /** Sends a 200 response whose records come from `encode`. */
  answerEncoded(headers: Headers, parts: readonly Buffer[]): void {
    const { response } = this;
    if (response.destroyed || response.headersSent) return;
    headers['Content-Length'] = String(sizeOfParts(parts));
    beginAnswer(response, 200, headers);
    // The response takes over the encoding, so that a slow reader does not count as a request in progress.
    response.once('close', this.#encoded!.release);
    this.#encoded = null;
    void this.write(parts, true);
  }

  /** Sends a 200 response with records, and charges it to the outgoing budget until it has been sent. */
  answerRecords(headers: Headers, body: Buffer): void {
    if (this.response.destroyed) return;
    const { ticket } = this;
    // TLS keeps an encrypted copy.
    const size = body.length * (isTls(this.request.socket) ? 2 : 1);
    ticket.commit(size);
    if (size > SMALL_SIZE) ticket.watch();
    this.response.once('close', () => ticket.release(size));
    this.ports.allow(this.request.socket, body.length / ANSWER_BYTES_PER_MS);
    answer(this.response, 200, headers, body);
  }

  /** Like `answerRecords`, for a JSON body that may be large. */
  answerLargeJson(body: object): void {
    this.answerRecords({ 'Content-Type': JSON_TYPE }, Buffer.from(`${JSON.stringify(body)}\n`));
  }

  /** Releases the request's resources. Call it once, when the handler is done. */
  end(): void {
    this.logs.end();
    this.#encoded?.release();
    this.#encoded = null;
    this.#ticket?.cancel();
    this.#shared.incoming.release(this.#held);
    if (this.#isWaiting) this.#shared.waiting--;
  }
}

/** Validates a log or position name from a path or query. Throws HttpError 400. */
export function checkName(what: string, name: string): string {
  if (isNameText(name)) return name;
  const rule = `1 to ${NAME_SIZE_MAX} of the characters A-Z a-z 0-9 . _ -, not beginning with a dot`;
  const advice = name.includes('/') ? '; write a dot in the place of each slash' : '';
  throw new HttpError(400, `${quoted(name)} is not a name for a ${what}: expected ${rule}${advice}`);
}

export function nameInPath(what: string, segment: string): string {
  if (!segment.includes('%')) return checkName(what, segment);
  // `checkName` rejects a segment that cannot be decoded, because it contains a percent sign.
  const name = tryOr(() => decodeURIComponent(segment), segment);
  return checkName(what, name);
}

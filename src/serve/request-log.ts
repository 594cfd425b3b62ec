// Logs who asks for what, at level debug: each request, each error, each end of a connection. The level may change while
// clients are connected, so every session comes through here; at other levels a request costs one comparison.
import type { LogFields, Logger } from '../text/logger.ts';
import type { Reader } from '../wire/bytes.ts';
import { errorName } from '../wire/errors.ts';
import type { ErrorCode, ErrorOptions } from '../wire/errors.ts';
import { NAME_SIZE_MAX } from '../wire/limits.ts';
import { Op, opName } from '../wire/ops.ts';
import { ProduceView } from '../wire/produce-view.ts';
import type { Identity, Service, Session as SessionPort, SessionConfig, SessionHost } from '../wire/session/ports.ts';
import { Session } from '../wire/session/session.ts';
import { traceOfBatch } from '../wire/trace.ts';

/** Numbers the connections, and makes their sessions. */
export class RequestLog {
  readonly #logger: Logger;
  #connections = 0;

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  /** `peer`: who connected, as the socket says. */
  session(config: SessionConfig, service: Service, host: SessionHost, identity: Identity, sinceMs: number, peer: string): Session {
    const connection = ++this.#connections;
    const logger = this.#logger;
    const say: Say = (event, fields) => {
      // The session's identity, because a token changes it.
      if (logger.level === 'debug') logger.log('debug', event, { connection, peer, identity: session.identity.name, ...fields });
    };
    const session = new LoggedSession(config, new LoggedService(service, logger, say), host, identity, sinceMs, say);
    say('connected', {});
    return session;
  }
}

type Say = (event: string, fields: LogFields) => void;

class LoggedSession extends Session {
  readonly #say: Say;

  constructor(config: SessionConfig, service: Service, host: SessionHost, identity: Identity, sinceMs: number, say: Say) {
    super(config, service, host, identity, sinceMs);
    this.#say = say;
  }

  override error(id: number, op: Op, code: ErrorCode, options: ErrorOptions = {}): void {
    this.#say('error answered', { id, op: opName(op), code: errorName(code), message: options.message ?? options.field ?? '' });
    super.error(id, op, code, options);
  }

  protected override fail(code: ErrorCode, options: ErrorOptions = {}): void {
    this.#say('connection refused', { code: errorName(code), message: options.message ?? options.field ?? '' });
    super.fail(code, options);
  }
}

class LoggedService implements Service {
  readonly #service: Service;
  readonly #logger: Logger;
  readonly #say: Say;

  constructor(service: Service, logger: Logger, say: Say) {
    this.#logger = logger;
    this.#service = service;
    this.#say = say;
  }

  produce(session: SessionPort, id: number, buffer: Buffer, start: number, end: number): void {
    if (this.#logger.level === 'debug') this.#request(Op.PRODUCE, id, buffer.subarray(start, end));
    this.#service.produce(session, id, buffer, start, end);
  }

  request(session: SessionPort, op: Op, id: number, payload: Reader): void {
    if (this.#logger.level === 'debug') this.#request(op, id, payload.buffer.subarray(payload.position, payload.end));
    this.#service.request(session, op, id, payload);
  }

  credit(session: SessionPort, id: number, addBytes: number): void {
    this.#service.credit(session, id, addBytes);
  }

  cancel(session: SessionPort, id: number, code: ErrorCode, field: string | null): void {
    this.#service.cancel(session, id, code, field);
  }

  drained(session: SessionPort): void {
    this.#service.drained(session);
  }

  goingAway(session: SessionPort): void {
    this.#service.goingAway(session);
  }

  closed(session: SessionPort): void {
    this.#say('disconnected', {});
    this.#service.closed(session);
  }

  /** Logs a request with the name at its beginning. Only DESCRIBE_CLUSTER has none. */
  #request(op: Op, id: number, payload: Buffer): void {
    const size = payload.length < 2 || op === Op.DESCRIBE_CLUSTER ? 0 : Math.min(payload.readUInt16BE(0), NAME_SIZE_MAX);
    const view = new ProduceView();
    const traceparent = op === Op.PRODUCE && view.parse(payload, 0, payload.length) === 0 ? traceOfBatch(payload, view.batchStart, view.batchEnd) : undefined;
    this.#say('request', { id, op: opName(op), about: payload.toString('latin1', 2, 2 + size), bytes: payload.length, traceparent });
  }
}

// Checks signed links, and tracks their responses so that expiry and revocation end them.
//
// Invariants: a link is checked before any log is looked up, so a refusal is the same whether or not the log or
// key exists. No link appears in the server's log. Links have their own budget, so they cannot use up the API's.
import type { IncomingMessage, ServerResponse } from 'node:http';
import { ProtocolError } from '../../wire/errors.ts';
import type { Identity } from '../../wire/session/ports.ts';
import { parseLink, type SignedLink } from '../../wire/streams/signed-link.ts';
import { Budget } from '../../memory-gate/budget.ts';
import { type ApiPorts, Call, type Shared } from '../call.ts';
import { Encodings } from '../encodings.ts';
import { SpoolWatch } from '../forwards/spool-watch.ts';
import { HttpError, httpErrorOf, notNow } from '../http-error.ts';
import { MemoryGate } from '../../memory-gate/gate.ts';
import { refuseAndClose, UNAVAILABLE } from './port.ts';
import { readLink } from './read.ts';

const OUTGOING_SIZE_MAX = 64 * 1024 * 1024;
/** Links get at most this share of the node's buffers. */
const BUFFER_SHARE = 0.5;
/** How long a response may take to end after its link has expired, before its connection is closed. */
const END_MS = 2_000;
/** The secret file, and not the policy, decides which logs a link may read. */
const LINK_IDENTITY: Identity = { name: '$link', mechanism: 'local', admin: false, isServer: true };

const REFUSALS = {
  invalid: { code: 'LINK_INVALID', message: 'this link is not valid: ask the application for a new one' },
  expired: { code: 'LINK_EXPIRED', message: 'this link has expired: ask the application for a new one' },
} as const;
type Refusal = keyof typeof REFUSALS;

interface Secrets {
  accepts(link: SignedLink): boolean;
}

interface LinkPorts extends Omit<ApiPorts, 'isAdmin' | 'identify' | 'whenWithdrawn'> {
  /** Returns a different object after the secret file has changed. */
  secrets(): Secrets;
}

interface Reader {
  readonly link: SignedLink;
  readonly call: Call;
  /** The secrets that last accepted the link. */
  secrets: Secrets;
  /** When the connection is closed, on the monotonic clock. */
  closeAtMs: number;
}

export class LinkReaders {
  readonly requests = { accepted: 0, invalid: 0, expired: 0 };
  readonly #ports: LinkPorts;
  readonly #shared: Shared;
  readonly #readers = new Map<IncomingMessage, Reader>();
  #onDrained: (() => void) | null = null;

  constructor(ports: LinkPorts) {
    this.#ports = ports;
    const { maxBatch, memoryBudget } = ports;
    const sizeMax = Math.min(OUTGOING_SIZE_MAX, BUFFER_SHARE * (memoryBudget?.plan.bufferBytes ?? Infinity));
    const outgoing = new Budget(4 * maxBatch, sizeMax, memoryBudget);
    const identify: ApiPorts['identify'] = (request) => {
      const reader = this.#readers.get(request);
      const refusal = reader === undefined ? 'invalid' : this.#recheck(reader);
      if (refusal !== null) throw errorOf(refusal);
      return { identity: LINK_IDENTITY };
    };
    this.#shared = {
      ports: { ...ports, isAdmin: () => false, identify, whenWithdrawn: undefined, redact },
      spool: new SpoolWatch([], ports.logger),
      incoming: new Budget(0, 0),
      gate: new MemoryGate(outgoing),
      encodings: new Encodings(outgoing),
      waiting: 0,
      // The port limits the connections, and each has one request at a time.
      waitingMax: Infinity,
    };
  }

  get size(): number {
    return this.#readers.size;
  }

  async handle(request: IncomingMessage, response: ServerResponse, path: string): Promise<void> {
    let call: Call | null = null;
    try {
      const secrets = this.#ports.secrets();
      const link = this.#admit(parseLink(path), secrets);
      call = new Call(this.#shared, request, response, LINK_IDENTITY, request.url!.slice(path.length + 1));
      call.names.log = link.log;
      call.linkSignature = link.signature;
      this.#readers.set(request, { link, call, secrets, closeAtMs: Infinity });
      response.once('close', () => {
        this.#readers.delete(request);
        if (this.#readers.size === 0) this.#onDrained?.();
      });
      await readLink(call, link);
    } catch (error) {
      const refusal = error instanceof ProtocolError ? httpErrorOf(error, true) : error;
      if (!(refusal instanceof HttpError)) throw error;
      refuseAndClose(response, redact(refusal));
    } finally {
      call?.end();
    }
  }

  /** Ends the responses whose links are no longer valid, and those that have stalled. */
  tick(monotonicMs: number): void {
    this.#shared.gate.tick(monotonicMs);
    for (const reader of this.#readers.values()) {
      if (monotonicMs >= reader.closeAtMs) reader.call.response.destroy();
      if (reader.closeAtMs !== Infinity || this.#recheck(reader) === null) continue;
      reader.closeAtMs = monotonicMs + END_MS;
      wake(reader);
    }
  }

  /** Refuses new requests, ends the waiting reads, and resolves when all responses have been sent. */
  drain(): Promise<void> {
    return new Promise((resolve) => {
      this.#onDrained = resolve;
      this.#shared.gate.isShuttingDown = true;
      for (const reader of this.#readers.values()) {
        reader.call.ticket.watch();
        wake(reader);
      }
      if (this.#readers.size === 0) resolve();
    });
  }

  /** Throws HttpError 403 or 503. */
  #admit(link: SignedLink | null, secrets: Secrets): SignedLink {
    if (this.#onDrained !== null) throw notNow(UNAVAILABLE);
    const refusal = link !== null && secrets.accepts(link) ? this.#checkExpiry(link) : 'invalid';
    this.requests[refusal ?? 'accepted']++;
    if (refusal !== null) throw errorOf(refusal);
    return link!;
  }

  #recheck(reader: Reader): Refusal | null {
    const secrets = this.#ports.secrets();
    if (secrets !== reader.secrets && !secrets.accepts(reader.link)) return 'invalid';
    reader.secrets = secrets;
    return this.#checkExpiry(reader.link);
  }

  #checkExpiry({ expiresSeconds }: SignedLink): Refusal | null {
    return this.#ports.nowMs() < expiresSeconds * 1000 ? null : 'expired';
  }
}

/** Ends the reader's wait, after which its handler checks the link again. */
function wake({ call }: Reader): void {
  if (!call.response.writableEnded) call.goAway();
}

function errorOf(refusal: Refusal): HttpError {
  const { code, message } = REFUSALS[refusal];
  return new HttpError(403, message, {}, { code });
}

/** The message of a server error can name nodes, files and buckets, so the holder of a link gets only its code. */
function redact(error: HttpError): HttpError {
  if (error.status < 500) return error;
  const message = error.status === 503 ? UNAVAILABLE : 'the server cannot read these records';
  return new HttpError(error.status, message, error.headers, { code: error.facts.code });
}

// The port of `--link-listen`: its connection limit, timeouts and CORS. It stays open while the process starts
// and while it is a bucket's standby, and then tells readers to retry.
//
// Invariant: the port serves only GET and HEAD of links. It ignores tokens, cookies and the client's address.
import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { type Address, formatAddress } from '../../text/units.ts';
import { listenOn } from '../../tls/any-address.ts';
import { answer, LINK_PATH, refuse } from '../answer.ts';
import { HttpDeadlines } from '../deadlines.ts';
import { isItsTurn, pathOf } from '../handler.ts';
import { HttpError, notNow } from '../http-error.ts';
import { createHttpServer } from '../server.ts';

const TICK_MS = 500;
/** The connection limit until a node has divided the file descriptors. */
const STARTUP_CONNECTIONS_MAX = 64;
const METHODS = 'GET, HEAD, OPTIONS';
const PREFLIGHT = {
  'Access-Control-Allow-Methods': METHODS,
  'Access-Control-Allow-Headers': '*',
  'Access-Control-Max-Age': '600',
} as const;

export const UNAVAILABLE = 'the server is temporarily unavailable: try again';

interface LinkHandler {
  handle(request: IncomingMessage, response: ServerResponse, path: string): Promise<void>;
}

export class LinkPort {
  readonly deadlines: HttpDeadlines;
  /** The number of connections that were closed because of the limit. */
  droppedCount = 0;
  address = '';
  /** Called for each request to read a link, also while no node serves them. */
  onRead: () => void = () => {};
  readonly #server: Server;
  #handler: LinkHandler | null = null;
  #timer: NodeJS.Timeout | undefined;

  constructor() {
    // HttpDeadlines replaces the timeouts of node:http.
    const options = { headersTimeout: 0, requestTimeout: 0 };
    this.#server = createHttpServer((request, response) => this.#route(request, response), options);
    this.#server.maxConnections = STARTUP_CONNECTIONS_MAX;
    this.#server.on('drop', () => this.droppedCount++);
    this.deadlines = new HttpDeadlines(this.#server, () => performance.now());
  }

  async listen({ host, port }: Address, onTick: (monotonicMs: number) => void): Promise<void> {
    // The error listener stays registered, so that a failed accept does not end the process.
    const boundHost = await listenOn(
      host,
      (one) => new Promise((resolve, reject) => this.#server.on('error', reject).listen(port, one, resolve)),
    );
    this.address = formatAddress({ host: boundHost, port: (this.#server.address() as AddressInfo).port });
    this.#timer = setInterval(() => {
      this.deadlines.tick(performance.now());
      onTick(performance.now());
    }, TICK_MS).unref();
  }

  get connectionsMax(): number {
    return this.#server.maxConnections;
  }

  attach(handler: LinkHandler, connectionsMax: number): void {
    this.#handler = handler;
    this.#server.maxConnections = connectionsMax;
  }

  /** Closes the connections, and leaves the port open for the next node. */
  detach(): void {
    this.#handler = null;
    this.#server.maxConnections = STARTUP_CONNECTIONS_MAX;
    this.#server.closeAllConnections();
  }

  close(): void {
    clearInterval(this.#timer);
    this.#server.close();
    this.detach();
  }

  #route(request: IncomingMessage, response: ServerResponse): void {
    response.setHeader('Access-Control-Allow-Origin', '*');
    response.setHeader('Access-Control-Expose-Headers', '*');
    response.setHeader('Cache-Control', 'no-store');
    response.setHeader('Referrer-Policy', 'no-referrer');
    response.setHeader('X-Robots-Tag', 'noindex');
    if (!isItsTurn(request, response)) return;
    request.resume();
    const path = pathOf(request);
    const { method } = request;
    if (!path.startsWith(LINK_PATH)) {
      refuseAndClose(
        response,
        new HttpError(404, `this port serves only links, which begin with ${LINK_PATH}`),
      );
    } else if (method === 'OPTIONS') {
      answer(response, 204, { ...PREFLIGHT, Connection: 'close' });
    } else if (method !== 'GET' && method !== 'HEAD') {
      refuseAndClose(response, new HttpError(405, 'a link can only be read: use GET', { Allow: METHODS }));
    } else {
      this.onRead();
      if (this.#handler === null) refuseAndClose(response, notNow(UNAVAILABLE));
      else void this.#handler.handle(request, response, path);
    }
  }
}

/** A client without a valid link must not keep one of the limited connections. */
export function refuseAndClose(response: ServerResponse, error: HttpError): void {
  if (!response.headersSent) response.setHeader('Connection', 'close');
  refuse(response.req, response, error);
}

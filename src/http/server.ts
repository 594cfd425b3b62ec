// The node:http server behind the port. Requests that node:http would reject with a bare status are rejected
// here with an error message.
import { createServer } from 'node:http';
import type { IncomingMessage, RequestListener, Server, ServerOptions, ServerResponse } from 'node:http';
import type { Duplex } from 'node:stream';
import { refuse } from './answer.ts';
import { refuseRaw } from './deadlines.ts';
import { HttpError } from './http-error.ts';

/** The maximum size of a request line and its headers, in bytes. */
export const HEADER_SIZE_MAX = 8192;
/** The keep-alive timeout of a server that has no HttpDeadlines. */
const KEEP_ALIVE_MS = 5000;

/** `handler` must call `writeContinue` before it reads the body of a request that expects it. */
export function createHttpServer(handler: RequestListener, more: ServerOptions = {}): Server {
  const options = { maxHeaderSize: HEADER_SIZE_MAX, keepAliveTimeout: KEEP_ALIVE_MS, noDelay: true };
  const server = createServer({ ...options, requireHostHeader: false, ...more }, handler);
  // Delay "100 Continue", so that a request can be rejected before its body is sent.
  server.on('checkContinue', (request, response) => server.emit('request', request, response));
  server.on('checkExpectation', refuseExpectation);
  server.on('connect', (_request, socket) => refuseConnect(socket));
  server.on('clientError', refuseUnparsed);
  return server;
}

/** node:http delivers a CONNECT request with only the raw socket. */
function refuseConnect(socket: Duplex): void {
  socket.on('error', () => socket.destroy());
  refuseRaw(socket, 405, 'this server is not a proxy: CONNECT is not supported', 'Allow: GET, HEAD\r\n');
}

function refuseExpectation(request: IncomingMessage, response: ServerResponse): void {
  response.setHeader('Connection', 'close');
  refuse(request, response, new HttpError(417, 'Expect must be 100-continue: omit the header'));
}

/**
 * A socket with the private field that holds the response in progress. node:http has no public API for it.
 */
type Answering = Duplex & { readonly _httpMessage?: ServerResponse | null };

function refuseUnparsed(error: NodeJS.ErrnoException, socket: Answering): void {
  const response = socket._httpMessage;
  // Close without an error response if an earlier request is still being answered. The client would attribute
  // the error to that request, which may have succeeded.
  if (response != null && (response.headersSent || response.req.complete)) {
    socket.destroy();
  } else if (error.code === 'HPE_HEADER_OVERFLOW') {
    refuseRaw(socket, 431, `the URL and the headers have more than ${HEADER_SIZE_MAX} bytes: send fewer`);
  } else if (error.code === 'ERR_HTTP_REQUEST_TIMEOUT') {
    refuseRaw(socket, 408, 'the request did not arrive in time: send it again');
  } else if (error.code?.startsWith('HPE_')) {
    const reason = error.message.replace('Parse Error: ', '');
    refuseRaw(socket, 400, `this is not a complete HTTP/1.1 request (${reason}): check the client`);
  } else {
    socket.destroy();
  }
}

// The node:http server behind the port. What node:http would refuse by itself, with a bare status, is refused
// here with a sentence.
import { createServer } from 'node:http';
import type { IncomingMessage, RequestListener, Server, ServerOptions, ServerResponse } from 'node:http';
import type { Duplex } from 'node:stream';
import { refuse } from './answer.ts';
import { refuseRaw } from './deadlines.ts';
import { HttpError } from './http-error.ts';

/** Bytes of a request line and its headers. */
export const HEADER_SIZE_MAX = 8192;
/** Where no HttpDeadlines take over. */
const KEEP_ALIVE_MS = 5000;

/** `handler` must call `writeContinue` before it reads the body of a request that expects it. */
export function createHttpServer(handler: RequestListener, more: ServerOptions = {}): Server {
  const options = { maxHeaderSize: HEADER_SIZE_MAX, keepAliveTimeout: KEEP_ALIVE_MS, noDelay: true };
  const server = createServer({ ...options, requireHostHeader: false, ...more }, handler);
  // So that a request can be refused before its body is sent.
  server.on('checkContinue', (request, response) => server.emit('request', request, response));
  server.on('checkExpectation', refuseExpectation);
  server.on('connect', (_request, socket) => refuseConnect(socket));
  server.on('clientError', refuseUnparsed);
  return server;
}

/** node:http hands CONNECT over with the bare socket. */
function refuseConnect(socket: Duplex): void {
  socket.on('error', () => socket.destroy());
  refuseRaw(socket, 405, 'this is no proxy: CONNECT is not offered', 'Allow: GET, HEAD\r\n');
}

function refuseExpectation(request: IncomingMessage, response: ServerResponse): void {
  response.setHeader('Connection', 'close');
  refuse(request, response, new HttpError(417, 'Expect takes only 100-continue: leave the header out'));
}

/** The answer that node:http is writing on a connection. It offers no other way to know. */
type Answering = Duplex & { readonly _httpMessage?: ServerResponse | null };

function refuseUnparsed(error: NodeJS.ErrnoException, socket: Answering): void {
  const response = socket._httpMessage;
  // A status now would be taken for that of the earlier request, which may have had its effect.
  if (response != null && (response.headersSent || response.req.complete)) {
    socket.destroy();
  } else if (error.code === 'HPE_HEADER_OVERFLOW') {
    refuseRaw(socket, 431, `the URL and the headers have more than ${HEADER_SIZE_MAX} bytes: send fewer`);
  } else if (error.code === 'ERR_HTTP_REQUEST_TIMEOUT') {
    refuseRaw(socket, 408, 'the request did not arrive in time: send it again');
  } else if (error.code?.startsWith('HPE_')) {
    const reason = error.message.replace('Parse Error: ', '');
    refuseRaw(socket, 400, `this is not a whole request of HTTP/1.1 (${reason}): check the client`);
  } else {
    socket.destroy();
  }
}

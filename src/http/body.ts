// The body of a request: refused by its length before it is read, collected, and unpacked.
import type { IncomingMessage, ServerResponse } from 'node:http';
import { gunzipSync } from 'node:zlib';
import type { Gunzip } from 'node:zlib';
import { Writer } from '../wire/bytes.ts';
import { HttpError, notNow, quoted } from './http-error.ts';

export const NO_BODY: Buffer = Buffer.alloc(0);

export const TOO_MUCH_AT_ONCE = 'the server is receiving too much at once: try again';

/** Who reads a body, and counts its bytes against the node's budget. */
export interface Receiver {
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
  /** False when there is no room. */
  hold(size: number): boolean;
}

/**
 * Resolves with the whole body, of at most `sizeMax` bytes; with `unpacks`, without its Content-Encoding.
 * Throws or rejects with HttpError.
 */
export function readBody(receiver: Receiver, sizeMax: number, unpacks = true): Promise<Buffer> {
  const { headers } = receiver.request;
  const transfer = headers['transfer-encoding'];
  if (transfer !== undefined && transfer.toLowerCase() !== 'chunked') {
    throw new HttpError(501, 'Transfer-Encoding takes only chunked: compress with Content-Encoding: gzip');
  }
  if (headers['content-range'] !== undefined) {
    throw new HttpError(400, 'Content-Range is not accepted: send the whole body in one request');
  }
  const isPacked = unpacks && isGzip(headers['content-encoding']);
  if (Number(headers['content-length']) > sizeMax) throw tooLarge(sizeMax);
  if (headers.expect !== undefined && receiver.request.httpVersionMinor > 0) receiver.response.writeContinue();
  const collected = collect(receiver, sizeMax);
  return isPacked ? collected.then((packed) => unpack(receiver, packed, sizeMax)) : collected;
}

function isGzip(encoding: string | undefined): boolean {
  if (encoding === undefined) return false;
  const name = encoding.toLowerCase();
  if (name === 'gzip' || name === 'x-gzip') return true;
  if (name === 'identity' || name === '') return false;
  const message = `Content-Encoding ${quoted(encoding)} is not accepted: send gzip, or no encoding`;
  throw new HttpError(415, message, { 'Accept-Encoding': 'gzip' }, { code: 'UNSUPPORTED_COMPRESSION' });
}

function tooLarge(sizeMax: number): HttpError {
  return new HttpError(413, `a body has at most ${sizeMax} bytes, also unpacked: send less, or raise --max-batch`);
}

function collect(receiver: Receiver, sizeMax: number): Promise<Buffer> {
  const { request, response } = receiver;
  return new Promise((resolve, reject) => {
    let first = NO_BODY;
    // Later chunks are copied, since a list of them would take far more than their bytes if they are tiny.
    let joined: Writer | null = null;
    let size = 0;
    const fail = (error: HttpError): void => {
      request.off('data', take);
      first = NO_BODY;
      joined = null;
      reject(error);
    };
    const take = (chunk: Buffer): void => {
      size += chunk.length;
      if (size > sizeMax) {
        fail(tooLarge(sizeMax));
      } else if (!receiver.hold(chunk.length)) {
        fail(notNow(TOO_MUCH_AT_ONCE));
      } else if (size === chunk.length) {
        first = chunk;
      } else {
        joined ??= new Writer(size);
        if (joined.length === 0) joined.raw(first);
        joined.raw(chunk);
      }
    };
    request.on('data', take);
    request.on('end', () => {
      // A client that was told that it was too slow must find nothing stored.
      if (response.headersSent) fail(new HttpError(408, 'timed out reading the request body; nothing was stored'));
      else resolve(joined?.view() ?? first);
    });
    // Not that of the request, which stays open when its connection ends after an answer.
    response.on('close', () => {
      if (!request.readableEnded) fail(new HttpError(400, 'the request was cut short'));
    });
  });
}

/** Blocks for a few milliseconds per MiB, and so needs no memory for bodies that wait for the thread pool. */
function unpack(receiver: Receiver, packed: Buffer, sizeMax: number): Buffer {
  if (packed.length === 0) return packed;
  let result: { buffer: Buffer; engine: Gunzip };
  try {
    result = gunzipSync(packed, { maxOutputLength: sizeMax, info: true }) as unknown as typeof result;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ERR_BUFFER_TOO_LARGE') throw tooLarge(sizeMax);
    throw new HttpError(400, `the body is not gzip, as Content-Encoding says: ${(error as Error).message}`);
  }
  // zlib would drop them in silence.
  if (result.engine.bytesWritten < packed.length) throw new HttpError(400, 'other bytes follow the gzip data');
  if (!receiver.hold(result.buffer.length)) throw notNow(TOO_MUCH_AT_ONCE);
  return result.buffer;
}

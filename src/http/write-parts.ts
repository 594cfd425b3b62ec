// Writes buffers to a response without copying them, so that many responses can send the same buffer.
import type { ServerResponse } from 'node:http';
import { isTls } from '../tls/node-tls.ts';

/** Parts up to this total size are joined, because one write is cheaper than several. */
const JOINED_SIZE_MAX = 2 * 1024;
/** TLS keeps an encrypted copy of each write for its connection, so large parts are written in slices. */
const TLS_SLICE_SIZE = 32 * 1024;

export function sizeOfParts(parts: readonly Buffer[]): number {
  return parts.reduce((size, { length }) => size + length, 0);
}

/**
 * Resolves when the connection can accept more data, or the response has ended. `isLast` ends the response
 * together with its last write, because the client may send its next request as soon as it has those bytes.
 */
export async function writeParts(
  response: ServerResponse,
  parts: readonly Buffer[],
  isLast: boolean,
): Promise<void> {
  const sliceSize = isTls(response.req.socket) ? TLS_SLICE_SIZE : Infinity;
  const size = sizeOfParts(parts);
  for (const part of parts.length > 1 && size <= JOINED_SIZE_MAX ? [Buffer.concat(parts, size)] : parts) {
    for (let at = 0; at < part.length && !response.destroyed; at += sliceSize) {
      response.write(part.subarray(at, at + sliceSize));
      if (at + sliceSize < part.length && response.writableNeedDrain) await drained(response);
    }
  }
  if (isLast) response.end();
  else if (response.writableNeedDrain) await drained(response);
}

function drained(response: ServerResponse): Promise<void> {
  return new Promise((resolve) => {
    const done = (): void => {
      response.off('drain', done).off('close', done);
      resolve();
    };
    response.on('drain', done).on('close', done);
  });
}

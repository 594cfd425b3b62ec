// Validates the parts of a request that are specific to a stream under a key. Every function throws HttpError 400.
import { isUtf8 } from 'node:buffer';
import { unpooled } from '../../../wire/bytes.ts';
import { ReadFrom, STREAM_ID_END } from '../../../features/key-streams/operations.ts';
import type { StreamPosition } from '../../../features/key-streams/reader.ts';
import { quoteKey } from '../../../wire/keys.ts';
import { U64_MAX } from '../../../wire/limits.ts';
import type { Call } from '../../call.ts';
import { HttpError, quoted } from '../../http-error.ts';
import { OFFSET_TOKEN } from '../stream-offset.ts';

export const STREAM_KEY_SIZE_MAX = 1024;

/** Browsers and proxies remove these segments from a path, which would then name another stream or a log. */
const DOT_SEGMENT = /(^|\/)\.\.?(\/|$)/;

/** Returns the key in the request's path. */
export function keyOf({ rest }: Call): Buffer {
  const text = decodeKey(rest.slice(1));
  const key = unpooled(Buffer.from(text));
  checkSizeAndSegments(key, text);
  return key;
}

function decodeKey(encoded: string): string {
  try {
    return encoded.includes('%') ? decodeURIComponent(encoded) : encoded;
  } catch {
    throw new HttpError(400, `a stream's key must be percent-encoded UTF-8, not ${quoted(encoded)}`);
  }
}

export function checkKey(key: Buffer): void {
  if (!isUtf8(key)) throw new HttpError(400, `a stream's key must be UTF-8, not ${quoteKey(key)}`);
  checkSizeAndSegments(key, key.toString());
}

function checkSizeAndSegments(key: Buffer, text: string): void {
  if (key.length === 0) {
    throw new HttpError(
      400,
      "a stream's key must not be empty: add a key, or remove the slash after the log's name",
    );
  }
  if (key.length > STREAM_KEY_SIZE_MAX) {
    throw new HttpError(
      400,
      `a stream's key must have at most ${STREAM_KEY_SIZE_MAX} bytes, not ${key.length}`,
    );
  }
  if (DOT_SEGMENT.test(text)) {
    throw new HttpError(
      400,
      `a stream's key must not have "." or ".." as a segment, as ${quoted(text)} does`,
    );
  }
}

export function refuseBuffer({ query, log }: Call): void {
  if (!query.has('buffer')) return;
  throw new HttpError(400, `a budget applies to the whole log: use /v1/stream/${log}?buffer`);
}

/** Plain numbers are refused, because they do not identify the stream. */
export function parsePosition(text: string): StreamPosition {
  const token = OFFSET_TOKEN.exec(text);
  if (token === null || Number(token[2]) > U64_MAX) {
    throw new HttpError(400, `the offset must be a Stream-Next-Offset of this stream, not ${quoted(text)}`);
  }
  const id = Math.min(Number.parseInt(token[1]!, 16), STREAM_ID_END);
  return { from: ReadFrom.OFFSET, id, offset: Number(token[2]) };
}

// Splits a text stream into events only between characters. A stream is a sequence of bytes, so an append can end
// inside a UTF-8 character or between CR and LF, but a client decodes each event separately.
//
// Invariant: a character is sent with the append that has its last byte. Offsets therefore need no extra state.

import { unpooled } from '../../wire/bytes.ts';
const CR = 0x0d;
const LF = 0x0a;
/** An incomplete UTF-8 character has at most this many bytes. */
export const TAIL_SIZE_MAX = 3;
export const NO_TAIL: Buffer = Buffer.alloc(0);

export function isContinuationByte(byte: number | undefined): boolean {
  return byte !== undefined && (byte & 0xc0) === 0x80;
}

/** Whether the meaning of the first byte depends on the bytes before it. */
export function needsTail(bytes: Buffer): boolean {
  return isContinuationByte(bytes[0]) || bytes[0] === LF;
}

/** Returns a copy of the last bytes if they are an incomplete character or a CR. */
export function tailOf(bytes: Buffer): Buffer {
  if (bytes[bytes.length - 1] === CR) return Buffer.of(CR);
  for (let size = 1; size <= Math.min(TAIL_SIZE_MAX, bytes.length); size++) {
    const byte = bytes[bytes.length - size]!;
    if (isContinuationByte(byte)) continue;
    return size < characterSize(byte) ? unpooled(bytes.subarray(-size)) : NO_TAIL;
  }
  return NO_TAIL;
}

function characterSize(firstByte: number): number {
  if (firstByte < 0xc2 || firstByte > 0xf4) return 1;
  return firstByte < 0xe0 ? 2 : firstByte < 0xf0 ? 3 : 4;
}

/** Returns the bytes of a tail that the client has not received. A CR is sent immediately, as a line break. */
export function unsentPart(tail: Buffer): Buffer {
  return tail[0] === CR ? NO_TAIL : tail;
}

/** Returns the text to send for the bytes that follow `previous`, and the tail after them. */
export function continueText(previous: Buffer, bytes: Buffer): { text: Buffer; tail: Buffer } {
  if (bytes.length === 0) return { text: bytes, tail: previous };
  let joined = bytes;
  if (unsentPart(previous).length > 0) joined = Buffer.concat([previous, bytes]);
  else if (previous[0] === CR && bytes[0] === LF) joined = bytes.subarray(1);
  const tail = tailOf(joined);
  const unsentSize = unsentPart(tail).length;
  return { text: unsentSize === 0 ? joined : joined.subarray(0, -unsentSize), tail };
}

// Decodes the LZ4 frame format. The frame's own checksums are skipped, because the batch's CRC-32C covers the
// compressed bytes.
import { MalformedError } from '../../kafka-wire/errors.ts';
import { MessageReader } from '../../kafka-wire/schema.ts';
import { Bytes } from '../../kafka-wire/copy.ts';
import type { OutputWindow } from './window.ts';

const FRAME_MAGIC = 0x184d_2204;
const Flag = { DICTIONARY: 1, CONTENT_CHECKSUM: 4, CONTENT_SIZE: 8, BLOCK_CHECKSUMS: 16 } as const;
const FRAME_VERSION = 1;
const CHECKSUM_SIZE = 4;
/** The highest bit of a block's size marks a block that is not compressed. */
const STORED_BLOCK = 2 ** 31;
const MATCH_SIZE_MIN = 4;
/** A length with this value in the token continues in the following bytes. */
const LONG_LENGTH = 15;
const USUAL_RATIO = 4;

export function decodeLz4(packed: Buffer, out: OutputWindow): void {
  const r = new MessageReader(packed);
  const input = new Bytes(packed);
  out.expect(USUAL_RATIO * packed.length);
  do decodeFrame(r, input, out);
  while (r.remaining > 0);
}

function decodeFrame(r: MessageReader, input: Bytes, out: OutputWindow): void {
  const { view } = input;
  const readWord = (): number => view.getUint32(r.skip(4), true);
  if (readWord() !== FRAME_MAGIC) throw new MalformedError('the records are not an LZ4 frame');
  const flags = view.getUint8(r.skip(1));
  if (flags >> 6 !== FRAME_VERSION || flags & Flag.DICTIONARY)
    throw new MalformedError('the LZ4 frame has an unknown version or a dictionary');
  // The rest of the descriptor has the maximum block size, the optional content size and a checksum.
  r.skip(flags & Flag.CONTENT_SIZE ? 10 : 2);
  for (let size = readWord(); size !== 0; size = readWord()) {
    const start = r.skip(size % STORED_BLOCK);
    if (size >= STORED_BLOCK) out.literal(input, start, r.position - start, r.position);
    else decodeBlock(input, start, r.position, out);
    if (flags & Flag.BLOCK_CHECKSUMS) r.skip(CHECKSUM_SIZE);
  }
  if (flags & Flag.CONTENT_CHECKSUM) r.skip(CHECKSUM_SIZE);
}

function decodeBlock(input: Bytes, start: number, end: number, out: OutputWindow): void {
  const { view } = input;
  let at = start;
  while (at < end) {
    const token = view.getUint8(at++);
    let literalSize = token >> 4;
    if (literalSize === LONG_LENGTH) {
      literalSize += extraLength(view, at, end);
      at += extraLengthSize(literalSize);
    }
    out.literal(input, at, literalSize, end);
    at += literalSize;
    // The last sequence of a block has no match.
    if (at === end) return;
    if (at + 2 > end) throw truncated();
    const distance = view.getUint16(at, true);
    at += 2;
    let matchSize = token & 15;
    if (matchSize === LONG_LENGTH) {
      matchSize += extraLength(view, at, end);
      at += extraLengthSize(matchSize);
    }
    out.match(distance, MATCH_SIZE_MIN + matchSize);
  }
}

const truncated = (): MalformedError => new MalformedError('an LZ4 block is truncated');

/** Sums the bytes that continue a length. The first byte below 255 is the last one. */
function extraLength(view: DataView, start: number, end: number): number {
  for (let at = start; at < end; at++) {
    const byte = view.getUint8(at);
    if (byte < 255) return 255 * (at - start) + byte;
  }
  throw truncated();
}

function extraLengthSize(length: number): number {
  return 1 + Math.floor((length - LONG_LENGTH) / 255);
}

// Decodes snappy. librdkafka and the Go clients send one raw block. Java and Python send the framing of
// snappy-java: a 16-byte header, and blocks that each begin with their size.
import { MalformedError } from '../../kafka-wire/errors.ts';
import { int32, MessageReader } from '../../kafka-wire/schema.ts';
import { Bytes } from '../../kafka-wire/copy.ts';
import { inflateSnappy, LONG_LITERAL, Tag } from './kernels/snappy.ts';
import type { OutputWindow } from './window.ts';

const FRAMING_MAGIC = Buffer.from('\x82SNAPPY\0', 'latin1');
const FRAMING_HEADER_SIZE = 16;

export function decodeSnappy(packed: Buffer, out: OutputWindow): void {
  const input = new Bytes(packed);
  if (!packed.subarray(0, FRAMING_MAGIC.length).equals(FRAMING_MAGIC)) {
    decodeBlock(input, 0, packed.length, out);
    return;
  }
  const r = new MessageReader(packed);
  r.skip(FRAMING_HEADER_SIZE);
  while (r.remaining > 0) decodeBlock(input, r.skip(int32.read(r)), r.position, out);
}

function decodeBlock(input: Bytes, start: number, end: number, out: OutputWindow): void {
  const { view } = input;
  const r = new MessageReader(input.buffer);
  r.skip(start);
  const rawSize = r.unsignedVarint();
  let at = r.position;
  if (at > end) throw truncated();
  out.makeRoom(rawSize);
  const raw = inflateSnappy(input.buffer, at, end, rawSize);
  if (raw !== null) {
    out.literal(new Bytes(raw), 0, rawSize, rawSize);
    return;
  }
  const rawEnd = out.length + rawSize;
  while (at < end) {
    const tag = view.getUint8(at++);
    const kind = tag & 3;
    const upper = tag >> 2;
    // Every element has at least one byte after its tag.
    if (at === end) throw truncated();
    if (kind === Tag.LITERAL) {
      const lengthSize = upper < LONG_LITERAL ? 0 : upper - LONG_LITERAL + 1;
      if (at + lengthSize > end) throw truncated();
      const size = 1 + (lengthSize === 0 ? upper : input.buffer.readUIntLE(at, lengthSize));
      out.literal(input, at + lengthSize, size, end);
      at += lengthSize + size;
    } else if (kind === Tag.SHORT_MATCH) {
      out.match(((tag >> 5) << 8) | view.getUint8(at++), 4 + (upper & 7));
    } else {
      const next = at + (kind === Tag.MATCH ? 2 : 4);
      if (next > end) throw truncated();
      out.match(kind === Tag.MATCH ? view.getUint16(at, true) : view.getUint32(at, true), upper + 1);
      at = next;
    }
  }
  if (out.length !== rawEnd) throw new MalformedError('a snappy block does not have its declared size');
}

const truncated = (): MalformedError => new MalformedError('a snappy block is truncated');

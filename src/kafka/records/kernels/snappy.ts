// Decodes the elements of one snappy block. The memory has the block's output, and then its input.
import * as wasm from '../../../kafka-wire/kernels/assembler.ts';
import { Kernel } from '../../../kafka-wire/kernels/kernel.ts';

const { add, and, copy, equal, exit, greater, less, load8, load16, load32, or } = wasm;
const { repeatWhile, shiftLeft, shiftRight, store8, subtract, when } = wasm;

export const Tag = { LITERAL: 0, SHORT_MATCH: 1, MATCH: 2, FAR_MATCH: 3 } as const;
/** From this value on, the upper bits of a literal's tag give the number of length bytes instead of the length. */
export const LONG_LITERAL = 60;

/** Fits a block of 1 MB, the default limit of most producers, however little it has shrunk. */
const MEMORY_SIZE = 2 * 1024 * 1024;
/** The room after the output and after the input, because a copy and a truncated element reach beyond them. */
const SLACK = 32;
const RAW_SIZE_MIN = 512;

/** Returns 1 if the elements in [at, end) are valid and yield exactly `rawSize` bytes. */
const inflate: wasm.Definition = (declare, at, end, rawSize) => {
  const [out, tag, size, lengthBits, distance] = [declare(), declare(), declare(), declare(), declare()];
  const isKind = (kind: number): wasm.Code => equal(and(tag, 3), kind);
  const overflows = greater(add(out, size), rawSize);
  const from = subtract(out, distance);
  const longLiteralSize = [
    lengthBits.set(shiftLeft(subtract(size, LONG_LITERAL), 3)),
    when(equal(lengthBits, 32), exit(0)),
    size.set(add(and(load32(at), subtract(shiftLeft(1, lengthBits), 1)), 1)),
    at.add(shiftRight(lengthBits, 3)),
  ];
  const literal = [
    when(greater(size, LONG_LITERAL), longLiteralSize),
    when(or(greater(add(at, size), end), overflows), exit(0)),
    copy(declare, at, out, size),
    at.add(size),
  ];
  const shortDistance = [
    size.set(add(and(shiftRight(tag, 2), 7), 4)),
    distance.set(or(shiftLeft(shiftRight(tag, 5), 8), load8(at))),
    at.add(1),
  ];
  const longDistance = when(
    isKind(Tag.MATCH),
    [distance.set(load16(at)), at.add(2)],
    [distance.set(load32(at)), at.add(4)],
  );
  const copyBytewise = repeatWhile(size, [store8(out, load8(from)), out.add(1), size.add(-1)]);
  const match = [
    when(isKind(Tag.SHORT_MATCH), shortDistance, longDistance),
    when(or(equal(distance, 0), greater(distance, out), overflows), exit(0)),
    // A step of `copy` must not need the bytes that it writes.
    when(and(less(distance, 16), less(distance, size)), copyBytewise, copy(declare, from, out, size)),
  ];
  return [
    repeatWhile(less(at, end), [
      tag.set(load8(at)),
      at.add(1),
      size.set(add(shiftRight(tag, 2), 1)),
      when(isKind(Tag.LITERAL), literal, match),
    ]),
    exit(and(equal(at, end), equal(out, rawSize))),
  ];
};

export const SNAPPY_KERNEL = new Kernel(inflate, MEMORY_SIZE);

/**
 * Decodes the elements in packed[start, end), or returns null to leave them to the caller. The result is valid until
 * the next call.
 */
export function inflateSnappy(packed: Buffer, start: number, end: number, rawSize: number): Buffer | null {
  const inputAt = rawSize + SLACK;
  const inputEnd = inputAt + end - start;
  const kernel = rawSize < RAW_SIZE_MIN || inputEnd + SLACK > MEMORY_SIZE ? null : SNAPPY_KERNEL.load();
  if (kernel === null) return null;
  packed.copy(kernel.memory, inputAt, start, end);
  return kernel.run(inputAt, inputEnd, rawSize) === 1 ? kernel.memory.subarray(0, rawSize) : null;
}

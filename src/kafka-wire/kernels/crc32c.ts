// Shortens the input of CRC-32C without a table or a multiplication.
//
// x^209 + x^144 + x^54 + x^39 + x^14 + 1 is a multiple of the checksum's polynomial, also with x^128 in place of x.
// The remainder of a division by it therefore has the same checksum as the input. The division takes five XORs for
// each word of 16 bytes.
import * as wasm from './assembler.ts';
import { Kernel } from './kernel.ts';

const WORD_SIZE = 16;
const DEGREE = 209;
/** How far each word of the quotient reaches into the later words, in bytes. */
const LAGS = [144, 54, 39, 14, 0].map((exponent) => WORD_SIZE * (DEGREE - exponent));
/** The memory has the latest words of the quotient, and then a chunk of the input. */
const HISTORY_SIZE = WORD_SIZE * DEGREE;
const CHUNK_SIZE = 32 * 1024;
/** Below this size, the table alone is about as fast. */
const INPUT_SIZE_MIN = 2 * HISTORY_SIZE;

/** Adds the lagging words to a chunk. The sums are words of the quotient only if `isQuotient` is set. */
const fold: wasm.Definition = (declare, size, isQuotient) => {
  const { greater, less, load128, repeatWhile, store128, when, xor128 } = wasm;
  const at = declare();
  const addLagging = (...lags: number[]): wasm.Code => {
    const words = lags.map((lag) => load128(at, HISTORY_SIZE - lag));
    return store128(at, xor128(load128(at, HISTORY_SIZE), ...words), HISTORY_SIZE);
  };
  const divide = addLagging(...LAGS);
  const finish = LAGS.map((lag) => when(greater(lag, at), addLagging(lag)));
  const eachWord = (step: wasm.Code): wasm.Code => repeatWhile(less(at, size), [step, at.add(WORD_SIZE)]);
  return when(isQuotient, eachWord(divide), eachWord(finish));
};

export const CRC_KERNEL = new Kernel(fold, HISTORY_SIZE + CHUNK_SIZE);

/**
 * Returns about 3 KiB that take the checksum's register from 0 to where buffer[start, end) takes it from its usual
 * initial value, or null if the kernel is not used. The result is valid until the next call.
 */
export function foldForCrc(buffer: Buffer, start: number, end: number): Buffer | null {
  const kernel = end - start < INPUT_SIZE_MIN ? null : CRC_KERNEL.load();
  if (kernel === null) return null;
  const { memory, run } = kernel;
  const quotientEnd = end - ((end - start) % WORD_SIZE) - HISTORY_SIZE;
  memory.fill(0, 0, HISTORY_SIZE);
  for (let at = start; at < quotientEnd; at += CHUNK_SIZE) {
    const size = buffer.copy(memory, HISTORY_SIZE, at, Math.min(quotientEnd, at + CHUNK_SIZE));
    // Inverting the first four bytes has the effect of the initial value.
    if (at === start) memory.writeInt32LE(~memory.readInt32LE(HISTORY_SIZE), HISTORY_SIZE);
    run(size, 1);
    memory.copyWithin(0, size, size + HISTORY_SIZE);
  }
  const size = buffer.copy(memory, HISTORY_SIZE, quotientEnd, end);
  run(HISTORY_SIZE, 0);
  return memory.subarray(HISTORY_SIZE, HISTORY_SIZE + size);
}

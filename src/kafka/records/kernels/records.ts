// Encodes stored records as Kafka's records, a chunk at a time.
//
// The kernel stops at a record that is malformed or exceeds the chunk, at a time that is more than 24 days from the
// response's first, and at a header whose name is not ASCII or may be that of the list of null headers.
import { RECORD_FIXED_SIZE } from '../../../wire/limits.ts';
import { RECORD_HEADERS, RECORD_KEY, RECORD_NULL_VALUE } from '../../../wire/record.ts';
import { NULL_LIST_NAME } from '../../../kafka-wire/null-headers.ts';
import type { Code, Local, Value } from '../../../kafka-wire/kernels/assembler.ts';
import * as wasm from '../../../kafka-wire/kernels/assembler.ts';
import { Kernel } from '../../../kafka-wire/kernels/kernel.ts';

const { add, and, copy, divide, equal, exit, greater, leadingZeros, less, load8, load32, or } = wasm;
const { repeatWhile, rotateLeft, shiftLeft, signedLess, signedShiftRight, shiftRight } = wasm;
const { store8, store32, subtract, unequal, when, xor } = wasm;

const CHUNK_SIZE = 60 * 1024;
/** Below this size, a call costs more than it saves. */
const INPUT_SIZE_MIN = 1024;
/** The memory has the input, three results and the output. No record doubles in size. */
const SLACK = 64;
const AT_OUTPUT_END = CHUNK_SIZE + SLACK;
const AT_NEXT_INDEX = AT_OUTPUT_END + 4;
const AT_DELTA_MAX = AT_OUTPUT_END + 8;
const AT_OUTPUT = AT_OUTPUT_END + SLACK;
const MEMORY_SIZE = AT_OUTPUT + 2 * CHUNK_SIZE + SLACK;

/** A stored record begins with its length, flags and client time. */
const AT_FLAGS = 4;
const AT_TIME = 5;
const HEAD_SIZE = 4 + RECORD_FIXED_SIZE;
const FLAGS_MAX = RECORD_KEY | RECORD_HEADERS | RECORD_NULL_VALUE;
/** A time is two numbers of 32 bits. The upper one of a safe integer is at most this. */
const TIME_HIGH_MAX = 2 ** 21 - 1;
const NULL_SIZE = -1;

type Time = readonly [high: Local, low: Local];

/** The variables that describe the current record. */
interface Scope {
  readonly declare: () => Local;
  /** The range of the stored record, and the position in the output. */
  readonly at: Local;
  readonly next: Local;
  readonly out: Local;
  /** The size of Kafka's record without its length, as far as it has been measured. */
  readonly size: Local;
  /** Returns from the kernel, and leaves this record to the caller. */
  readonly stop: Code;
}

const swapBytes = (word: Value): Code =>
  or(and(rotateLeft(word, 8), 0x00ff_00ff), and(rotateLeft(word, 24), 0xff00_ff00));
const loadU16 = (at: Value): Code => or(shiftLeft(load8(at), 8), load8(at, 1));
const zigzag = (value: Value): Code => xor(shiftLeft(value, 1), signedShiftRight(value, 31));
const varintSize = (value: Value): Code => divide(subtract(38, leadingZeros(or(zigzag(value), 1))), 7);
const hasFlag = ({ at }: Scope, flag: number): Code => and(load8(at, AT_FLAGS), flag);

function writeVarint({ declare, out }: Scope, value: Value): Code {
  const rest = declare();
  const writeByte = (byte: Value): Code => [store8(out, byte), out.add(1)];
  return [
    rest.set(zigzag(value)),
    repeatWhile(greater(rest, 127), [writeByte(or(rest, 128)), rest.set(shiftRight(rest, 7))]),
    writeByte(rest),
  ];
}

/** Sets `size` to that of the stored field at `cursor`, counts the field, and moves `cursor` past it. */
function measureField(scope: Scope, cursor: Local, size: Local): Code {
  return [
    size.set(loadU16(cursor)),
    cursor.add(add(2, size)),
    when(greater(cursor, scope.next), scope.stop),
    scope.size.add(add(varintSize(size), size)),
  ];
}

/** Writes the stored field at `cursor`, and moves `cursor` past it. */
function writeField(scope: Scope, cursor: Local): Code {
  const size = scope.declare();
  return [
    size.set(loadU16(cursor)),
    writeVarint(scope, size),
    copy(scope.declare, add(cursor, 2), scope.out, size),
    cursor.add(add(2, size)),
  ];
}

/** Checks and counts the headers at `cursor`, and moves `cursor` past them. */
function measureHeaders(scope: Scope, cursor: Local, count: Local): Code {
  const { declare, next, stop } = scope;
  const [left, name, size] = [declare(), declare(), declare()];
  const mayBeNullList = and(
    equal(size, NULL_LIST_NAME.length),
    equal(load32(name), NULL_LIST_NAME.readInt32LE()),
  );
  return [
    count.set(loadU16(cursor)),
    cursor.add(2),
    when(greater(cursor, next), stop),
    left.set(count),
    repeatWhile(left, [
      name.set(add(cursor, 2)),
      measureField(scope, cursor, size),
      when(mayBeNullList, stop),
      repeatWhile(less(name, cursor), [when(greater(load8(name), 127), stop), name.add(1)]),
      measureField(scope, cursor, size),
      left.add(-1),
    ]),
  ];
}

/** Sets `delta` to the record's time minus `base`. A record without a client time has the time `appended`. */
function readTimeDelta({ declare, at, stop }: Scope, base: Time, appended: Time, delta: Local): Code {
  const [high, low] = [declare(), declare()];
  const [baseHigh, baseLow] = base;
  const highOfSum = add(baseHigh, signedShiftRight(delta, 31), less(low, baseLow));
  return [
    high.set(swapBytes(load32(at, AT_TIME))),
    low.set(swapBytes(load32(at, AT_TIME + 4))),
    when(equal(or(high, low), 0), [high.set(appended[0]), low.set(appended[1])]),
    delta.set(subtract(low, baseLow)),
    // The delta fits 32 bits if adding it to the base gives the time again.
    when(or(unequal(high, highOfSum), greater(high, TIME_HIGH_MAX)), stop),
  ];
}

/** Checks the rest of the record, and then writes all of it. */
function convertRecord(scope: Scope, index: Local, timeDelta: Local): Code {
  const { declare, at, next, out, size, stop } = scope;
  const [cursor, keySize, headerCount] = [declare(), declare(), declare()];
  const [valueAt, valueSize] = [declare(), declare()];
  const nullValue = [when(valueSize, stop), valueSize.set(NULL_SIZE)];
  return [
    size.set(add(1, varintSize(timeDelta), varintSize(index))),
    valueAt.set(add(at, HEAD_SIZE)),
    when(hasFlag(scope, RECORD_KEY), measureField(scope, valueAt, keySize), size.add(1)),
    when(hasFlag(scope, RECORD_HEADERS), measureHeaders(scope, valueAt, headerCount), headerCount.set(0)),
    valueSize.set(subtract(next, valueAt)),
    size.add(add(varintSize(headerCount), varintSize(valueSize), valueSize)),
    when(hasFlag(scope, RECORD_NULL_VALUE), nullValue),

    writeVarint(scope, size),
    // The record has no attributes.
    writeVarint(scope, 0),
    writeVarint(scope, timeDelta),
    writeVarint(scope, index),
    cursor.set(add(at, HEAD_SIZE)),
    when(hasFlag(scope, RECORD_KEY), writeField(scope, cursor), writeVarint(scope, NULL_SIZE)),
    writeVarint(scope, valueSize),
    copy(declare, valueAt, out, subtract(next, valueAt)),
    writeVarint(scope, headerCount),
    cursor.add(2),
    repeatWhile(headerCount, [writeField(scope, cursor), writeField(scope, cursor), headerCount.add(-1)]),
  ];
}

/** Encodes the records before `end`, and returns the position of the first that it leaves. */
const encode: wasm.Definition = (declare, end, index, baseHigh, baseLow, appendedHigh, appendedLow) => {
  const [at, next, out, length] = [declare(), declare(), declare(), declare()];
  const [delta, deltaMax] = [declare(), declare()];
  const stop = [
    store32(AT_OUTPUT_END, out),
    store32(AT_NEXT_INDEX, index),
    store32(AT_DELTA_MAX, deltaMax),
    exit(at),
  ];
  const scope = { declare, at, next, out, size: declare(), stop };
  return [
    out.set(AT_OUTPUT),
    repeatWhile(less(at, end), [
      length.set(swapBytes(load32(at))),
      next.set(add(at, 4, length)),
      when(or(less(length, RECORD_FIXED_SIZE), greater(length, end), greater(next, end)), stop),
      when(greater(load8(at, AT_FLAGS), FLAGS_MAX), stop),
      readTimeDelta(scope, [baseHigh, baseLow], [appendedHigh, appendedLow], delta),
      convertRecord(scope, index, delta),
      when(signedLess(deltaMax, delta), deltaMax.set(delta)),
      at.set(next),
      index.add(1),
    ]),
    stop,
  ];
};

export const RECORDS_KERNEL = new Kernel(encode, MEMORY_SIZE);

export interface EncodedRun {
  /** Valid until the next call. */
  readonly bytes: Buffer;
  /** The size of the same records as they are stored. */
  readonly storedSize: number;
  readonly nextIndex: number;
  /** At least 0. */
  readonly timeDeltaMax: number;
}

/**
 * Encodes some of the records from `start` on, for a batch that has `index` records so far and the first time
 * `baseMs`. Returns null to leave the remaining records to the caller.
 */
export function encodeRun(
  records: Buffer,
  start: number,
  index: number,
  baseMs: number,
  appendedMs: number,
): EncodedRun | null {
  const kernel = records.length - start < INPUT_SIZE_MIN ? null : RECORDS_KERNEL.load();
  if (kernel === null) return null;
  const { memory, run } = kernel;
  const end = records.copy(memory, 0, start, start + CHUNK_SIZE);
  // WebAssembly truncates each parameter to its lower 32 bits.
  const storedSize = run(end, index, baseMs / 2 ** 32, baseMs, appendedMs / 2 ** 32, appendedMs);
  if (storedSize === 0) return null;
  return {
    bytes: memory.subarray(AT_OUTPUT, memory.readInt32LE(AT_OUTPUT_END)),
    storedSize,
    nextIndex: memory.readInt32LE(AT_NEXT_INDEX),
    timeDeltaMax: memory.readInt32LE(AT_DELTA_MAX),
  };
}

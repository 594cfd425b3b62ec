// Builds a WebAssembly module from expressions, so that the repository needs no binary and no compiler.
// The opcodes are those of the specification's binary format. All values are i32, except in the 128-bit operations.

/** Nested lists of bytes. */
export type Code = readonly (number | Code)[];
/** A number stands for a constant. */
export type Value = number | Code;
/** A variable, which is also the expression for its value. */
export type Local = Code & { set(value: Value): Code; add(value: Value): Code };
/** Returns the body of a function. `declare` adds a variable, which is 0 when the function starts. */
export type Definition = (declare: () => Local, ...parameters: Local[]) => Code;

type Operator = (first: Value, ...others: Value[]) => Code;
type Load = (address: Value, offset?: number) => Code;
type Store = (address: Value, value: Value, offset?: number) => Code;

export const PAGE_SIZE = 64 * 1024;
const PREAMBLE = [0x00, 0x61, 0x73, 0x6d, 1, 0, 0, 0];
const Section = { TYPES: 1, FUNCTIONS: 3, MEMORIES: 5, EXPORTS: 7, BODIES: 10 } as const;
const Kind = { FUNCTION: 0, MEMORY: 2 } as const;
const Type = { I32: 0x7f, FUNCTION: 0x60, NONE: 0x40 } as const;
const Op = { LOOP: 0x03, IF: 0x04, ELSE: 0x05, END: 0x0b, BRANCH: 0x0c, RETURN: 0x0f } as const;
const Variable = { GET: 0x20, SET: 0x21, CONSTANT: 0x41 } as const;
const SIMD = 0xfd;
const HAS_MAXIMUM = 1;
const UNALIGNED = 0;

/** Signed LEB128, which is also valid where the format expects an unsigned number. */
function leb128(value: number): Code {
  const rest = value >> 7;
  const isLast = rest === (value & 64 ? -1 : 0);
  return isLast ? [value & 127] : [(value & 127) | 128, leb128(rest)];
}

const flatten = (code: Code): number[] => (code as unknown[]).flat(Infinity) as number[];
const sized = (code: Code): Code => [leb128(flatten(code).length), code];
const list = (items: Code): Code => [leb128(items.length), items];
const section = (id: number, ...items: Code[]): Code => [id, sized(list(items))];
const exported = (name: string, kind: number): Code => [list([...Buffer.from(name)]), kind, 0];
const push = (value: Value): Code =>
  typeof value === 'number' ? [Variable.CONSTANT, leb128(value | 0)] : value;

function operator(...opcode: number[]): Operator {
  return (first, ...others) => [push(first), others.map((other) => [push(other), opcode])];
}

function load(...opcode: number[]): Load {
  return (address, offset = 0) => [push(address), opcode, UNALIGNED, leb128(offset)];
}

function store(...opcode: number[]): Store {
  return (address, value, offset = 0) => [push(address), push(value), opcode, UNALIGNED, leb128(offset)];
}

export const equal = operator(0x46);
export const unequal = operator(0x47);
export const signedLess = operator(0x48);
/** `less`, `greater`, `divide` and `shiftRight` are unsigned. */
export const less = operator(0x49);
export const greater = operator(0x4b);
export const add = operator(0x6a);
export const subtract = operator(0x6b);
export const divide = operator(0x6e);
export const and = operator(0x71);
export const or = operator(0x72);
export const xor = operator(0x73);
export const shiftLeft = operator(0x74);
export const signedShiftRight = operator(0x75);
export const shiftRight = operator(0x76);
export const rotateLeft = operator(0x77);
export const xor128 = operator(SIMD, 0x51);
export const leadingZeros = (value: Value): Code => [push(value), 0x67];

/** Loads and stores are little-endian. */
export const load8 = load(0x2d);
export const load16 = load(0x2f);
export const load32 = load(0x28);
export const load128 = load(SIMD, 0x00);
export const store8 = store(0x3a);
export const store32 = store(0x36);
export const store128 = store(SIMD, 0x0b);

/** Returns from the function. */
export const exit = (result: Value): Code => [push(result), Op.RETURN];

export function when(condition: Value, then: Code, otherwise: Code = []): Code {
  return [push(condition), Op.IF, Type.NONE, then, Op.ELSE, otherwise, Op.END];
}

export function repeatWhile(condition: Value, body: Code): Code {
  return [Op.LOOP, Type.NONE, when(condition, [body, Op.BRANCH, 1]), Op.END];
}

/** Copies 16 bytes per step and advances `to`. It reads and overwrites up to 16 bytes beyond the ranges. */
export function copy(declare: () => Local, from: Value, to: Local, size: Value): Code {
  const done = declare();
  return [
    store128(to, load128(from)),
    done.set(16),
    repeatWhile(less(done, size), [store128(add(to, done), load128(add(from, done))), done.add(16)]),
    to.add(size),
  ];
}

/** Returns a module that exports the function as `run`, and a `memory` that cannot grow. */
export function assemble(define: Definition, pageCount: number): Uint8Array {
  let localCount = 0;
  const declare = (): Local => local(localCount++);
  const parameters = Array.from({ length: define.length - 1 }, declare);
  const code = define(declare, ...parameters);
  const variables = list([[leb128(localCount - parameters.length), Type.I32]]);
  const module = [
    PREAMBLE,
    section(Section.TYPES, [Type.FUNCTION, list(parameters.map(() => Type.I32)), list([Type.I32])]),
    section(Section.FUNCTIONS, [0]),
    section(Section.MEMORIES, [HAS_MAXIMUM, leb128(pageCount), leb128(pageCount)]),
    section(Section.EXPORTS, exported('run', Kind.FUNCTION), exported('memory', Kind.MEMORY)),
    section(Section.BODIES, sized([variables, code, push(0), Op.END])),
  ];
  return Uint8Array.from(flatten(module));
}

function local(index: number): Local {
  const get = [Variable.GET, leb128(index)];
  const set = (value: Value): Code => [push(value), Variable.SET, leb128(index)];
  return Object.assign(get, { set, add: (value: Value): Code => set(add(get, value)) });
}

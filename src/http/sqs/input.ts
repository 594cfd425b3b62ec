// Parses the JSON parameters of a request. The type of each parameter is checked when it is read.
import { isUtf8 } from 'node:buffer';
import { parseJson } from '../../wire/json-shapes.ts';
import type { Call } from '../call.ts';
import { jsonOf } from '../json-body.ts';
import type { JsonValue } from '../../text/json.ts';
import { kindOf, partsOf } from '../../text/json.ts';
import { invalid, invalidValue, missing } from './errors.ts';

/**
 * One operation of the API. It resolves with the response body, or rejects with an error that `sqsErrorOf`
 * accepts.
 */
export type Action = (call: Call, input: Input) => Promise<object>;

/** The maximum size of one message, and of all messages in a batch together. */
export const MESSAGE_SIZE_MAX = 1024 * 1024;

/** JSON escaping can expand one byte to six. */
const BODY_SIZE_MAX = 6 * MESSAGE_SIZE_MAX + 64 * 1024;
/**
 * JSON.parse can use twenty times the size of the text in heap, so the values in a larger body are counted
 * before parsing.
 */
const UNCOUNTED_SIZE_MAX = 64 * 1024;
const VALUES_MAX = 10_000;
const DEPTH_MAX = 6;

/** Typed access to the parameters. Each method can throw SqsError. A null parameter is treated as absent. */
export class Input {
  readonly #members: Readonly<Record<string, unknown>>;

  constructor(name: string, value: unknown) {
    if (typeof value !== 'object' || value === null || Array.isArray(value)) {
      throw invalid(`${name} must be a JSON object.`);
    }
    this.#members = value as Record<string, unknown>;
  }

  text(name: string): string | undefined {
    const value = this.value(name);
    return value === undefined ? undefined : textOf(name, value);
  }

  requiredText(name: string): string {
    const text = this.text(name);
    if (!text) throw missing(name);
    return text;
  }

  /**
   * Reads an integer. A string of digits is accepted too, because some SDKs send the caller's string
   * unchanged.
   */
  whole(name: string, min: number, max: number): number | undefined {
    const value = this.value(name);
    if (value === undefined) return undefined;
    const number = integerOf(value);
    if (number >= min && number <= max) return number;
    throw invalidValue(name, value, `${name} must be >= ${min} and <= ${max}.`);
  }

  list(name: string): unknown[] {
    const value = this.value(name) ?? [];
    if (!Array.isArray(value)) throw invalidValue(name, value, 'Must be a list.');
    return value;
  }

  texts(name: string): string[] {
    return this.list(name).map((item) => textOf(name, item));
  }

  /** Reads a map. An empty list is accepted too, because PHP encodes an empty map that way. */
  map(name: string): [string, unknown][] {
    const value = this.value(name) ?? [];
    if (Array.isArray(value) && value.length === 0) return [];
    return Object.entries(new Input(name, value).#members);
  }

  textMap(name: string): Map<string, string> {
    return new Map(this.map(name).map(([key, value]) => [key, textOf(name, value)]));
  }

  value(name: string): unknown {
    return this.#members[name] ?? undefined;
  }
}

function textOf(name: string, value: unknown): string {
  if (typeof value === 'string') return value;
  if (typeof value === 'number' || typeof value === 'boolean') return String(value);
  throw invalidValue(name, value, 'Must be a string.');
}

/** Converts an integer or a string of digits to a number. Returns NaN for anything else. */
export function integerOf(value: unknown): number {
  if (typeof value === 'string') return /^\d{1,15}$/.test(value) ? Number(value) : Number.NaN;
  return Number.isInteger(value) ? (value as number) : Number.NaN;
}

export async function readInput(call: Call): Promise<Input> {
  const body = await call.body(BODY_SIZE_MAX);
  const what = 'The body';
  if (body.length === 0) return new Input(what, {});
  if (body.length > UNCOUNTED_SIZE_MAX && countValues(jsonOf(body, what), 0) > VALUES_MAX) {
    throw invalid(`${what} has more than ${VALUES_MAX} values, or more than ${DEPTH_MAX} levels.`);
  }
  const value = isUtf8(body) ? parseJson(body.toString()) : undefined;
  // `jsonOf` throws an error that gives the position of the mistake.
  if (value === undefined) jsonOf(body, what);
  return new Input(what, value);
}

/** Counts JSON values recursively. Stops once the count exceeds VALUES_MAX. */
function countValues(value: JsonValue, depth: number): number {
  if (depth > DEPTH_MAX) return Infinity;
  const kind = kindOf(value);
  let count = 1;
  for (const part of kind === 'object' || kind === 'array' ? partsOf(value, VALUES_MAX) : []) {
    count += countValues(part, depth + 1);
    if (count > VALUES_MAX) break;
  }
  return count;
}

// The fields of a JSON body and the parameters of a query. One table says how each is checked, and how the
// OpenAPI document describes it, so the two cannot drift apart.
import { type JsonValue, membersOf, parsed } from '../text/json.ts';
import { tryOr } from '../wire/errors.ts';
import { U64_MAX } from '../wire/limits.ts';
import type { Call } from './call.ts';
import { HttpError, quoted } from './http-error.ts';
import { jsonOf } from './json-body.ts';
import { afterByteOrderMark } from './new-batch.ts';

/** The maximum size of a body that holds settings or a position. */
const FIELDS_SIZE_MAX = 16 * 1024;

/** JSON Schema. */
export type Schema = Readonly<Record<string, unknown>>;

export interface Field<T> {
  readonly schema: Schema;
  /** Describes the accepted values, for error messages. */
  readonly expected: string;
  /** Returns undefined if the value is invalid. */
  read(value: unknown): T | undefined;
}

export type Fields = Readonly<Record<string, Field<unknown>>>;
export type Values<F extends Fields> = { [Name in keyof F]?: F[Name] extends Field<infer T> ? T : never };

export function whole(description: string, minimum = 0, maximum = U64_MAX): Field<number> {
  const fits = (value: number): boolean => Number.isInteger(value) && value >= minimum && value <= maximum;
  return {
    schema: { type: 'integer', minimum, maximum, description },
    expected: `a whole number from ${minimum} to ${maximum}`,
    read: (value) => (typeof value === 'number' && fits(value) ? value : undefined),
  };
}

/** An integer within bounds, or 0. */
export function wholeOrZero(description: string, minimum: number, maximum = U64_MAX): Field<number> {
  const { expected, read } = whole(description, minimum, maximum);
  return {
    schema: { type: 'integer', anyOf: [{ const: 0 }, { minimum, maximum }], description },
    expected: `0, or ${expected}`,
    read: (value) => (value === 0 ? 0 : read(value)),
  };
}

export function flag(description: string): Field<boolean> {
  return {
    schema: { type: 'boolean', description },
    expected: 'true or false',
    read: (value) => (typeof value === 'boolean' ? value : undefined),
  };
}

export function oneOf<const T extends string | number>(description: string, choices: readonly T[]): Field<T> {
  return {
    schema: { type: typeof choices[0] === 'string' ? 'string' : 'integer', enum: choices, description },
    expected: `one of ${choices.join(', ')}`,
    read: (value) => choices.find((choice) => choice === value),
  };
}

/** A string that matches `pattern`, converted by `convert`. `convert` may throw RangeError to reject it. */
export function text<T>(
  description: string,
  pattern: RegExp,
  expected: string,
  convert: (text: string) => T | undefined,
): Field<T> {
  return {
    schema: { type: 'string', pattern: pattern.source, description },
    expected,
    read(value) {
      return tryOr(
        () => (typeof value === 'string' && pattern.test(value) ? convert(value) : undefined),
        undefined,
        RangeError,
      );
    },
  };
}

export const LOG_UID = text(
  'Only if the log has this identity, and is not a later one of the same name.',
  /^[0-9a-f]{32}$/,
  '32 hex digits',
  (hex) => Buffer.from(hex, 'hex'),
);

/**
 * Parses the query. Rejects unknown names, so that a misspelled condition is not ignored. Throws HttpError
 * 400.
 */
export function queryOf<F extends Fields>({ query }: Call, fields: F): Values<F> {
  if (query.size === 0) return {};
  const values: Record<string, unknown> = {};
  for (const [name, given] of query) {
    const field = fieldOf(fields, name, 'parameter');
    if (name in values) throw new HttpError(400, `${name} is given twice`);
    const isNumber = field.schema.type === 'integer' && /^\d+$/.test(given);
    values[name] = readField(field, name, isNumber ? Number(given) : given);
  }
  return values as Values<F>;
}

/**
 * Parses the body as a JSON object, whatever its Content-Type. An empty body has no fields. Rejects with
 * HttpError.
 */
export async function bodyOf<F extends Fields>(call: Call, fields: F): Promise<Values<F>> {
  const body = await call.body(FIELDS_SIZE_MAX);
  if (body.length === 0) return {};
  const json = jsonOf(body.subarray(afterByteOrderMark(body)), 'the body');
  const object = parsed(json);
  if (typeof object !== 'object' || object === null || Array.isArray(object)) {
    throw new HttpError(
      400,
      `the body must be a JSON object; its fields are ${Object.keys(fields).join(', ')}`,
    );
  }
  return valuesOf(membersOf(json, FIELDS_SIZE_MAX), fields);
}

/** Reads the members of a JSON object. Throws HttpError 400. */
export function valuesOf<F extends Fields>(members: readonly [JsonValue, JsonValue][], fields: F): Values<F> {
  const values: Record<string, unknown> = {};
  for (const [written, given] of members) {
    const name = parsed(written) as string;
    const field = fieldOf(fields, name, 'field');
    if (name in values) throw new HttpError(400, `${name} is given twice`);
    values[name] = readField(field, name, parsed(given));
  }
  return values as Values<F>;
}

/**
 * Rejects a body on a request that takes its conditions in the query, so that a condition there is not
 * ignored.
 */
export async function refuseBody(call: Call): Promise<void> {
  if ((await call.body(FIELDS_SIZE_MAX)).length === 0) return;
  throw new HttpError(400, `${call.request.method} must have no body: put conditions in the query`);
}

function fieldOf(fields: Fields, name: string, kind: string): Field<unknown> {
  if (Object.hasOwn(fields, name)) return fields[name]!;
  const known = Object.keys(fields).join(', ') || 'none';
  throw new HttpError(400, `there is no ${kind} ${quoted(name)}; this request accepts ${known}`);
}

function readField(field: Field<unknown>, name: string, given: unknown): unknown {
  const value = field.read(given);
  if (value === undefined) throw new HttpError(400, `${name} is not accepted; expected ${field.expected}`);
  return value;
}

// Encodes, decodes and validates the JSON values of tasks.
import { types } from 'node:util';
import { withExactIntegers } from '../json.ts';
import type { TaskSchema } from './types.ts';

/** Returns undefined for undefined. @throws TypeError for a value whose content JSON would lose. */
export function toJson(what: string, value: unknown): string | undefined {
  try {
    return JSON.stringify(value, refuseLoss);
  } catch (error) {
    throw new TypeError(`${what} must be JSON: ${(error as Error).message}`);
  }
}

function refuseLoss(key: string, part: unknown): unknown {
  const type = typeof part;
  if (type === 'number' && !Number.isFinite(part)) throw new TypeError(`it contains ${part}`);
  if (key === '' && (type === 'function' || type === 'symbol')) throw new TypeError(`it is a ${type}`);
  if (type === 'object' && (types.isMap(part) || types.isSet(part) || types.isPromise(part)))
    throw new TypeError(`it contains a ${part[Symbol.toStringTag]}`);
  return part;
}

/** Returns undefined for an absent or empty text. @throws SyntaxError */
export function fromJson(json: Buffer | string | null | undefined): unknown {
  const text = json?.toString();
  return text ? withExactIntegers(JSON.parse(text), text) : undefined;
}

/** Returns the schema's output. If the input is invalid, rejects with the error that `refuse` creates. */
export async function validate(
  schema: TaskSchema,
  input: unknown,
  refuse: (problem: string) => Error,
): Promise<unknown> {
  const result = await schema['~standard'].validate(input);
  if (!result.issues) return result.value;
  const problems = Array.from(result.issues, ({ message, path = [] }) => {
    const names = Array.from(path, (part) => String(typeof part === 'object' ? part.key : part));
    return names.length === 0 ? message : `${names.join('.')}: ${message}`;
  });
  throw refuse(problems.join('; '));
}

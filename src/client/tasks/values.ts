// Encodes, decodes and validates the JSON values of tasks.
import { stringifyExactly, withExactIntegers } from '../json.ts';
import { lossChecker, type Replacer } from '../json-loss.ts';
import { fitsHeader, LossCollector, plainCopyOf } from './lost-fields.ts';
import type { TaskSchema } from './types.ts';

/** The header of a job that describes what JSON has removed from its input. */
export const LOST_HEADER = 'sidelog-task-lost';

export interface EncodedValue {
  /** Undefined for undefined. */
  readonly json: string | undefined;
  /** Describes what JSON has removed, if anything. */
  readonly lost: string | null;
}

/** The caller can still correct an input, so a part that JSON would empty is refused. @throws TypeError */
export function encodeInput(what: string, value: unknown): EncodedValue {
  return encodeForHeader(what, value, lossChecker());
}

/** The step has already had its effect, so anything that JSON can encode is accepted. @throws TypeError */
export function encodeStepValue(what: string, value: unknown): EncodedValue {
  return encodeWith(what, value, (losses) => stringifyExactly(value, losses.replacer()));
}

/** Encodes a value whose description is stored in a header, and therefore has a size limit. */
function encodeForHeader(what: string, value: unknown, check: Replacer): EncodedValue {
  const encoded = encodeWith(what, value, (losses) => JSON.stringify(value, losses.replacer(check)));
  if (encoded.lost === null || fitsHeader(encoded.lost)) return encoded;
  throw new TypeError(`${what} must be JSON: JSON removes too many different fields from it; use plain data`);
}

function encodeWith(
  what: string,
  value: unknown,
  stringify: (losses: LossCollector) => string | undefined,
): EncodedValue {
  try {
    const plain = plainCopyOf(value);
    if (plain !== undefined) return { json: JSON.stringify(plain), lost: null };
    const losses = new LossCollector();
    const json = stringify(losses);
    return { json, lost: losses.describe(json) };
  } catch (error) {
    throw new TypeError(`${what} must be JSON: ${(error as Error).message}`);
  }
}

/** `onEmptied` gets the kind of each object that JSON turns into `{}`. @throws TypeError for any other loss. */
export function encodeOutput(what: string, value: unknown, onEmptied: (kind: string) => void): EncodedValue {
  return encodeForHeader(what, value, lossChecker(onEmptied));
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

// Encodes, decodes and validates the JSON values of tasks.
import { withExactIntegers } from '../json.ts';
import { lossChecker } from '../json-loss.ts';
import type { TaskSchema } from './types.ts';

/**
 * Returns undefined for undefined. `onEmptied` accepts an object that JSON turns into `{}`, and gets its kind.
 * @throws TypeError for a value whose content JSON would lose.
 */
export function toJson(what: string, value: unknown, onEmptied?: (kind: string) => void): string | undefined {
  try {
    return JSON.stringify(value, lossChecker(onEmptied));
  } catch (error) {
    throw new TypeError(`${what} must be JSON: ${(error as Error).message}`);
  }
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

// Command lines: `--name value`, `--name=value`, flags, and what is left over.
import * as util from 'node:util';

/** The command line is wrong: exit code 2. */
export class UsageError extends Error {
  override name = 'UsageError';
}

export interface Args {
  readonly words: readonly string[];
  /** What follows `--`. */
  readonly rest: readonly string[];
  text(name: string): string | null;
  list(name: string): string[];
  number(name: string, fallback: number): number;
  /** A whole number from `min` to `max`. */
  whole(name: string, fallback: number, min: number, max?: number): number;
  flag(name: string): boolean;
}

/** Writes or makes what the command line names; @throws UsageError when that cannot be. */
export function write<T>(work: () => T): T {
  try {
    return work();
  } catch (error) {
    if (typeof (error as NodeJS.ErrnoException).syscall === 'string') throw new UsageError((error as Error).message);
    throw error;
  }
}

/** @param valued options that take a value, @param flags those that take none, @param wordsMax how many words may stand beside them. */
export function parseArgs(argv: readonly string[], valued: readonly string[], flags: readonly string[], wordsMax = 0): Args {
  const cut = argv.indexOf('--');
  const { values, positionals: words } = parseOwn(cut < 0 ? argv : argv.slice(0, cut), valued, flags);
  if (words.length > wordsMax) throw new UsageError(`${words[wordsMax]}: nothing is expected here`);
  const texts = (name: string): string[] => (values[name] ?? []) as string[];
  const number = (name: string, fallback: number): number => {
    const text = texts(name).at(-1);
    if (text === undefined) return fallback;
    const value = Number(text);
    if (text.trim() === '' || !Number.isFinite(value) || value < 0) throw new UsageError(`--${name} wants a number, not ${text || 'nothing'}`);
    return value;
  };
  return {
    words,
    rest: cut < 0 ? [] : argv.slice(cut + 1),
    text: (name) => texts(name).at(-1) ?? null,
    list: (name) => texts(name).flatMap((value) => value.split(',')).filter((value) => value !== ''),
    number,
    whole: (name, fallback, min, max = Number.MAX_SAFE_INTEGER) => {
      const value = number(name, fallback);
      if (!Number.isInteger(value) || value < min || value > max) {
        throw new UsageError(`--${name} wants a whole number ${max === Number.MAX_SAFE_INTEGER ? `from ${min}` : `from ${min} to ${max}`}, not ${value}`);
      }
      return value;
    },
    flag: (name) => name in values,
  };
}

function parseOwn(
  args: readonly string[],
  valued: readonly string[],
  flags: readonly string[],
): { values: Record<string, unknown>; positionals: string[] } {
  const options = Object.fromEntries([
    ...valued.map((name) => [name, { type: 'string', multiple: true }]),
    ...flags.map((name) => [name, { type: 'boolean' }]),
  ]);
  try {
    return util.parseArgs({ args: [...args], options, allowPositionals: true });
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    if (code !== 'ERR_PARSE_ARGS_UNKNOWN_OPTION') throw new UsageError(message);
    // Node's advice after the first sentence is about `--`, which has another meaning here.
    const known = Object.keys(options).map((name) => `--${name}`);
    throw new UsageError(`${message.split('. ')[0]}; the options are ${known.join(' ') || 'none'}`);
  }
}

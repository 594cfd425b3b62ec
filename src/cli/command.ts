// What every command has in common: its description, its options, and how it fails. A command prints no
// stack trace for an error that the user can correct: it throws CliError.
import { parseArgs } from 'node:util';
import { nearest } from '../text/nearest.ts';

/** Exit codes of every command; documented in `sidelog --help` and docs/reference/logs.md. */
export const Exit = { ok: 0, failed: 1, usage: 2, unreachable: 3, interrupted: 130 } as const;
/** One of `Exit`, or that of the app which `sidelog run` ran. */
export type ExitCode = number;

/** A failure whose message is one line for the user, with what to do about it. */
export class CliError extends Error {
  override name = 'CliError';
  readonly exitCode: ExitCode;

  constructor(message: string, exitCode: ExitCode = Exit.failed, options?: ErrorOptions) {
    super(message, options);
    this.exitCode = exitCode;
  }
}

export interface OptionSpec {
  readonly type: 'string' | 'boolean';
  readonly short?: string;
  readonly multiple?: boolean;
  /** A repetition is an error. By default the last value applies. */
  readonly once?: boolean;
  /** Placeholder of the value in the help. */
  readonly hint?: string;
  /** Values that shell completion offers, where the hint does not list them. */
  readonly choices?: readonly string[];
  /** The value when the option is given without one. */
  readonly implied?: string;
  readonly help: string;
  /** In the help, a group of options with this heading begins here. */
  readonly heading?: string | undefined;
  /** The help does not list the option. */
  readonly unlisted?: boolean;
}

export type OptionSpecs = Readonly<Record<string, OptionSpec>>;

export interface Command {
  readonly name: string;
  /** What follows the name in the usage line. */
  readonly operands?: string;
  readonly summary: string;
  /** Paragraphs of help after the options. */
  readonly details?: string;
  readonly options: OptionSpecs;
  /** Least and most operands; none by default. */
  readonly arity?: readonly [number, number];
  /** LOG may be one of the server's own logs, whose names begin with `$`. */
  readonly acceptsHiddenLog?: boolean;
  run(input: CommandInput): Promise<ExitCode>;
}

export type OptionValues = Record<string, string | boolean | Array<string | boolean> | undefined>;

export interface CommandInput {
  readonly values: OptionValues;
  readonly operands: readonly string[];
  /** The last operands, which followed `--` and so have no special meaning. */
  readonly literals?: readonly string[];
}

/** Parses the arguments after the command's name. Throws CliError (usage). */
export function parseCommand(command: Command, args: readonly string[]): CommandInput {
  const options: Record<string, { type: 'string' | 'boolean'; short?: string; multiple?: boolean }> = {};
  for (const [name, spec] of Object.entries(command.options)) {
    options[name] = { type: spec.type, ...(spec.short ? { short: spec.short } : {}), ...(spec.multiple ? { multiple: true } : {}) };
  }
  let parsed;
  try {
    parsed = parseArgs({ args: withImplied(command, args), options, allowPositionals: true, strict: true, tokens: true });
  } catch (error) {
    // Only the first sentence: the advice after it does not fit here.
    const [said] = (error as Error).message.split(/\. |\.?\n/);
    const unknown = /^Unknown option '--([^']+)'/.exec(said!)?.[1];
    const meant = unknown === undefined ? null : intendedOption(command, unknown);
    if (meant !== null) throw new CliError(`${said}; did you mean --${meant}?`, Exit.usage);
    const isNumber = /^Unknown option '-[\d.]/.test(said!);
    const negative = isNumber ? args.find((arg) => /^-[\d.]/.test(arg)) : undefined;
    if (negative !== undefined && command.operands?.includes('VALUE') === true) {
      const advice = `a value that begins with a dash goes last, after two dashes: -- ${negative}`;
      throw new CliError(`${said}; ${advice}`, Exit.usage);
    }
    const ambiguous = /^Option '(?:-\w, )?(--[\w-]+)/.exec(said!);
    const dash = said!.includes('ambiguous') && ambiguous !== null ? `: a value that begins with a dash is given as ${ambiguous[1]}=VALUE` : '';
    throw new CliError(`${said}${dash}; see: sidelog ${command.name} --help`, Exit.usage);
  }
  for (const [name, { once }] of Object.entries(command.options)) {
    if (once && parsed.tokens.filter((token) => token.kind === 'option' && token.name === name).length > 1) {
      throw new CliError(`--${name} must be given only once: run the command for each value`, Exit.usage);
    }
  }
  const [least, most] = command.arity ?? [0, 0];
  if (parsed.positionals.length < least || parsed.positionals.length > most) {
    const extra = parsed.positionals[most];
    // A URL may hold a password or a key.
    const shown = extra?.replace(/:\/\/.*/s, '://…');
    const what = extra === undefined ? 'something is missing' : `"${shown}" is one too many`;
    throw new CliError(`${what}; ${usageLine(command)}`, Exit.usage);
  }
  const literals = args.includes('--') ? args.slice(args.indexOf('--') + 1) : [];
  return { values: parsed.values as OptionValues, operands: parsed.positionals, literals };
}

/** `args` with the values that options imply where none follows them. */
function withImplied({ options }: Command, args: readonly string[]): string[] {
  const optionsEnd = args.includes('--') ? args.indexOf('--') : args.length;
  return args.map((arg, i) => {
    const implied = i < optionsEnd && arg.startsWith('--') ? options[arg.slice(2)]?.implied : undefined;
    const hasValue = args[i + 1]?.startsWith('-') === false;
    return implied === undefined || hasValue ? arg : `${arg}=${implied}`;
  });
}

/** The nearest spelling would mislead for these options: `--memory-budget` is not what `--memory-limit` was. */
const REPLACED_OPTIONS: ReadonlyMap<string, string> = new Map([
  ['from', 'to'],
  ['offset', 'from'],
  ['memory-limit', 'write-buffer'],
]);

function intendedOption(command: Command, unknown: string): string | null {
  const replacement = REPLACED_OPTIONS.get(unknown);
  if (replacement !== undefined && replacement in command.options) return replacement;
  return nearest(unknown, listed(command).map(([name]) => name));
}

/** The options that the help shows. */
export function listed({ options }: Command): [string, OptionSpec][] {
  return Object.entries(options).filter(([, { unlisted }]) => unlisted !== true);
}

export function usageLine({ name, operands = '', options }: Command): string {
  // Behind `--` no options are read.
  const end = operands.includes('-- ') ? operands.indexOf('-- ') : operands.length;
  const hasOptions = Object.keys(options).length > 0;
  const words = [operands.slice(0, end).trim(), hasOptions ? '[OPTIONS]' : '', operands.slice(end)];
  return `usage: sidelog ${[name, ...words].filter((word) => word !== '').join(' ')}`;
}

/** `-n, --count N` */
export function flagOf(name: string, { short, type, implied, hint = 'VALUE' }: OptionSpec): string {
  const value = implied === undefined || hint.startsWith('[') ? hint : `[${hint}]`;
  return `${short ? `-${short}, ` : ''}--${name}${type === 'string' ? ` ${value}` : ''}`;
}

const HELP_COLUMNS = 100;
const FLAG_COLUMNS_MAX = 30;

/** The text of `sidelog COMMAND --help`. */
export function commandHelp(command: Command): string {
  const rows = listed(command).map(([name, spec]) => [flagOf(name, spec), spec] as const);
  const width = Math.min(FLAG_COLUMNS_MAX, Math.max(0, ...rows.map(([flag]) => flag.length)) + 2);
  const below = `\n  ${' '.repeat(width)}`;
  const line = new RegExp(`\\S.{0,${HELP_COLUMNS - width - 3}}(?= |$)|\\S+`, 'g');
  const lines = rows.flatMap(([flag, { heading, help }], i) => [
    ...(i === 0 || heading !== undefined ? ['', `${heading ?? 'options'}:`] : []),
    `  ${flag.length < width ? flag.padEnd(width) : flag + below}${help.match(line)!.join(below)}`,
  ]);
  return [
    usageLine(command),
    '',
    command.summary,
    ...lines,
    ...(command.details === undefined ? [] : ['', command.details]),
    '',
  ].join('\n');
}

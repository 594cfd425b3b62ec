// Tells Unix times from offsets in --from and --until, which accept both.
import { type Client, ErrorCode, SidelogError } from '../../client/client.ts';
import { meansUnixMs, unixTimeUnit } from '../../text/units.ts';
import { CliError, Exit } from '../command.ts';
import { explain } from '../connection.ts';
import type { Moment } from './moment.ts';

/** How far beyond the log's end an offset may be if it could also be a Unix time. */
const OFFSETS_AHEAD_MAX = 100_000_000;

export interface Until {
  readonly offset?: number | 'end';
  readonly time?: Moment;
}

/**
 * Turns Unix milliseconds into a time, unless the log has offsets of that length. Throws CliError (usage) for Unix
 * seconds, unless the log's end is near, because many logs reach ten digits. `log` is null for a topic, which has no
 * offsets of its own.
 */
export async function resolveUntil(client: Client, log: string | null, until: Until): Promise<Until> {
  const { offset } = until;
  if (typeof offset !== 'number' || unixTimeUnit(offset) === null) return until;
  const end = log === null ? 0 : (await client.fetch(log, { from: 'next', linearizable: true })).committedEnd;
  if (meansUnixMs(offset, end)) return { time: { atMs: offset } };
  if (log !== null && offset > end + OFFSETS_AHEAD_MAX) {
    const problem = `--until ${offset} would be an offset far beyond the end of log "${log}"`;
    throw new CliError(problem + timeAdvice('until', offset), Exit.usage);
  }
  return until;
}

/** Returns a suffix for a message about an offset that could be a Unix time, or ''. */
export function timeAdvice(option: 'from' | 'until', offset: number): string {
  const unit = unixTimeUnit(offset);
  if (unit === null) return '';
  const time = new Date(unit === 'seconds' ? offset * 1000 : offset).toISOString();
  return `; if you meant Unix ${unit}, use --${option === 'from' ? 'since' : option} ${time}`;
}

/** Adds `timeAdvice` to the error for a --from beyond the end of the log. Returns any other error unchanged. */
export function explainOffset(offset: number | undefined, error: unknown): unknown {
  if (!(error instanceof SidelogError) || error.code !== ErrorCode.OFFSET_OUT_OF_RANGE) return error;
  if (offset === undefined || offset <= (error.detail.range?.committedEnd ?? Infinity)) return error;
  const explained = explain(error);
  if (!(explained instanceof CliError)) return error;
  return new CliError(explained.message + timeAdvice('from', offset), explained.exitCode, { cause: error });
}

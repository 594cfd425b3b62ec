// The output of `sidelog position seek`: a row for each partition on stdout, and warnings and the undo command on stderr.
import type { OptionValues } from '../command.ts';
import { type Columns, counted, printRows } from '../output/output.ts';
import { writeStderr, writeWarning } from '../output/stdout.ts';
import type { Move, Seek } from './plan.ts';

/** The number of partitions that a warning names. */
const NAMES_SHOWN_MAX = 6;

export type Result = 'dry run' | 'moved' | 'unchanged' | 'not moved' | 'unknown';
export type Outcome = Move & { readonly result: Result };

type Row = Pick<Outcome, 'log' | 'previous' | 'offset' | 'result'> & { readonly lag: number | null };

const COLUMNS: Columns<Row> = {
  LOG: ({ log }) => log,
  PREVIOUS: ({ previous }) => previous ?? 'none',
  NEW: ({ offset }) => offset ?? 'none',
  CHANGE: describeChange,
  'RECORDS BEHIND': ({ lag }) => lag ?? '-',
  RESULT: ({ result }) => result,
};

function describeChange({ previous, offset }: Row): string {
  if (previous === null || offset === null || previous === offset) return '-';
  return offset < previous ? `replays ${previous - offset}` : `skips ${offset - previous}`;
}

export function printOutcomes(values: OptionValues, name: string, outcomes: readonly Outcome[]): void {
  const rows = outcomes.map(({ log, partition, previous, offset, committedEnd, result }) => {
    const lag = offset === null ? null : Math.max(0, committedEnd - offset);
    return { log, ...(partition !== null && { partition }), name, previous, offset, lag, result };
  });
  printRows(values, rows, COLUMNS, 'No partition is online.');
}

/** Prints the command that restores the positions which have changed, or may have. */
export function printUndo(log: string, name: string, outcomes: readonly Outcome[]): void {
  // No command restores a soft position.
  const changed = outcomes.filter(
    ({ result, deletesSoft }) => !deletesSoft && (result === 'moved' || result === 'unknown'),
  );
  if (changed.length === 0) return;
  const where = changed.map(({ partition, previous }) => `${partition ?? 0}=${previous ?? 'none'}`).join(',');
  // After two dashes, a name may begin with one.
  const operands = `${/^-/.test(log) || /^-/.test(name) ? '-- ' : ''}${log} ${name} ${where}`;
  writeStderr(`sidelog: to undo this, run: sidelog position seek ${operands}\n`);
}

export function namesOf(moves: readonly Move[]): string {
  return moves.length > NAMES_SHOWN_MAX
    ? counted(moves.length, 'partition')
    : moves.map(({ log }) => log).join(', ');
}

/** Warns where the consumer will not get what the operator may expect. `nowMs` is the server's time. */
export function warnOfRange(seek: Seek, moves: readonly Move[], nowMs: number): void {
  const { timeMs, target, name, isKafka, isCompacted } = seek;
  const warnOf = (applies: (move: Move) => boolean, describe: (names: string) => string): void => {
    const affected = moves.filter(applies);
    if (affected.length > 0) writeWarning(describe(namesOf(affected)));
  };
  warnOf(
    ({ offset, logStart }) => timeMs !== undefined && logStart > 0 && offset === logStart,
    (names) =>
      `records since that time may have been deleted from ${names}, so the position is at the start there`,
  );
  warnOf(
    ({ previous, offset, logStart }) => timeMs !== undefined && offset! > Math.max(previous ?? 0, logStart),
    (names) => `"${name}" has not committed all earlier records in ${names}, and skips them after this move`,
  );
  warnOf(
    ({ offset, logStart }) => offset !== null && offset < logStart,
    (names) => `the offset is below the start of ${names}, so the consumer will fail or reset its position`,
  );
  warnOf(
    ({ isOrdered, offset }) => isOrdered && !isKafka && offset !== null && target.kind !== 'list',
    (names) => `Kafka's clients see other offsets in ${names}: if "${name}" is a Kafka group, add --kafka`,
  );
  if (timeMs !== undefined && timeMs > nowMs)
    writeWarning(`${new Date(timeMs).toISOString()} is in the future, so the position is at the current end`);
  if (isCompacted && timeMs !== undefined)
    writeWarning('the log is compacted, so a replay omits the values that compaction has removed');
}

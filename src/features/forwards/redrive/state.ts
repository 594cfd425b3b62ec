// Pure state transitions for a forward's dead letters. A dead letter is identified by its offset in the
// dead-letter log, and is either waiting, queued for resending, or closed.
//
// Invariant: a closed dead letter is never queued again, so each is resent at most once. If the upstream
// rejects it again, a new dead letter replaces it.
import type {
  DeadLogMark,
  LetterSets,
  Range,
  RedriveState,
  Restore,
} from '../../../replica/modules/forwards/forward-redrive.ts';
import { NO_REDRIVE } from '../../../replica/modules/forwards/forward-redrive.ts';
import type { ForwardRow } from '../../../replica/modules/forwards/forwards.ts';
import { NONE } from '../../../wire/limits.ts';
import { dyingLetters } from '../dead-letters/dying.ts';
import { difference, has, only, sizeOf, union } from './ranges.ts';

/**
 * Handling dead letters out of order fragments the sets. This limit on the ranges of each kind keeps a state
 * change small.
 */
export const RANGES_MAX = 500;
const RESTORES_MAX = 16;

export const LETTER_KINDS = ['ordinary', 'partial'] as const;
export type LetterKind = (typeof LETTER_KINDS)[number];

export interface LetterRef {
  readonly letter: number;
  readonly kind: LetterKind;
}

export function isClosed(state: RedriveState, { letter, kind }: LetterRef): boolean {
  return has(state[kind].closed, letter);
}

export function isQueued(state: RedriveState, { letter, kind }: LetterRef): boolean {
  return has(state[kind].queued, letter);
}

/** Returns the number of queued offsets. Some of them may not hold a dead letter to send. */
export function queuedCount(state: RedriveState): number {
  return sizeOf(state.ordinary.queued) + sizeOf(state.partial.queued);
}

/** The lowest offset of the dead-letter log that is queued, or NONE. */
export function lowestQueued({ ordinary, partial }: RedriveState): number {
  const lowest = Math.min(ordinary.queued[0]?.from ?? Infinity, partial.queued[0]?.from ?? Infinity);
  return lowest === Infinity ? NONE : lowest;
}

export function isTooScattered(state: RedriveState): boolean {
  return LETTER_KINDS.some((kind) => state[kind].queued.length + state[kind].closed.length > RANGES_MAX);
}

export function queue(state: RedriveState, kind: LetterKind, ranges: readonly Range[]): RedriveState {
  const { queued, closed } = state[kind];
  return withSets(state, kind, { queued: difference(union(queued, ranges), closed), closed });
}

/** Lets queued dead letters wait again. `ranges` must be in ascending order. */
export function dequeue(state: RedriveState, kind: LetterKind, ranges: readonly Range[]): RedriveState {
  return withSets(state, kind, { ...state[kind], queued: difference(state[kind].queued, ranges) });
}

export function close(state: RedriveState, kind: LetterKind, ranges: readonly Range[]): RedriveState {
  const closed = union(state[kind].closed, ranges);
  return withSets(state, kind, { queued: difference(state[kind].queued, closed), closed });
}

export function closeBelow(state: RedriveState, end: number): RedriveState {
  const all = [{ from: 0, to: end }];
  return close(close(state, 'ordinary', all), 'partial', all);
}

export function queueLetters(state: RedriveState, letters: readonly LetterRef[]): RedriveState {
  return LETTER_KINDS.reduce((sofar, kind) => queue(sofar, kind, rangesOf(letters, kind)), state);
}

/** Closes dead letters that were delivered or discarded, and counts them as settled. */
export function settleLetters(state: RedriveState, letters: readonly LetterRef[]): RedriveState {
  const counted = { ...state, settled: state.settled + letters.length };
  return LETTER_KINDS.reduce((sofar, kind) => close(sofar, kind, rangesOf(letters, kind)), counted);
}

export function clearQueue(state: RedriveState): RedriveState {
  return LETTER_KINDS.reduce((sofar, kind) => withSets(sofar, kind, { ...sofar[kind], queued: [] }), state);
}

/**
 * Clears all offsets, because the dead-letter log was replaced and they would refer to different dead
 * letters.
 */
export function forgetOffsets(state: RedriveState, deadLog: DeadLogMark): RedriveState {
  return { ...clearQueue(state), deadLog, ordinary: NO_REDRIVE.ordinary, partial: NO_REDRIVE.partial };
}

/** Clears the offsets from `from` on, because the dead-letter log has lost its end and reuses them. */
export function forgetOffsetsFrom(state: RedriveState, from: number): RedriveState {
  const reused = [{ from, to: Infinity }];
  return LETTER_KINDS.reduce((sofar, kind) => {
    const { queued, closed } = sofar[kind];
    return withSets(sofar, kind, { queued: difference(queued, reused), closed: difference(closed, reused) });
  }, state);
}

/** Returns whether the log got its log_uid from a restore or undelete that the state does not record yet. */
export function lacksRestore(state: RedriveState, row: ForwardRow, logUid: string): boolean {
  return row.formerOrigins.length > 0 && state.restores[0]?.logUid !== logUid;
}

/**
 * Records in `state` that the log was restored, and how many dead letters were numbered before that. The
 * count includes dead letters that are still being written.
 */
export function noteRestore(state: RedriveState, row: ForwardRow, logUid: string): RedriveState {
  const letters = row.letters + dyingLetters(row);
  const replacements = state.replacements + Number(state.dying !== null);
  const restores = [{ logUid, letters, replacements }, ...state.restores].slice(0, RESTORES_MAX);
  return { ...state, restores };
}

/** The two sequences in which dead letters are numbered. */
type Numbering = Exclude<keyof Restore, 'logUid'>;

/**
 * A backup copies the dead-letter log after its source log, so it can contain dead letters that the restored
 * log does not know about. Their records are sent, or given up, again.
 */
export function isNewerThanLog(
  { restores }: RedriveState,
  logUid: string,
  numbering: Numbering,
  number: number,
): boolean {
  const own = restores.findIndex((restore) => restore.logUid === logUid);
  return restores.slice(0, own < 0 ? undefined : own).some((later) => number >= later[numbering]);
}

/**
 * Returns the series by which the writer deduplicates dead letters. The series changes after a restore, so
 * that a dead letter newer than the restored log is not mistaken for the one being written.
 */
export function writerSeries(
  { restores }: RedriveState,
  { series }: ForwardRow,
  numbering: Numbering,
  number: number,
): string {
  const restore = restores.find((each) => number >= each[numbering]);
  return restore === undefined ? series : `${series}/${restore.logUid}`;
}

function rangesOf(letters: readonly LetterRef[], kind: LetterKind): Range[] {
  return letters.filter((each) => each.kind === kind).map(({ letter }) => only(letter));
}

/**
 * Replaces the offset sets of one kind. If that dequeues a dead letter whose replacement is being written,
 * the replacement's sequence number is skipped, because it may already be in use.
 */
function withSets(state: RedriveState, kind: LetterKind, sets: LetterSets): RedriveState {
  const { dying, replacements } = state;
  const hasLeft = dying !== null && has(state[kind].queued, dying.letter) && !has(sets.queued, dying.letter);
  return { ...state, [kind]: sets, ...(hasLeft && { dying: null, replacements: replacements + 1 }) };
}

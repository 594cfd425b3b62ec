// A forward's redrive state: which dead letters are queued to be resent, and which are closed. The state
// exists only after `retry-dead`, `discard-dead` or a restore. The rules are in
// src/features/forwards/redrive/, and the encoding is in docs/storage-format.md.
import { type Field, list, orNull, str, struct, u64, type Values } from '../../../wire/layout.ts';

/** A range of offsets in the dead-letter log. `to` is exclusive. */
export interface Range {
  readonly from: number;
  readonly to: number;
}

/** Ranges in ascending order that neither overlap nor touch. */
export type Ranges = readonly Range[];

/** A dead letter of this kind whose offset is in neither set is waiting for an administrator. */
export interface LetterSets {
  readonly queued: Ranges;
  /** Dead letters that were resent, replaced by a newer one, discarded, or no longer exist. */
  readonly closed: Ranges;
}

/** Why the upstream rejected a record. */
export interface Rejection {
  readonly reason: string;
  /** The upstream's status, or '' if there was none. */
  readonly status: string;
  readonly answer: string;
}

/** A dead letter that was rejected again. It stays queued until its replacement is written. */
export interface DyingLetter extends Rejection {
  readonly letter: number;
}

/** A log_uid assigned by a restore or undelete, and the first dead letter numbers written under it. */
export interface Restore {
  readonly logUid: string;
  readonly letters: number;
  readonly replacements: number;
}

/**
 * Identifies the dead-letter log that the offsets refer to. Its last record shows whether a log with another
 * uid is a copy.
 */
export interface DeadLogMark {
  /** The uid in hex, or '' if none is recorded yet. */
  readonly logUid: string;
  readonly end: number;
  readonly lastAppendTime: number;
}

const NO_LETTERS: LetterSets = { queued: [], closed: [] };

export const NO_REDRIVE: RedriveState = {
  revision: 0,
  deadLog: { logUid: '', end: 0, lastAppendTime: 0 },
  ordinary: NO_LETTERS,
  partial: NO_LETTERS,
  resent: 0,
  settled: 0,
  replacements: 0,
  dying: null,
  restores: [],
};

const ranges = list(struct({ from: u64, to: u64 })) as Field<Ranges>;
const letterSets = struct({ queued: ranges, closed: ranges });

export const redriveCodec = struct({
  /** Incremented by each change. */
  revision: u64,
  deadLog: struct({ logUid: str, end: u64, lastAppendTime: u64 }),
  ordinary: letterSets,
  /** Partly accepted dead letters, which are resent only if requested explicitly. */
  partial: letterSets,
  /** The number of dead letters that the upstream has accepted. */
  resent: u64,
  /** How many of the forward's dead records are no longer waiting. */
  settled: u64,
  /** The number of the next dead letter that replaces another. */
  replacements: u64,
  dying: orNull(struct({ letter: u64, reason: str, status: str, answer: str })),
  /** Newest first. */
  restores: list(struct({ logUid: str, letters: u64, replacements: u64 })) as Field<readonly Restore[]>,
});
export type RedriveState = Readonly<Values<typeof redriveCodec>>;

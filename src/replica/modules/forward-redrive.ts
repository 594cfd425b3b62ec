// What a forward remembers of its dead letters: which are to be sent again, and which are done with. It needs
// active version 3, and exists only after `retry-dead`, `discard-dead` or a restore. The rules are in
// src/forward/redrive/; docs/storage-format.md has the bytes.
import type { Codec } from '../../wire/bytes.ts';
import { type Field, list, str, struct, u64 } from '../../wire/layout.ts';

/** Offsets of the dead-letter log, without `to`. */
export interface Range {
  readonly from: number;
  readonly to: number;
}

/** Ascending, and no two touch. */
export type Ranges = readonly Range[];

/** Offsets in neither set wait for an administrator, if they hold a letter of this kind. */
export interface LetterSets {
  readonly queued: Ranges;
  /** Sent again, replaced by a newer letter, discarded or gone. */
  readonly closed: Ranges;
}

/** Why the upstream has not taken a record. */
export interface Rejection {
  readonly reason: string;
  /** The upstream's status; '' = none. */
  readonly status: string;
  readonly answer: string;
}

/** A letter that was rejected again. It stays queued until the letter that replaces it is written. */
export interface DyingLetter extends Rejection {
  readonly letter: number;
}

/** The numbers from which letters were written under a log_uid that a restore or undelete gave the log. */
export interface Restore {
  readonly logUid: string;
  readonly letters: number;
  readonly replacements: number;
}

/** The dead-letter log that the offsets mean. Its last record tells whether a log of another uid is a copy. */
export interface DeadLogMark {
  /** In hex; '' = none yet. */
  readonly logUid: string;
  readonly end: number;
  readonly lastAppendTime: number;
}

export interface RedriveState {
  /** Rises with each change. */
  readonly revision: number;
  readonly deadLog: DeadLogMark;
  readonly ordinary: LetterSets;
  /** For partly accepted letters, which are sent again only by name. */
  readonly partial: LetterSets;
  /** Letters that the upstream has accepted. */
  readonly resent: number;
  /** Of the forward's dead records, those that no longer wait. */
  readonly settled: number;
  /** The number of the next letter that replaces another. */
  readonly replacements: number;
  readonly dying: DyingLetter | null;
  /** Newest first. */
  readonly restores: readonly Restore[];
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

/** A u8 that says whether the value follows. */
export function orNull<T>(codec: Codec<T>): Field<T | null> {
  return {
    write(w, value) {
      w.u8(Number(value !== null));
      if (value !== null) codec.write(w, value);
    },
    read: (r, field) => (r.u8(field) === 0 ? null : codec.read(r)),
  };
}

const ranges = list(struct({ from: u64, to: u64 })) as Field<Ranges>;
const letterSets = struct({ queued: ranges, closed: ranges });

export const redriveCodec: Codec<RedriveState> = struct({
  revision: u64,
  deadLog: struct({ logUid: str, end: u64, lastAppendTime: u64 }),
  ordinary: letterSets,
  partial: letterSets,
  resent: u64,
  settled: u64,
  replacements: u64,
  dying: orNull(struct({ letter: u64, reason: str, status: str, answer: str })),
  restores: list(struct({ logUid: str, letters: u64, replacements: u64 })) as Field<readonly Restore[]>,
});

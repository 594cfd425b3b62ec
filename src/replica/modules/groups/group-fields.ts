// The fields of a group and of its rows, and their layout in a snapshot.
import { RowState } from '../../../wire/groups/groups.ts';
import type { Values } from '../../../wire/layout.ts';
import { bool, list, listOf, oneOf, str, struct, u16, u32, u64, u64OrNone } from '../../../wire/layout.ts';
import { moveTask } from '../../../wire/groups/move-tasks.ts';
import { fairness, groupConfig } from './group-changes.ts';

/** Why a held row will be removed when its attempt ends. Until then, the row blocks its key. */
export const Ending = { NONE: 0, TRIMMED: 1, CANCELED: 2 } as const;
export type Ending = (typeof Ending)[keyof typeof Ending];

export type Row = Values<typeof rowCodec> & Values<typeof laterRowCodec> & Values<typeof v5RowCodec>;
export const rowCodec = struct({
  offset: u64,
  key: u64,
  /** The record's offset in the dead-letter log, or NONE if the record is read from the log itself. */
  letterOffset: u64OrNone,
  state: oneOf(RowState.WAITING, RowState.HELD, RowState.DELAYED, RowState.DYING),
  attempts: u16,
  /** The number of the row's latest claim, or 0 if it has none. */
  claim: u64,
  /** The length of the row's lease or delay. */
  ms: u32,
  /** True if the worker with the latest claim has returned the row, which it cannot do twice. */
  isGivenBack: bool,
  /** True if the row's last lease expired. */
  isSuspect: bool,
  error: str,
});

export const laterRowCodec = struct({
  offset: u64,
  /** When the row's delay or, in a queue, its lease ends, in Unix milliseconds, or 0 if unknown. */
  dueAt: u64,
  ending: oneOf(...Object.values(Ending)),
});

export const v5RowCodec = struct({
  offset: u64,
  /** True if the row got an attempt back because that attempt failed together with other jobs. */
  wasInterrupted: bool,
});

export const totalsCodec = struct({
  attempts: u64,
  redeliveries: u64,
  expiredLeases: u64,
  done: u64,
  dead: u64,
  lost: u64,
  retried: u64,
});

/** The fields that active version 3 adds to a group. */
export const laterCodec = struct({
  config: groupConfig,
  firstConfig: groupConfig,
  snoozed: u64,
  canceled: u64,
  discarded: u64,
  canceledAhead: listOf(u64),
  rows: list(laterRowCodec),
});

/** The fields that active version 4 adds to a group, apart from its rows. */
export const v4Codec = struct({ moveTasks: list(moveTask), resultsMs: u32, firstResultsMs: u32 });

export const fairnessCodec = struct({ fairness, firstFairness: fairness });

export type Totals = Values<typeof totalsCodec> & { snoozed: number; canceled: number; discarded: number };

export function newRow(offset: number, key: number, letterOffset: number): Row {
  return {
    offset,
    key,
    letterOffset,
    state: RowState.WAITING,
    attempts: 0,
    claim: 0,
    ms: 0,
    isGivenBack: false,
    isSuspect: false,
    error: '',
    dueAt: 0,
    ending: Ending.NONE,
    wasInterrupted: false,
  };
}

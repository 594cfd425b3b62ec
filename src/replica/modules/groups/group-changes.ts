// The changes to the groups' state (groups.ts) and their encoding: `u8 type`, then the fields of that type.
// Changes carry results: the leader reads the records and the clock, so applying a change needs neither.
import { FieldError } from '../../../wire/errors.ts';
import { controlFields, labels } from '../../../wire/groups/group-settings.ts';
import { CLAIM_RECORDS_MAX } from '../../../wire/groups/groups.ts';
import { idSalt } from '../../../wire/groups/id-salt.ts';
import type { Field, Values } from '../../../wire/layout.ts';
import { bool, list, listOf, str, struct, u16, u32, u64, variants } from '../../../wire/layout.ts';
import { moveTask } from '../../../wire/groups/move-tasks.ts';

/** Numbers are never reused. */
export const GroupChangeType = {
  CREATE: 1,
  DELETE: 2,
  OPEN: 3,
  CLAIM: 4,
  DONE: 5,
  RELEASE: 6,
  DELAY: 7,
  DIE: 8,
  LETTERS_WRITTEN: 9,
  RETRY: 10,
  // These types need active version 3.
  UPGRADE: 11,
  DEFINE: 12,
  ALTER: 13,
  DELAY_UNTIL: 14,
  SNOOZE: 15,
  WAKE: 16,
  LEASE: 17,
  CANCEL: 18,
  END: 19,
  PURGE: 20,
  HANDLE_LETTER: 21,
  DISCARD: 22,
  NOTE_UID: 23,
  // These types need active version 4.
  UPGRADE_V4: 24,
  LEASE_UNTIL: 25,
  MOVE_TASK: 26,
  SET_RESULTS: 27,
  // These types need active version 5.
  UPGRADE_V5: 28,
  INTERRUPT: 29,
  DONE_WITH_RESULT: 30,
  VOIDS_WRITTEN: 31,
  RESUME: 32,
  SET_FAIRNESS: 33,
  OPEN_AT: 34,
  FORGET_OUTCOMES: 35,
  // These types need active version 6.
  SNOOZE_WITH_REASON: 36,
  // These types need active version 10.
  SET_ID_SALT: 37,
  REMEMBER_DELETED: 38,
} as const;

/** `u16 n`, then n runs of `u64 first, u16 count`. Most claims cover consecutive offsets. */
const offsets: Field<readonly number[]> = {
  write(w, values) {
    const countAt = w.reserve(2);
    let runs = 0;
    for (let start = 0; start < values.length; runs++) {
      let end = start + 1;
      while (end < values.length && values[end] === values[end - 1]! + 1) end++;
      w.u64(values[start]!);
      w.u16(end - start);
      start = end;
    }
    w.patchU16(countAt, runs);
  },
  read(r, field) {
    const values: number[] = [];
    for (let runs = r.u16(field); runs > 0; runs--) {
      const first = r.u64(field);
      const count = r.u16(field);
      if (values.length + count > CLAIM_RECORDS_MAX) throw new FieldError(field);
      for (let i = 0; i < count; i++) values.push(first + i);
    }
    return values;
  },
};

export const groupSettings = struct({
  byKey: bool,
  leaseMs: u32,
  maxAttempts: u16,
  delayMs: u32,
  maxDelayMs: u32,
  deadLog: str,
});

export const groupConfig = struct({
  settings: groupSettings,
  controls: struct(controlFields),
  labels,
});

export type Fairness = Values<typeof fairness>;
/** A `maxHeldPerKey` of 0 means no limit. */
export const fairness = struct({ fair: bool, maxHeldPerKey: u32 });

export type RetryProgress = Values<typeof retryProgress>;
/** How far the dead letters have been handled in order. */
export const retryProgress = struct({
  /** The uid of the dead-letter log, in hex. If that uid has changed since, `offset` is meaningless. */
  logUid: str,
  offset: u64,
  /** Dead letters with lower numbers have been seen. */
  number: u64,
});

const failure = { groupId: u32, offset: u64, isExpiry: bool, error: str };
/** `dueAt` is the end of the delay in Unix milliseconds, or 0 if the leader's clock was not set. */
const delay = { delayMs: u32, dueAt: u64 };
const ofRow = { groupId: u32, offset: u64 };
const revivedRows = list(struct({ offset: u64, key: u64, letterOffset: u64 }));

const CODECS = {
  [GroupChangeType.CREATE]: struct({ name: str, series: str, next: u64, settings: groupSettings }),
  [GroupChangeType.DELETE]: struct({ groupId: u32 }),
  /** Creates rows for the next `count` records. `keys` is empty, or has one hash per record. */
  [GroupChangeType.OPEN]: struct({ groupId: u32, count: u16, keys: listOf(u64) }),
  [GroupChangeType.CLAIM]: struct({ groupId: u32, leaseMs: u32, offsets }),
  [GroupChangeType.DONE]: struct({ groupId: u32, offsets }),
  [GroupChangeType.RELEASE]: struct({ groupId: u32, offsets }),
  [GroupChangeType.DELAY]: struct({ ...failure, delayMs: u32 }),
  [GroupChangeType.DIE]: struct(failure),
  /** Records that the first `count` pending dead letters were written. `lost` of them lack their record. */
  [GroupChangeType.LETTERS_WRITTEN]: struct({ groupId: u32, count: u16, lost: u16 }),
  [GroupChangeType.RETRY]: struct({ groupId: u32, progress: retryProgress, rows: revivedRows }),
  /** Occurs once, before any other change of active version 3. See `GroupTable.isUpgraded`. */
  [GroupChangeType.UPGRADE]: struct({}),
  [GroupChangeType.DEFINE]: struct({ name: str, series: str, next: u64, config: groupConfig }),
  [GroupChangeType.ALTER]: struct({ groupId: u32, config: groupConfig }),
  [GroupChangeType.DELAY_UNTIL]: struct({ ...failure, ...delay }),
  [GroupChangeType.SNOOZE]: struct({ ...ofRow, ...delay }),
  [GroupChangeType.WAKE]: struct(ofRow),
  [GroupChangeType.LEASE]: struct({ ...ofRow, leaseMs: u32 }),
  [GroupChangeType.CANCEL]: struct(ofRow),
  /** Ends the attempt of a row that was trimmed or canceled while it was held. */
  [GroupChangeType.END]: struct(ofRow),
  [GroupChangeType.PURGE]: struct({ groupId: u32, next: u64 }),
  /** Handles one dead letter out of order: retries it if `rows` has a row, and otherwise discards it. */
  [GroupChangeType.HANDLE_LETTER]: struct({ groupId: u32, number: u64, rows: revivedRows }),
  [GroupChangeType.DISCARD]: struct({ groupId: u32, progress: retryProgress, count: u64 }),
  /** Records the log_uid, in hex, that the group's later dead letters carry. */
  [GroupChangeType.NOTE_UID]: struct({ groupId: u32, logUid: str }),
  /** Occurs once, before any other change of active version 4. See `GroupTable.isV4`. */
  [GroupChangeType.UPGRADE_V4]: struct({}),
  /** Stores the length of the leases of held rows, and their end as in `delay`. */
  [GroupChangeType.LEASE_UNTIL]: struct({ groupId: u32, leaseMs: u32, dueAt: u64, offsets }),
  /** Adds a message move task, or replaces the one with the same id. */
  [GroupChangeType.MOVE_TASK]: struct({ groupId: u32, task: moveTask }),
  /** `isFirst` is true if the change is part of the group's creation. */
  [GroupChangeType.SET_RESULTS]: struct({ groupId: u32, resultsMs: u32, isFirst: bool }),
  /** Occurs once, before any other change of active version 5. See `GroupTable.isV5`. */
  [GroupChangeType.UPGRADE_V5]: struct({}),
  /** Delays a row without counting its attempt, and sets `wasInterrupted`. */
  [GroupChangeType.INTERRUPT]: struct({ ...ofRow, error: str, ...delay }),
  /** Like DONE, for rows whose latest claims have their results in the results log. See `ResultVoids`. */
  [GroupChangeType.DONE_WITH_RESULT]: struct({ groupId: u32, offsets }),
  [GroupChangeType.VOIDS_WRITTEN]: struct({ groupId: u32, jobs: list(struct({ offset: u64, claim: u64 })) }),
  /** Makes a delayed row held again under its latest claim. LEASE_UNTIL follows. */
  [GroupChangeType.RESUME]: struct(ofRow),
  /** `isFirst` is true if the change is part of the group's creation. */
  [GroupChangeType.SET_FAIRNESS]: struct({ groupId: u32, fairness, isFirst: bool }),
  /** Creates rows for jobs that have had none. The jobs that `next` moves past become skipped. */
  [GroupChangeType.OPEN_AT]: struct({ groupId: u32, jobs: list(struct({ offset: u64, key: u64 })) }),
  /** Deletes pages of `OutcomePages`. */
  [GroupChangeType.FORGET_OUTCOMES]: struct({ groupId: u32, pages: listOf(u64) }),
  [GroupChangeType.SNOOZE_WITH_REASON]: struct({ ...ofRow, ...delay, reason: str }),
  /** Occurs once. */
  [GroupChangeType.SET_ID_SALT]: struct({ idSalt }),
  /** Precedes a DELETE, and stores the default start of the next group of this name. */
  [GroupChangeType.REMEMBER_DELETED]: struct({ name: str, offset: u64 }),
};

export const groupChange = variants('type', CODECS);
export type GroupChange = Values<typeof groupChange>;

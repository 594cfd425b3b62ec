// The private ops between the leader of a target and that of its schedule log, which may be the same node.
import {
  answer,
  bool,
  id16,
  layoutWithTail,
  list,
  marker,
  name,
  str,
  struct,
  tlv,
  u32,
  u64,
  u8,
} from '../../wire/layout.ts';
import type { Field, Values } from '../../wire/layout.ts';
import type { ScheduleCursor } from '../../replica/modules/schedules/schedule.ts';
import { type IdRun, idRun } from '../../replica/modules/schedules/schedule-history.ts';

export const cursor: Field<ScheduleCursor> = struct({ next: u64, check: u64 });

/**
 * ASK_SCHEDULE_LOG: a client's request, plus context from the target's leader. The response is relayed to the
 * client.
 */
export const askRequest = layoutWithTail(
  {
    log: str,
    op: u8,
    targetUid: id16,
    /** The name of the client's identity. */
    by: str,
    isAdmin: bool,
    /**
     * False if the target refuses new records. Then only a known key gets its result; otherwise `count` is 0.
     */
    mayStore: bool,
    budgetBytes: u64,
    keyWindowMs: u64,
  },
  /** A copy of the source's scheduled records stays hidden until the promotion, and responds with no bytes. */
  { isMirror: marker(0x10, false) },
  'payload',
);
export type AskRequest = Values<typeof askRequest>;

const ENTER_FIELDS = { log: name, series: str, isQuestion: bool, expected: cursor, next: cursor };
const ENTER_TLVS = {
  /** The latest due time in the batch. */
  due: tlv(0x10, false, u64),
  /** The target may already have the records with lower ids (repeats.ts). */
  uncertainBelow: tlv(0x11, false, u64),
};

/**
 * ENTER_SCHEDULED: if the cursor equals `expected`, appends the batch and moves the cursor to `next`. With
 * `isQuestion`, the request only reads the cursor. A log of another series responds with LOG_NOT_FOUND.
 */
export const enterRequest = layoutWithTail(ENTER_FIELDS, ENTER_TLVS, 'batch');

/** ENTER_SCHEDULED_IDS: the same, with the ids of the batch for the target's history. */
export const enterIdsRequest = layoutWithTail({ ...ENTER_FIELDS, runs: list(idRun) }, ENTER_TLVS, 'batch');
export type EnterRequest = Values<typeof enterRequest> & { readonly runs?: IdRun[] | undefined };

/** The cursor after the request. */
export const enterResponse = answer({ cursor, batchBytesMax: u32 });
export type EnterResponse = Values<typeof enterResponse>;

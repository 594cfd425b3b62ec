// A log's budget and drop-read setting (docs/protocol/budget.md).
import {
  answer,
  bool,
  checked,
  id16,
  layout,
  marker,
  name,
  oneOf,
  tlv,
  u8,
  u64,
  u64OrNone,
  type Values,
} from './layout.ts';
import { NONE } from './limits.ts';
import { logUidTlv } from './messages.ts';
import { BUDGET_BYTES_MIN } from './streams/stream.ts';

export const DropRead = { OFF: 0, ON: 1, UNCHANGED: 2 } as const;
export type DropRead = (typeof DropRead)[keyof typeof DropRead];

/** NONE leaves the budget unchanged, and 0 removes it. */
const budgetBytes = checked(u64OrNone, (bytes) => {
  if (bytes === NONE || bytes === 0 || bytes >= BUDGET_BYTES_MIN) return null;
  return { message: `the budget must be 0 (none) or at least ${BUDGET_BYTES_MIN} bytes, not ${bytes}` };
});

/** The response is empty. */
export const setBudgetRequest = layout(
  { log: name, budgetBytes, dropRead: oneOf(DropRead.OFF, DropRead.ON, DropRead.UNCHANGED) },
  { logUid: logUidTlv },
);
export type SetBudgetRequest = Values<typeof setBudgetRequest>;

export const describeBudgetRequest = layout(
  { log: name },
  { logUid: logUidTlv, withReplication: marker(3, false) },
);
export type DescribeBudgetRequest = Values<typeof describeBudgetRequest>;

/** The response also has the other settings that DESCRIBE_LOG lacks. */
export const describeBudgetResponse = answer(
  {
    budgetBytes: u64,
    dropRead: u8,
    bytes: u64,
    idempotencyWindowMs: u64,
    keyIndex: u8,
    logUid: id16,
  },
  {
    compact: marker(1, false),
    /** Only a mirror has it. It is true before the mirror's first contact, and while it loads a table. */
    mirrorLoading: tlv(2, false, bool),
    /** With `withReplication`: the replication that was asked for, or 0 if the log has the default. */
    requestedReplication: tlv(3, false, u8),
  },
);
export type BudgetDescription = Values<typeof describeBudgetResponse>;

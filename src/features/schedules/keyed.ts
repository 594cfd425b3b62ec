// What a request may do with an idempotency key that the schedule log already knows: repeat the original
// request, or cancel or replace its records.
import { SCHEDULE_HISTORY } from '../../replica/modules/schedules/schedule-history.ts';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import { keyReused } from '../../wire/idempotency.ts';
import * as wire from '../../wire/schedules/schedules.ts';
import type { RequestKey } from './core/keys.ts';
import { NO_SLOT } from './core/slots.ts';
import type { KnownKey } from './finished-keys.ts';
import type { ScheduleJournal } from './journal.ts';
import type { AskRequest } from './messages.ts';

export type Stored = Omit<wire.ScheduleResponse, 'logUid'>;
type Identity = Pick<RequestKey, 'hash' | 'fingerprint'>;

const WAS_CANCELED =
  'the record with this idempotency key and time was canceled: to schedule it again, use a new key or replace it';
const WAS_RELEASED =
  'the record with this idempotency key is already appended or in transit, so it cannot be replaced: use a new key';
const NOT_YOURS =
  'another identity scheduled the record with this idempotency key: ask an administrator of the log';

/** Finds a key that is pending, or that finished within the key window. */
export function findKey({ book, finishedKeys }: ScheduleJournal, hash: number): KnownKey | null {
  const pending = book.keys.find(hash);
  return pending === null ? finishedKeys.find(hash) : { ...pending, isCanceled: false };
}

/** Returns the response or the error for a request whose key is in use, or null if the key is free. */
export function repeatOf(
  journal: ScheduleJournal,
  request: wire.ScheduleRequest,
  identity: Identity,
  nowMs: number,
): Stored | ProtocolError | null {
  const known = findKey(journal, identity.hash);
  if (known !== null) return known.fingerprint === identity.fingerprint ? duplicateOf(known) : keyReused();
  if ((request.flags & wire.SCHEDULE_AFTER) !== 0 || request.time <= nowMs) return null;
  const kept = journal.finishedKeys.findKept(identity.hash);
  if (kept?.fingerprint !== identity.fingerprint || kept.due !== request.time) return null;
  if (request.acceptsCanceled || !kept.isCanceled) return duplicateOf(kept);
  return new ProtocolError(ErrorCode.IDEMPOTENCY_KEY_REUSED, { message: WAS_CANCELED });
}

function duplicateOf({ firstId, count, due, isCanceled }: KnownKey): Stored {
  return { flags: wire.SCHEDULE_DUPLICATE | (isCanceled ? wire.SCHEDULE_CANCELED : 0), firstId, count, due };
}

/** The records of a key that can still be canceled. */
export interface KeyedRecords {
  readonly key: KnownKey | null;
  readonly ids: number[];
  /** True if the requester may not change them. */
  readonly isForeign: boolean;
}

/** Calls `decide` in the same turn in which it looks up the key, so that no other request can intervene. */
export async function withRecordsOf<Result>(
  journal: ScheduleJournal,
  { by, isAdmin }: AskRequest,
  hash: number,
  decide: (records: KeyedRecords) => Promise<Result>,
): Promise<Result> {
  const owners = new Map<number, string | undefined>();
  for (;;) {
    journal.checkWrites();
    const key = findKey(journal, hash);
    const all = key === null ? [] : Array.from({ length: key.count }, (_, i) => key.firstId + i);
    const ids = all.filter((id) => journal.book.table.findWaiting(id) !== NO_SLOT);
    const [id] = ids;
    if (isAdmin || id === undefined) return decide({ key, ids, isForeign: false });
    if (owners.has(id)) return decide({ key, ids, isForeign: owners.get(id) !== by });
    owners.set(id, (await journal.read(id))?.entry?.by);
  }
}

/** Returns why the records cannot be replaced, or null if they can. */
export function refusalOfReplace(
  journal: ScheduleJournal,
  { key, ids, isForeign }: KeyedRecords,
): ProtocolError | null {
  if (isForeign) return new ProtocolError(ErrorCode.FORBIDDEN, { field: 'log', message: NOT_YOURS });
  if (key === null || ids.length === key.count || (ids.length === 0 && key.isCanceled)) return null;
  const canceled = journal.replica.modules.view(SCHEDULE_HISTORY).countOf(key);
  if (ids.length + canceled >= key.count) return null;
  return new ProtocolError(ErrorCode.WRONG_STATE, { message: WAS_RELEASED });
}

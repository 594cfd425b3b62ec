// Executes client requests on the leader of a schedule log. The target's leader has already checked the
// permission and the batch. Each request is checked and appended in one turn, so the log's order decides
// every race.
import { admitsRecords } from '../../replica/budget.ts';
import { ControlType } from '../../replica/control.ts';
import { SCHEDULE_HISTORY } from '../../replica/modules/schedules/schedule-history.ts';
import { UnreadableError, unpack } from '../../replica/records/unpack.ts';
import { assert } from '../../wire/assert.ts';
import { batchCount } from '../../wire/batch.ts';
import { crc32 } from '../../wire/checksum.ts';
import { ErrorCode, FieldError, ProtocolError } from '../../wire/errors.ts';
import { BATCH_HEADER_SIZE, BATCH_SIZE_MAX } from '../../wire/limits.ts';
import * as wire from '../../wire/schedules/schedules.ts';
import { ScheduledOutcome, ScheduledState } from '../../wire/schedules/schedules.ts';
import type { Debounce } from './core/debounces.ts';
import { ENTRY_EXTRA_SIZE, EntryKind, IDS_MAX, type ScheduledEntry } from './core/entries.ts';
import { NO_SLOT } from './core/slots.ts';
import { planDebounce } from './debounce.ts';
import type { Delivery } from './delivery.ts';
import { hashOfKey, identify } from './finished-keys.ts';
import { recordCanceled } from './history.ts';
import type { ScheduleJournal } from './journal.ts';
import { type KeyedRecords, refusalOfReplace, repeatOf, type Stored, withRecordsOf } from './keyed.ts';
import type { AskRequest } from './messages.ts';

/** The maximum size of a page of records. The first record of a page may exceed it. */
const PAGE_BYTES_MAX = 256 * 1024;
/** The size of a listed record, excluding its bytes and its identity's name. */
const LISTED_OVERHEAD_SIZE = 22;

/** The maximum size of an entry, excluding its records and its identity's name. */
const ENTRY_HEAD_SIZE_MAX = 128;

const CLOCK_UNSET = "the server's clock was never set, so it cannot tell when a record is due: set the clock";

const NOT_STORED: Stored = { flags: 0, firstId: 0, count: 0, due: 0 };

/** A SCHEDULE request with its records uncompressed. */
interface Addition {
  readonly ask: AskRequest;
  readonly request: wire.ScheduleRequest;
  readonly records: Buffer;
  readonly identity: ReturnType<typeof identify>;
  readonly debounce?: Debounce | undefined;
}

export async function add(
  journal: ScheduleJournal,
  ask: AskRequest,
  request: wire.ScheduleRequest,
): Promise<Stored> {
  journal.checkWrites();
  const records = recordsOf(request.batch);
  checkSize(journal, records, ask.by);
  const nowMs = nowMsOf(journal);
  followTarget(journal, ask);
  const identity = identify(request, records);
  const addition = { ask, request, records, identity };
  if (identity !== null && wire.isReplace(request)) {
    return withRecordsOf(journal, ask, identity.hash, (old) => replace(journal, addition, old));
  }
  const repeat = identity && repeatOf(journal, request, identity, nowMs);
  if (repeat === null && ask.mayStore)
    return request.debounce
      ? storeDebounced(journal, addition, request.debounce)
      : store(journal, addition, []);
  await journal.confirmed();
  if (repeat instanceof ProtocolError) throw repeat;
  if (repeat !== null) journal.context.counters.keysRepeated++;
  return repeat ?? NOT_STORED;
}

async function replace(journal: ScheduleJournal, addition: Addition, old: KeyedRecords): Promise<Stored> {
  const refusal = refusalOfReplace(journal, old);
  if (refusal === null && addition.ask.mayStore) return store(journal, addition, old.ids);
  await journal.confirmed();
  if (refusal !== null) throw refusal;
  return NOT_STORED;
}

async function storeDebounced(
  journal: ScheduleJournal,
  addition: Addition,
  fields: wire.DebounceFields,
): Promise<Stored> {
  const { book, context, finishedKeys } = journal;
  const { request, records: record, identity } = addition;
  const calledAtMs = context.clock.monotonicMs() - fields.ageMs;
  const plan = planDebounce(book, { ...fields, delayMs: request.time, record, calledAtMs }, nowMsOf(journal));
  if (plan.kind === 'store') {
    const { delayMs: time, debounce, replaced } = plan;
    return store(journal, { ...addition, request: { ...request, time }, debounce }, replaced, calledAtMs);
  }
  const later = { firstId: plan.id, count: 1, due: plan.due };
  if (identity !== null) {
    finishedKeys.requireRoom(journal.target);
    finishedKeys.add({ ...identity, ...later, isCanceled: false });
  }
  await (identity === null ? journal.confirmed() : journal.committed());
  return { flags: wire.SCHEDULE_DUPLICATE, ...later };
}

/** `replaced` are the waiting ids of one request, in order. One entry cancels them and adds the records. */
async function store(
  journal: ScheduleJournal,
  addition: Addition,
  replaced: number[],
  calledAtMs?: number,
): Promise<Stored> {
  const { ask, request, records, identity, debounce } = addition;
  const nowMs = nowMsOf(journal);
  const { due, delayMs } = timingOf(journal, request, nowMs);
  const count = batchCount(request.batch, 0);
  checkRoom(journal, count - replaced.length, records.length);
  if (identity !== null) journal.finishedKeys.requireRoom(journal.target);
  const { uid } = journal.replica;
  const firstId = journal.book.idAt(nowMs, crc32(uid, 0, uid.length));
  assert(firstId >= journal.book.nextId, 'a new scheduled record gets an unused id');
  const key = identity && { ...identity, firstId, count, due };
  const [oldest] = replaced;
  const replaces =
    oldest === undefined ? undefined : { firstId: oldest, count: replaced.at(-1)! - oldest + 1 };
  journal.append([
    { kind: EntryKind.SCHEDULED, firstId, count, due, by: ask.by, key, records, delayMs, replaces, debounce },
  ]);
  if (calledAtMs !== undefined) journal.book.debounces.backdate(firstId, calledAtMs);
  recordCanceled(journal.replica, replaced);
  await journal.committed();
  return { flags: replaces === undefined ? 0 : wire.SCHEDULE_REPLACED, firstId, count, due };
}

function nowMsOf({ context }: ScheduleJournal): number {
  const nowMs = context.dueClock.nowMs();
  if (nowMs !== null) return Math.floor(nowMs);
  throw new ProtocolError(ErrorCode.BEHIND, { message: CLOCK_UNSET, retryAfterMs: 1_000 });
}

function recordsOf(batch: Buffer): Buffer {
  try {
    return unpack(batch, 0);
  } catch (error) {
    if (!(error instanceof UnreadableError)) throw error;
    throw new ProtocolError(ErrorCode.CORRUPT_BATCH, { message: error.message });
  }
}

/**
 * Checks the uncompressed size. Records are delivered uncompressed, and until then are stored in an entry
 * that replicas and segments must accept.
 */
function checkSize({ context: { maxBatchBytes } }: ScheduleJournal, records: Buffer, by: string): void {
  const entrySizeMax = Math.min(maxBatchBytes + ENTRY_EXTRA_SIZE, BATCH_SIZE_MAX);
  const limit = Math.min(maxBatchBytes, entrySizeMax - ENTRY_HEAD_SIZE_MAX - Buffer.byteLength(by));
  if (BATCH_HEADER_SIZE + records.length <= limit) return;
  const message = `scheduled records take at most ${limit} bytes as a batch without compression: send fewer`;
  throw new ProtocolError(ErrorCode.BATCH_TOO_LARGE, { message, limit });
}

/** Copies the target's budget and idempotency key window to the schedule log. */
function followTarget(
  { replica, finishedKeys }: ScheduleJournal,
  { budgetBytes, keyWindowMs }: AskRequest,
): void {
  if (replica.overlay.stream.rules.budgetBytes !== budgetBytes) {
    replica.propose({ type: ControlType.BUFFER, rules: { budgetBytes, dropRead: false } });
  }
  finishedKeys.setWindow(keyWindowMs);
}

/**
 * During an unconfirmed clock jump either clock may be right. A delay is then counted from the later one, so
 * that it cannot end early, and its length is stored, so that it cannot end late.
 */
function timingOf(
  { context }: ScheduleJournal,
  request: wire.ScheduleRequest,
  nowMs: number,
): Pick<ScheduledEntry, 'due' | 'delayMs'> {
  const due = dueOf(request, nowMs);
  const jumpMs = context.dueClock.unconfirmedJumpMs();
  if (jumpMs === 0 || (request.flags & wire.SCHEDULE_AFTER) === 0) return { due };
  return { due: due + Math.max(0, jumpMs), delayMs: request.time };
}

function dueOf({ flags, time }: wire.ScheduleRequest, nowMs: number): number {
  const aheadMs = (flags & wire.SCHEDULE_AFTER) !== 0 ? time : Math.max(0, time - nowMs);
  if (aheadMs <= wire.AHEAD_MS_MAX) return nowMs + aheadMs;
  const message = `a record can be due at most ten years ahead, and it is ${new Date(nowMs).toISOString()} at the server`;
  throw new FieldError('time', ErrorCode.INVALID_ARGUMENT, { message, limit: wire.AHEAD_MS_MAX });
}

function checkRoom({ book, replica, context, target }: ScheduleJournal, count: number, size: number): void {
  const remedy = `wait until some are due, or cancel some with "sidelog schedule cancel ${target}"`;
  let message = '';
  if (book.table.size + count > wire.PENDING_MAX) {
    message = `a log has at most ${wire.PENDING_MAX} pending records: ${remedy}`;
  } else if (!admitsRecords(replica, size)) {
    const atBudget = `the pending records of ${target} have used up a budget of that log's size: ${remedy}`;
    const hasBudget = replica.state.stream.rules.budgetBytes > 0;
    message = context.space.reason || (hasBudget ? atBudget : 'the disk was full a moment ago');
  }
  if (message !== '') throw new ProtocolError(ErrorCode.STORAGE_FULL, { message, retryAfterMs: 1_000 });
}

export function cancel(
  journal: ScheduleJournal,
  ask: AskRequest,
  ids: number[],
): Promise<wire.ScheduledOutcomes> {
  return change(journal, ask, ids, (granted) => appendCancel(journal, granted));
}

export function cancelByKey(
  journal: ScheduleJournal,
  ask: AskRequest,
  key: Buffer,
): Promise<wire.ScheduledOutcomes> {
  return withRecordsOf(journal, ask, hashOfKey(key), async ({ ids, isForeign }) => {
    if (ids.length === 0 || isForeign) {
      await journal.confirmed();
      return { count: 0, outcomes: [isForeign ? ScheduledOutcome.NOT_YOURS : ScheduledOutcome.NOT_PENDING] };
    }
    for (let from = 0; from < ids.length; from += IDS_MAX)
      appendCancel(journal, ids.slice(from, from + IDS_MAX));
    await journal.committed();
    return { count: ids.length, outcomes: [ScheduledOutcome.OK] };
  });
}

function appendCancel(journal: ScheduleJournal, ids: number[]): void {
  journal.append([{ kind: EntryKind.CANCELED, ids }]);
  recordCanceled(journal.replica, ids);
}

/** A schedule log knows no offsets, so it reports an appended record as UNKNOWN. */
export async function stateOf(journal: ScheduleJournal, id: number): Promise<number> {
  journal.checkLead();
  let state: number = ScheduledState.PENDING;
  if (journal.book.table.find(id) === NO_SLOT) {
    const isCanceled = journal.replica.modules.view(SCHEDULE_HISTORY).find(id) !== null;
    state = isCanceled ? ScheduledState.CANCELED : ScheduledState.UNKNOWN;
  }
  await journal.confirmed();
  return state;
}

export function run(
  journal: ScheduleJournal,
  delivery: Delivery,
  ask: AskRequest,
  ids: number[],
): Promise<wire.ScheduledOutcomes> {
  return change(journal, ask, ids, (granted) => {
    if (!delivery.hasRoomFor(granted.length)) {
      const message = `too many records are waiting for ${journal.target}: ${delivery.failure || 'try again'}`;
      throw new ProtocolError(ErrorCode.STORAGE_FULL, { message, retryAfterMs: 1_000 });
    }
    journal.append([journal.book.releaseOf(granted)]);
  });
}

async function change(
  journal: ScheduleJournal,
  { by, isAdmin }: AskRequest,
  ids: number[],
  write: (granted: number[]) => void,
): Promise<wire.ScheduledOutcomes> {
  const foreign = new Set<number>();
  for (const id of isAdmin ? [] : ids) {
    if ((await journal.read(id))?.entry?.by !== by) foreign.add(id);
  }
  journal.checkWrites();
  const granted = new Set<number>();
  const outcomes = ids.map((id) => {
    if (journal.book.table.findWaiting(id) === NO_SLOT || granted.has(id))
      return ScheduledOutcome.NOT_PENDING;
    if (foreign.has(id)) return ScheduledOutcome.NOT_YOURS;
    granted.add(id);
    return ScheduledOutcome.OK;
  });
  if (granted.size > 0) write([...granted]);
  await (granted.size > 0 ? journal.committed() : journal.confirmed());
  return { count: granted.size, outcomes };
}

/**
 * Cancels all waiting records in batches, so that other requests can run. Records scheduled meanwhile are
 * kept.
 */
export async function cancelAll(journal: ScheduleJournal): Promise<wire.ScheduledOutcomes> {
  const { table } = journal.book;
  const all = new Float64Array(table.waiting).map((_, place) => table.idAt(table.waitingAt(place)));
  let count = 0;
  try {
    for (let from = 0; from < all.length; from += IDS_MAX) {
      journal.checkWrites();
      const ids = [...all.subarray(from, from + IDS_MAX)].filter((id) => table.findWaiting(id) !== NO_SLOT);
      if (ids.length > 0) appendCancel(journal, ids);
      count += ids.length;
      await journal.committed();
    }
    if (count === 0) await journal.confirmed();
  } catch (error) {
    if (count === 0 || !(error instanceof ProtocolError) || error.outcomeUnknown) throw error;
    const message = `only ${count} records were canceled: ${error.message}`;
    throw new ProtocolError(ErrorCode.LEADERSHIP_LOST, { message });
  }
  return { count, outcomes: [] };
}

export async function list(
  journal: ScheduleJournal,
  { afterDue, afterId, maxRecords, id: only }: wire.ListScheduledRequest,
): Promise<Pick<wire.ListScheduledResponse, 'flags' | 'records'>> {
  const { table } = journal.book;
  const records: wire.ScheduledRecord[] = [];
  if (maxRecords === 0) return { flags: 0, records };
  const page = (): number[] => table.page({ due: afterDue, id: afterId }, maxRecords + 1);
  const ids = only === undefined ? page().map((slot) => table.idAt(slot)) : [only];
  let room = Math.min(PAGE_BYTES_MAX, journal.context.maxBatchBytes);
  for (const id of ids) {
    const due = table.dues[table.find(id)]!;
    const found = await journal.read(id);
    if (found === null) continue;
    const scheduledBy = found.entry?.by ?? '';
    room -= LISTED_OVERHEAD_SIZE + Buffer.byteLength(scheduledBy) + found.record.length;
    if (records.length === maxRecords || (room < 0 && records.length > 0)) {
      return { flags: wire.LIST_HAS_MORE, records };
    }
    // Copy the record, because a view would keep its neighbors in memory.
    records.push({ id, due, scheduledBy, record: Buffer.from(found.record) });
  }
  // Some records may have been released or canceled while the others were being read.
  const isCut = ids.length > maxRecords;
  if (isCut && records.length === 0) return list(journal, { log: '', afterDue, afterId, maxRecords });
  return { flags: isCut ? wire.LIST_HAS_MORE : 0, records };
}

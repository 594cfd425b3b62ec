// `client.schedules`: records that the server keeps until they are due, and then appends to their log once.
import { types } from 'node:util';
import type { ScheduledStatus, ScheduleSummary } from '../../wire/schedules/described-schedules.ts';
import { receiptFlagsOf, statusOf, summaryOf } from '../../wire/schedules/described-schedules.ts';
import { contentOf } from '../../wire/groups/groups.ts';
import * as ops from '../../wire/operations/schedules.ts';
import { ArgumentSizeError, checkNumber, refused } from '../../wire/record.ts';
import * as wire from '../../wire/schedules/schedules.ts';
import { untracedRecords } from '../../wire/trace-headers.ts';
import type { ClientContext } from '../call.ts';
import { logFollower, uidFor } from '../call.ts';
import { checkIdempotencyKey } from '../idempotency.ts';
import { invoke } from '../invoke.ts';
import type { Checks } from '../options.ts';
import { checkBatch, checkName, checkOptions, LOG_UID, TIMER_MS_MAX, whole } from '../options.ts';
import { DEBOUNCE, DebouncedCall } from './debounce.ts';
import type {
  ScheduledRecord,
  ScheduleOptions,
  ScheduleOutcome,
  SchedulePage,
  ScheduleQuery,
  ScheduleReceipt,
} from './types.ts';

/** A smaller `at` was probably meant as seconds or as a delay, and would be due immediately. */
const AT_MS_MIN = 1e11;
const NO_BYTES = Buffer.alloc(0);
const NO_CONTENT = { value: null, key: null, headers: [], clientTime: 0 };

const OUTCOMES: Readonly<Record<number, ScheduleOutcome>> = {
  [wire.ScheduledOutcome.OK]: 'ok',
  [wire.ScheduledOutcome.NOT_PENDING]: 'not-pending',
  [wire.ScheduledOutcome.NOT_YOURS]: 'not-yours',
};

export const SCHEDULE: Checks<ScheduleOptions> = {
  at(field, value) {
    const isMs = Number.isSafeInteger(value) && (value as number) >= AT_MS_MIN;
    if (isMs || (types.isDate(value) && value.getTime() >= 0)) return;
    throw refused(field, value, 'a Date, or whole milliseconds since 1970');
  },
  afterMs: whole(),
  idempotencyKey: checkIdempotencyKey,
  replace(field, value) {
    if (typeof value !== 'boolean') throw refused(field, value, 'true or false');
  },
  debounce: (field, value) => void checkOptions(field, value as ScheduleOptions['debounce'], DEBOUNCE),
  fence: whole(),
  ...LOG_UID,
  timeoutMs: whole(1, TIMER_MS_MAX),
};

const QUERY: Checks<ScheduleQuery> = {
  limit: whole(1, wire.SCHEDULED_AT_ONCE_MAX),
  after(field, value) {
    const { due, id } = Object(value) as Partial<ScheduledRecord>;
    checkNumber(`${field}.due`, due);
    checkNumber(`${field}.id`, id);
  },
};

/** Manages the records that `client.schedule` has stored. Available as `client.schedules`. */
export class Schedules {
  readonly #context: ClientContext;

  constructor(context: ClientContext) {
    this.#context = context;
  }

  /**
   * Like `client.schedule`, but takes a prebuilt batch (see BatchBuilder), which must not change until the
   * promise settles.
   */
  async addBatch(log: string, batch: Uint8Array, options: ScheduleOptions): Promise<ScheduleReceipt> {
    const { link, pins, requestTimeoutMs } = this.#context;
    const given = checkOptions('options', options, SCHEDULE);
    const { idempotencyKey: key, replace, fence, timeoutMs = requestTimeoutMs } = given;
    if (replace && key === undefined) throw new TypeError('options.replace needs an idempotencyKey');
    const { flags, time } = wire.timeFieldsOf(dueOf(given));
    const namesOnlyLog = given.logUid === undefined && !fence;
    const untraced = key === undefined ? null : untracedRecords(checkBatch(batch));
    const request = {
      log: checkName('log', log),
      flags: flags | (replace ? wire.SCHEDULE_REPLACE : 0),
      time,
      logUid: namesOnlyLog ? pins.forAppend(log) : uidFor(this.#context, log, given.logUid),
      fence,
      idempotencyKey: key === undefined ? undefined : checkIdempotencyKey('idempotencyKey', key),
      fingerprint: untraced === null ? undefined : wire.fingerprintOfSchedule({ flags, time }, untraced),
      acceptsCanceled: key === undefined ? undefined : 1,
      debounce: debounceOf(given),
      batch: NO_BYTES,
    };
    link.demandOpen();
    return invoke(this.#context, ops.SCHEDULE, request, {
      tail: checkBatch(batch),
      followLog: namesOnlyLog ? logFollower(pins, request) : undefined,
      mayDuplicate: key === undefined,
      timeoutMs,
      map({ flags, firstId, count, due, logUid }): ScheduleReceipt {
        pins.learn(log, logUid);
        return { firstId, count, due, ...receiptFlagsOf(flags) };
      },
    });
  }

  /** Returns the number of pending records and the next due time. Any permission on the log is sufficient. */
  async describe(log: string): Promise<ScheduleSummary> {
    const { records, next, ...summary } = await this.#list(log, {});
    return summary;
  }

  /** One page of the pending records. */
  async list(log: string, query?: ScheduleQuery): Promise<SchedulePage> {
    const { limit = wire.SCHEDULED_LISTED_DEFAULT, after } = checkOptions('query', query, QUERY);
    return this.#list(log, { maxRecords: limit, afterDue: after?.due ?? 0, afterId: after?.id ?? 0 });
  }

  /** Returns the record, or null if it is not pending. */
  async get(log: string, id: number): Promise<ScheduledRecord | null> {
    return (await this.#list(log, { maxRecords: 1, id: checkNumber('id', id) })).records[0] ?? null;
  }

  /** Returns what became of an id. The server remembers an appended or canceled id for at least a day. */
  async status(log: string, id: number): Promise<ScheduledStatus> {
    const request = { ...this.#refOf(log), id: checkNumber('id', id) };
    return invoke(this.#context, ops.DESCRIBE_SCHEDULED, request, { map: statusOf });
  }

  /** Cancels the pending records that were scheduled with this idempotency key. */
  async cancelByKey(log: string, key: string | Uint8Array): Promise<ScheduleOutcome> {
    const request = { ...this.#refOf(log), idempotencyKey: checkIdempotencyKey('key', key) };
    const { outcomes } = await invoke(this.#context, ops.CANCEL_SCHEDULED_KEY, request);
    return OUTCOMES[outcomes[0]!] ?? 'not-pending';
  }

  /** Cancels up to 1,000 records. A record with the outcome `ok` is never appended to the log. */
  cancel(log: string, id: number): Promise<ScheduleOutcome>;
  cancel(log: string, ids: readonly number[]): Promise<ScheduleOutcome[]>;
  async cancel(log: string, given: number | readonly number[]): Promise<unknown> {
    return outcomesOf(given, (ids) => this.#cancel(log, 0, ids));
  }

  /** Cancels all pending records and resolves with their count. Requires `admin`. */
  async cancelAll(log: string): Promise<number> {
    return (await this.#cancel(log, wire.CANCEL_ALL, [])).count;
  }

  /** Makes up to 1,000 records due immediately. */
  run(log: string, id: number): Promise<ScheduleOutcome>;
  run(log: string, ids: readonly number[]): Promise<ScheduleOutcome[]>;
  async run(log: string, given: number | readonly number[]): Promise<unknown> {
    return outcomesOf(given, (ids) => invoke(this.#context, ops.RUN_SCHEDULED, { ...this.#refOf(log), ids }));
  }

  #cancel(log: string, flags: number, ids: number[]): Promise<wire.ScheduledOutcomes> {
    return invoke(this.#context, ops.CANCEL_SCHEDULED, { ...this.#refOf(log), flags, ids });
  }

  #list(log: string, fields: Partial<wire.ListScheduledRequest>): Promise<SchedulePage> {
    const map = (page: wire.ListScheduledResponse): SchedulePage => {
      this.#context.pins.learn(log, page.logUid);
      const last = page.flags === wire.LIST_HAS_MORE ? page.records.at(-1) : undefined;
      const next = last === undefined ? null : { due: last.due, id: last.id };
      return { ...summaryOf(page), records: page.records.map(recordOf), next };
    };
    const request = { ...this.#refOf(log), afterDue: 0, afterId: 0, maxRecords: 0, ...fields };
    return invoke(this.#context, ops.LIST_SCHEDULED, request, { map });
  }

  #refOf(log: string): { log: string; logUid: Buffer | undefined } {
    return { log: checkName('log', log), logUid: this.#context.pins.get(log) };
  }
}

function dueOf({ at, afterMs }: ScheduleOptions): wire.DueTime {
  if (at === undefined && afterMs !== undefined) return { afterMs };
  if (at !== undefined && afterMs === undefined) return { at: Number(at) };
  throw new TypeError('options must have either at or afterMs');
}

/** A task numbers its call itself, before it waits for validation or for the queue's creation. */
function debounceOf({ debounce, afterMs, replace }: ScheduleOptions): wire.DebounceFields | undefined {
  if (debounce === undefined) return undefined;
  if (afterMs === undefined || replace)
    throw new TypeError('options.debounce must be used with afterMs, and without replace');
  return (debounce instanceof DebouncedCall ? debounce : new DebouncedCall(debounce, afterMs)).fields();
}

function recordOf({ record, ...facts }: wire.ScheduledRecord): ScheduledRecord {
  const content = contentOf(record);
  return { ...facts, ...(content ?? NO_CONTENT), damaged: content === null };
}

/** Returns one outcome for a single id, or a list of outcomes for a list of ids. */
async function outcomesOf(
  given: number | readonly number[],
  send: (ids: number[]) => Promise<wire.ScheduledOutcomes>,
): Promise<ScheduleOutcome | ScheduleOutcome[]> {
  const isList = Array.isArray(given);
  const ids = isList
    ? Array.from(given, (id, i) => checkNumber(`ids[${i}]`, id))
    : [checkNumber('id', given)];
  if (ids.length > wire.SCHEDULED_AT_ONCE_MAX) {
    throw new ArgumentSizeError(
      `${ids.length} ids are not accepted; expected at most ${wire.SCHEDULED_AT_ONCE_MAX}`,
    );
  }
  if (ids.length === 0) return [];
  const outcomes = (await send(ids)).outcomes.map((code) => OUTCOMES[code] ?? 'not-pending');
  return isList ? outcomes : outcomes[0]!;
}

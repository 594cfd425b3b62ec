// `client.schedules`: records that the server keeps until they are due, and then appends to their log once.
import { types } from 'node:util';
import type { Reader } from '../../wire/bytes.ts';
import type { ScheduleSummary } from '../../wire/described-schedules.ts';
import { summaryOf } from '../../wire/described-schedules.ts';
import { contentOf } from '../../wire/groups.ts';
import { Op } from '../../wire/ops.ts';
import { checkNumber, refused } from '../../wire/record.ts';
import * as wire from '../../wire/schedules.ts';
import type { ClientContext } from '../call.ts';
import { call, exchange, uidFor } from '../call.ts';
import { checkIdempotencyKey } from '../idempotency.ts';
import type { Checks } from '../options.ts';
import { checkBatch, checkName, checkOptions, LOG_UID, TIMER_MS_MAX, whole } from '../options.ts';
import type {
  ScheduledRecord,
  ScheduleOptions,
  ScheduleOutcome,
  SchedulePage,
  ScheduleQuery,
  ScheduleReceipt,
} from './types.ts';

/** A smaller number was meant as seconds or as a delay, and would be due at once. */
const AT_MS_MIN = 1e11;
const NO_BYTES = Buffer.alloc(0);
const NO_CONTENT = { value: null, key: null, headers: [], clientTime: 0 };
const CHANGE = { answer: wire.scheduledOutcomesResponse, retry: 'certain', feature: 'schedules' } as const;

const OUTCOMES: Readonly<Record<number, ScheduleOutcome>> = {
  [wire.ScheduledOutcome.OK]: 'ok',
  [wire.ScheduledOutcome.NOT_PENDING]: 'not-pending',
  [wire.ScheduledOutcome.NOT_YOURS]: 'not-yours',
};

const SCHEDULE: Checks<ScheduleOptions> = {
  at(field, value) {
    const isMs = Number.isSafeInteger(value) && (value as number) >= AT_MS_MIN;
    if (isMs || (types.isDate(value) && value.getTime() >= 0)) return;
    throw refused(field, value, 'a Date, or whole milliseconds since 1970');
  },
  afterMs: whole(),
  idempotencyKey: checkIdempotencyKey,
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

export class Schedules {
  readonly #context: ClientContext;

  constructor(context: ClientContext) {
    this.#context = context;
  }

  /** `client.schedule` with a ready-made batch (see BatchBuilder), which must not change until it settles. */
  async addBatch(log: string, batch: Uint8Array, options: ScheduleOptions): Promise<ScheduleReceipt> {
    const { link, pins, requestTimeoutMs } = this.#context;
    const given = checkOptions('options', options, SCHEDULE);
    const { idempotencyKey: key, fence, timeoutMs = requestTimeoutMs } = given;
    const request = {
      log: checkName('log', log),
      ...wire.timeFieldsOf(dueOf(given)),
      logUid: uidFor(this.#context, log, given.logUid),
      fence,
      idempotencyKey: key === undefined ? undefined : checkIdempotencyKey('idempotencyKey', key),
      batch: NO_BYTES,
    };
    link.demandOpen();
    return call(link, {
      op: Op.SCHEDULE,
      log,
      write: (w, grease) => wire.scheduleRequest.write(w, request, grease),
      tail: checkBatch(batch),
      read(r) {
        const { flags, firstId, count, due, logUid } = wire.scheduleResponse.read(r);
        pins.learn(log, logUid);
        return { firstId, count, due, duplicate: flags === wire.SCHEDULE_DUPLICATE };
      },
      retry: key === undefined ? 'certain' : 'always',
      feature: 'schedules',
      timeoutMs,
    });
  }

  /** How many records are pending, and when the next one is due. It takes any permission on the log. */
  async describe(log: string): Promise<ScheduleSummary> {
    const { records, next, ...summary } = await this.#list(log, {});
    return summary;
  }

  /** One page of the pending records. */
  async list(log: string, query?: ScheduleQuery): Promise<SchedulePage> {
    const { limit = wire.SCHEDULED_LISTED_DEFAULT, after } = checkOptions('query', query, QUERY);
    return this.#list(log, { maxRecords: limit, afterDue: after?.due ?? 0, afterId: after?.id ?? 0 });
  }

  /** Null unless the record is pending. */
  async get(log: string, id: number): Promise<ScheduledRecord | null> {
    return (await this.#list(log, { maxRecords: 1, id: checkNumber('id', id) })).records[0] ?? null;
  }

  /** A record with the outcome `ok` never enters the log. Up to 1,000 ids. */
  cancel(log: string, id: number): Promise<ScheduleOutcome>;
  cancel(log: string, ids: readonly number[]): Promise<ScheduleOutcome[]>;
  async cancel(log: string, given: number | readonly number[]): Promise<unknown> {
    return outcomesOf(given, (ids) => this.#cancel(log, 0, ids));
  }

  /** Cancels all that is pending, and resolves with its number. It takes `admin`. */
  async cancelAll(log: string): Promise<number> {
    return (await this.#cancel(log, wire.CANCEL_ALL, [])).count;
  }

  /** Lets records enter the log now. Up to 1,000 ids. */
  run(log: string, id: number): Promise<ScheduleOutcome>;
  run(log: string, ids: readonly number[]): Promise<ScheduleOutcome[]>;
  async run(log: string, given: number | readonly number[]): Promise<unknown> {
    const how = { ...CHANGE, op: Op.RUN_SCHEDULED, request: wire.runScheduledRequest };
    return outcomesOf(given, (ids) => exchange(this.#context, how, { ...this.#refOf(log), ids }));
  }

  /** Not repeated after a lost answer: it would meet its own success, and say that the record has entered. */
  #cancel(log: string, flags: number, ids: number[]): Promise<wire.ScheduledOutcomes> {
    const how = { ...CHANGE, op: Op.CANCEL_SCHEDULED, request: wire.cancelScheduledRequest };
    return exchange(this.#context, how, { ...this.#refOf(log), flags, ids });
  }

  #list(log: string, fields: Partial<wire.ListScheduledRequest>): Promise<SchedulePage> {
    const read = (r: Reader): SchedulePage => {
      const page = wire.listScheduledResponse.read(r);
      this.#context.pins.learn(log, page.logUid);
      const last = page.flags === wire.LIST_HAS_MORE ? page.records.at(-1) : undefined;
      const next = last === undefined ? null : { due: last.due, id: last.id };
      return { ...summaryOf(page), records: page.records.map(recordOf), next };
    };
    const how = { op: Op.LIST_SCHEDULED, request: wire.listScheduledRequest, answer: { read } };
    const request = { ...this.#refOf(log), afterDue: 0, afterId: 0, maxRecords: 0, ...fields };
    return exchange(this.#context, { ...how, retry: 'always', feature: 'schedules' }, request);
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

function recordOf({ record, ...facts }: wire.ScheduledRecord): ScheduledRecord {
  // The bytes of an answer are valid only while it is read.
  const content = contentOf(Buffer.from(record));
  return { ...facts, ...(content ?? NO_CONTENT), damaged: content === null };
}

/** One outcome for one id, and a list for a list. */
async function outcomesOf(
  given: number | readonly number[],
  send: (ids: number[]) => Promise<wire.ScheduledOutcomes>,
): Promise<ScheduleOutcome | ScheduleOutcome[]> {
  const isList = Array.isArray(given);
  const ids = isList
    ? Array.from(given, (id, i) => checkNumber(`ids[${i}]`, id))
    : [checkNumber('id', given)];
  if (ids.length > wire.SCHEDULED_AT_ONCE_MAX) {
    throw new RangeError(
      `${ids.length} ids are not accepted; expected at most ${wire.SCHEDULED_AT_ONCE_MAX}`,
    );
  }
  if (ids.length === 0) return [];
  const outcomes = (await send(ids)).outcomes.map((code) => OUTCOMES[code] ?? 'not-pending');
  return isList ? outcomes : outcomes[0]!;
}

// The requests and assertions that the cases about scheduled records share.
import type { Context } from '../../engine/context.ts';
import type { Client } from '../../net/client.ts';
import { batchOf } from '../../wire/batch.ts';
import { encodeField, tlv, u64 } from '../../wire/codec.ts';
import { CRITICAL, type InputOf, NONE, type ResponseOf } from '../../wire/layouts.ts';
import { SCHEDULED_OUTCOME, SCHEDULED_STATE } from '../../wire/names.ts';
import { featured } from '../featured.ts';
import { committedEnd } from '../help.ts';
import { expectFields, poll } from '../observe.ts';
import { type StoredRecord, storedRecords } from '../stored-records.ts';
import { HOUR_MS } from '../worker.ts';

export const HOUR = BigInt(HOUR_MS);
export const REQUEST_FLAGS = { after: 1, replace: 2 } as const;
export const RESPONSE_FLAGS = { duplicate: 1, canceled: 2, replaced: 4 } as const;
export const CANCEL_ALL = 1;
export const HAS_MORE = 1;
export const REUSED = 'IDEMPOTENCY_KEY_REUSED';
export const UNSYNCED_LOG = { durability: 2, replication: 1, interval_ms: 1000 } as const;

type Request = InputOf<'SCHEDULE'>;
type Response = ResponseOf<'SCHEDULE'>;
type OutcomeName = keyof typeof SCHEDULED_OUTCOME;

export function after(ms: number, ...texts: string[]): Request {
  return { flags: REQUEST_FLAGS.after, time: BigInt(Math.ceil(ms)), batch: batchOf(...texts) };
}

export function dueAt(time: bigint, ...texts: string[]): Request {
  return { time, batch: batchOf(...texts) };
}

function withTlv(request: Request, type: number, value: Buffer): Request {
  return { ...request, ext: [...(request.ext ?? []), tlv(type, value)] };
}

export function fenced(request: Request, fence: bigint): Request {
  return withTlv(request, CRITICAL | 4, u64(fence));
}

export function keyed(request: Request, key: string | Buffer = 'k'): Request {
  return withTlv(request, CRITICAL | 6, encodeField('bytes', Buffer.from(key)));
}

export function fingerprinted(request: Request, lastByte: number): Request {
  return withTlv(request, CRITICAL | 8, Buffer.alloc(16, 7).fill(lastByte, 15));
}

export function acceptingCanceled(request: Request, value = 1): Request {
  return withTlv(request, 9, Buffer.of(value));
}

export function replacing(request: Request): Request {
  return { ...request, flags: (request.flags ?? 0) | REQUEST_FLAGS.replace };
}

export class Scheduler {
  readonly client: Client;
  readonly log: string;
  readonly #t: Context;

  constructor(t: Context, client: Client, log: string) {
    this.#t = t;
    this.client = client;
    this.log = log;
  }

  static async begin(t: Context, settings: InputOf<'CREATE_LOG'> = {}): Promise<Scheduler> {
    const client = await featured(t);
    return new Scheduler(t, client, await t.log(client, settings));
  }

  send(request: Request): Promise<Response> {
    return this.client.ok('SCHEDULE', { log: this.log, ...request });
  }

  async add(request: Request, flags = 0): Promise<Response> {
    const response = await this.send(request);
    this.#t.equalFlags(RESPONSE_FLAGS, response.flags, flags, 'the flags of SCHEDULE');
    return response;
  }

  async expectDuplicate(
    request: Request,
    { first_id, count, due, log_uid }: Response,
    flags = 0,
  ): Promise<void> {
    const response = await this.add(request, RESPONSE_FLAGS.duplicate | flags);
    expectFields(this.#t, response, { first_id, count, due, log_uid }, 'a repeated SCHEDULE');
  }

  async expectRefusal(request: Request, status: string, field?: string): Promise<void> {
    await this.client.refused('SCHEDULE', { log: this.log, ...request }, status, field ? { field } : {});
  }

  cancel(ids: bigint[], outcomes?: OutcomeName[]): Promise<void> {
    return this.#change('CANCEL_SCHEDULED', ids, outcomes);
  }

  run(ids: bigint[], outcomes?: OutcomeName[]): Promise<void> {
    return this.#change('RUN_SCHEDULED', ids, outcomes);
  }

  async cancelAll(count: bigint): Promise<void> {
    const response = await this.client.ok('CANCEL_SCHEDULED', { log: this.log, flags: CANCEL_ALL });
    expectFields(this.#t, response, { count, outcomes: [] }, 'CANCEL_SCHEDULED with ALL');
  }

  async cancelKey(key: string, count: bigint, outcome: OutcomeName = 'ok'): Promise<void> {
    const response = await this.client.ok('CANCEL_SCHEDULED_KEY', {
      log: this.log,
      idempotency_key: Buffer.from(key),
    });
    this.#t.equalNamed(
      SCHEDULED_OUTCOME,
      response.outcomes,
      SCHEDULED_OUTCOME[outcome],
      `the outcome for the key ${key}`,
    );
    this.#t.equal(response.count, count, 'count of CANCEL_SCHEDULED_KEY');
  }

  page(request: InputOf<'LIST_SCHEDULED'> = {}): Promise<ResponseOf<'LIST_SCHEDULED'>> {
    return this.client.ok('LIST_SCHEDULED', { log: this.log, ...request });
  }

  /** Waits, because a record can still count as in transit just after it was appended. */
  async expectPending(count: bigint): Promise<void> {
    await poll(
      this.#t,
      `${count} pending records`,
      async () => (await this.page()).pending,
      (pending) => pending === count,
    );
  }

  async expectState(id: bigint, state: keyof typeof SCHEDULED_STATE, offset = NONE): Promise<void> {
    const response = await this.client.ok('DESCRIBE_SCHEDULED', { log: this.log, id });
    this.#t.equalNamed(SCHEDULED_STATE, response.state, SCHEDULED_STATE[state], `the state of id ${id}`);
    this.#t.equal(response.offset, offset, `the offset of id ${id}`);
  }

  /** Waits until the log has at least `count` records, and returns all of them. */
  async waitForRecords(count: number, dueInMs = 0): Promise<StoredRecord[]> {
    await poll(
      this.#t,
      `${count} records in the log`,
      () => committedEnd(this.client, this.log),
      (end) => end >= count,
      dueInMs,
    );
    return storedRecords(this.client, this.log);
  }

  async expectLog(texts: readonly string[], dueInMs = 0): Promise<void> {
    const records = await this.waitForRecords(texts.length, dueInMs);
    this.#t.equal(
      records.map(({ value }) => String(value)),
      texts,
      'the records of the log',
    );
  }

  async #change(
    op: 'CANCEL_SCHEDULED' | 'RUN_SCHEDULED',
    ids: bigint[],
    names: OutcomeName[] = ids.map(() => 'ok'),
  ): Promise<void> {
    const { count, outcomes } = await this.client.ok(op, { log: this.log, ids });
    this.#t.equalNamed(
      SCHEDULED_OUTCOME,
      outcomes,
      names.map((name) => SCHEDULED_OUTCOME[name]),
      `the outcomes of ${op}`,
    );
    this.#t.equal(Number(count), names.filter((name) => name === 'ok').length, `count of ${op}`);
  }
}

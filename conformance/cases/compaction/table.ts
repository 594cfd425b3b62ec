// A log together with a model of the records that a case has appended to it.
//
// Invariant: the checks accept a copy or a trim at any time, because the server chooses when to run a pass.
import type { Context } from '../../engine/context.ts';
import { Failure } from '../../engine/failure.ts';
import { batchesOf } from '../../net/client.ts';
import {
  type BatchInput,
  buildBatch,
  encodeRecord,
  holdsCopies,
  type RecordInput,
} from '../../wire/batch.ts';
import type { InputOf, ResponseOf } from '../../wire/layouts.ts';
import { READ_FLAGS } from '../../wire/names.ts';
import { featured } from '../featured.ts';
import { dense, FROM } from '../help.ts';
import { UNCOMPRESSED_ONLY } from '../keys/indexed-log.ts';
import { recordsOf, type StoredRecord } from '../stored-records.ts';
import { Requests } from './requests.ts';

export const SHORT_RETENTION_MS = 1_000n;
/** SL-COMPACT-12, for a log below 5 MB. */
const PASS_MS = 61_000;
const POLL_MS = 200;
const ATTEMPTS_MAX = 10;

export type TableRecord = RecordInput & { readonly key?: string };

interface Original {
  readonly record: TableRecord;
  readonly offset: bigint;
  readonly appendTime: bigint;
}

export interface Retained extends StoredRecord {
  readonly offset: bigint;
  readonly isCopy: boolean;
}

/** The records from log_start up to committed_end, at one moment. */
export interface Snapshot {
  readonly start: bigint;
  readonly end: bigint;
  readonly records: readonly Retained[];
}

export function tombstone(key: string): TableRecord {
  return { key, value: null };
}

export class Table {
  readonly log: string;
  /** A cluster case replaces the connection to check another node. */
  requests: Requests;
  readonly #t: Context;
  /** The records of each key in offset order, without copies. */
  readonly #history = new Map<string, Original[]>();
  readonly #originals = new Set<bigint>();
  #producer: BatchInput['producer'];
  #tombstoneEnd = 0n;

  constructor(t: Context, requests: Requests, log: string) {
    this.#t = t;
    this.requests = requests;
    this.log = log;
  }

  /** The log is not compacted yet and keeps all records, so a case can fill it at any speed. */
  static async create(t: Context, settings: InputOf<'CREATE_LOG'> = {}): Promise<Table> {
    const client = await featured(t);
    const log = await t.log(client, { compressions: UNCOMPRESSED_ONLY, ...settings });
    return new Table(t, new Requests(t, client), log);
  }

  /** Compacts the log, or changes the retention time of a compacted log. */
  async compact(retainMs: bigint): Promise<void> {
    await this.requests.ok('ENABLE_COMPACTION', { log: this.log, retain_ms: retainMs });
    const { enabled } = await this.requests.ok('DESCRIBE_COMPACTION', { log: this.log });
    this.#t.equal(enabled, 1, 'enabled after ENABLE_COMPACTION');
  }

  /** Appends one batch. It uses a producer if the server has them, so that a retry is safe. */
  async append(records: readonly TableRecord[], compression: 0 | 1 = 0): Promise<void> {
    const { log, requests } = this;
    if (this.#producer === undefined && this.#t.has('idempotence')) {
      const { producer_id, epoch, next_seq } = await requests.ok('INIT_PRODUCER', { log, name: 'table' });
      this.#producer = { id: producer_id, epoch, seq: next_seq };
    }
    const producer = this.#producer;
    const batch = buildBatch({ records, compression, producer });
    this.noteAppended(records, await requests.ok('PRODUCE', { log, batch }, producer !== undefined));
    if (producer !== undefined) this.#producer = { ...producer, seq: producer.seq + 1n };
  }

  noteAppended(records: readonly TableRecord[], receipt: ResponseOf<'PRODUCE'>): void {
    for (const [i, record] of records.entries()) {
      const offset = receipt.base_offset + BigInt(i);
      this.#originals.add(offset);
      if (record.key === undefined) continue;
      const earlier = this.#history.get(record.key) ?? [];
      earlier.push({ record, offset, appendTime: receipt.append_time });
      this.#history.set(record.key, earlier);
      if (record.value === null) this.#tombstoneEnd = offset + 1n;
    }
  }

  /**
   * Waits until the tombstones so far are trimmed, and calls `meanwhile` between polls. The retention time must be
   * SHORT_RETENTION_MS. The last poll begins after the deadline, so a stall of the suite cannot fail the case.
   */
  async awaitPass(meanwhile?: () => Promise<unknown>, pollMs = POLL_MS): Promise<void> {
    const t = this.#t;
    const { log, requests } = this;
    const limitMs = 2 * Number(SHORT_RETENTION_MS) + Math.max(PASS_MS, t.ms(PASS_MS));
    const tombstoneEnd = this.#tombstoneEnd;
    const { term } = await requests.ok('DESCRIBE_LOG', { log });
    const deadlineMs = performance.now() + limitMs;
    for (let isLast = false; !isLast; await t.pause(pollMs)) {
      await meanwhile?.();
      isLast = performance.now() > deadlineMs;
      const { log_start } = await requests.ok('FETCH', { ...this.#fromStart, from: FROM.next });
      if (log_start >= tombstoneEnd) return;
    }
    if ((await requests.ok('DESCRIBE_LOG', { log })).term !== term)
      t.inconclusive("the log's leader changed, which restarts the deadline of the pass");
    const { failure } = await requests.ok('DESCRIBE_COMPACTION', { log });
    t.fail('a tombstone', `trimmed within ${limitMs} ms`, `retained; the failure is "${failure}"`);
  }

  /** Reads the log from its start, and checks that it has every key's latest value and only valid copies. */
  async verify(): Promise<Snapshot> {
    const t = this.#t;
    const snapshot = await this.#read();
    const values = new Map<string, Buffer | null>();
    for (const record of snapshot.records) {
      const isCopy = !this.#originals.has(record.offset);
      t.equal(record.isCopy, isCopy, `whether the record at offset ${record.offset} is marked as a copy`);
      if (isCopy) this.#verifyCopy(record);
      if (record.key !== null) values.set(record.key.toString(), record.value);
    }
    for (const [key, history] of this.#history) {
      const { value = '' } = history.at(-1)!.record;
      const what = `the value of the key "${key}" in a read from the start`;
      t.equal(values.get(key)?.toString() ?? null, value?.toString() ?? null, what);
    }
    return snapshot;
  }

  /** Runs a check that depends on the log's contents, and repeats it if it fails after a pass has changed them. */
  async withSnapshot(check: (snapshot: Snapshot) => Promise<void>): Promise<void> {
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      const snapshot = await this.verify();
      try {
        return await check(snapshot);
      } catch (error) {
        if (!(error instanceof Failure)) throw error;
        const { start, records } = await this.#read();
        const hasNewCopy = records.some(({ isCopy, offset }) => isCopy && offset >= snapshot.end);
        if (start === snapshot.start && !hasNewCopy) throw error;
      }
    }
    this.#t.inconclusive(`the log changed during each of ${ATTEMPTS_MAX} attempts`);
  }

  get #fromStart(): InputOf<'FETCH'> {
    return { log: this.log, from: FROM.earliest, flags: READ_FLAGS.linearizable, max_bytes: 2 << 20 };
  }

  #verifyCopy({ key, offset, encoded }: Retained): void {
    const t: Context = this.#t;
    const what = `the copy at offset ${offset}`;
    if (key === null) t.fail(what, 'a record with a key', 'a record without a key');
    const latest = this.#history.get(key.toString())?.findLast((original) => original.offset < offset);
    if (latest === undefined || latest.record.value === null)
      t.fail(what, 'a live record', `the key "${key}", which has no value at that offset`);
    const { record, appendTime } = latest;
    t.equal(encoded, encodeRecord({ ...record, time: record.time || appendTime }), `the bytes of ${what}`);
  }

  /** Starts over if a trim overtakes the read. */
  async #read(): Promise<Snapshot> {
    const { requests } = this;
    const first = await requests.ok('FETCH', this.#fromStart);
    const { start_offset: start, committed_end: end } = first;
    const batches = batchesOf(first.batches);
    for (let next = batches.at(-1)?.nextOffset ?? start; next < end; next = batches.at(-1)!.nextOffset) {
      const answer = await requests.call('FETCH', { ...this.#fromStart, from: FROM.offset, value: next });
      if ((answer.error?.tlvs.range?.log_start ?? 0n) > next) return this.#read();
      const page = batchesOf(requests.fieldsOf('FETCH', answer).batches);
      this.#t.ok(page.length > 0, 'a FETCH below committed_end returns a batch', 'no batch');
      batches.push(...page);
    }
    dense(batches, start);
    const records = batches.flatMap((batch) => {
      const isCopy = holdsCopies(batch);
      if (isCopy) this.#t.equal(batch.attributes, 0, 'the attributes of a batch of copies');
      return recordsOf(batch).map((record, i) => ({
        ...record,
        offset: batch.baseOffset + BigInt(i),
        isCopy,
      }));
    });
    return { start, end, records: records.filter(({ offset }) => offset < end) };
  }
}

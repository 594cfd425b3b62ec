// A burst of appends on a link that cannot carry it.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { Client, type RecordInput } from '../../../src/client/client.ts';
import { invoke } from '../../../src/client/invoke.ts';
import { APPEND_IF } from '../../../src/wire/operations/keys.ts';
import { buildBatch } from '../../../src/wire/batch.ts';
import { readValues, withClient } from '../../support/clients.ts';
import { serve } from '../../support/in-process.ts';
import { endAll, until } from '../../support/sidecar.ts';
import { errorOf } from '../support.ts';
import { type HeldLink, withHeldLink } from './held-link.ts';

const test = suite('client/sending/slow-link');
const COUNT = 20;
const SIZE = 50_000;
const INDEXES = Array.from({ length: COUNT }, (_, i) => i);
let address = '';
let logCount = 0;

test.before(async () => {
  ({ address } = await serve());
});
test.after(endAll);

function row(i: number): RecordInput {
  return { key: `k${i}`, value: String(i).padEnd(SIZE) };
}

function burst(client: Client, log: string): Promise<unknown> {
  return Promise.all(INDEXES.map((i) => client.produce(log, row(i))));
}

async function stored(log: string): Promise<number[]> {
  return (await withClient(address, (client) => readValues(client, log))).map(Number);
}

/** Provides an empty log, and a log with one job in the group `g`. */
function withLogs(use: (link: HeldLink, log: string, jobs: string) => Promise<void>): Promise<void> {
  const log = `rows-${++logCount}`;
  const jobs = `jobs-${logCount}`;
  return withHeldLink(address, async (link) => {
    await link.client.logs.create(log, { keyIndex: true });
    await link.client.logs.create(jobs);
    await link.client.groups.create(jobs, 'g');
    await link.client.produce(jobs, { value: 'job' });
    await use(link, log, jobs);
  });
}

type Appender = (client: Client, log: string) => (i: number) => Promise<unknown>;

const APPENDERS: Record<string, Appender> = {
  plain: (client, log) => (i) => client.produce(log, row(i)),
  idempotent: (client, log) => (i) => client.produce(log, row(i), { idempotencyKey: `key-${i}` }),
  conditional: (client, log) => (i) => client.produce(log, row(i), { unchangedSince: { [`k${i}`]: 0 } }),
  origin: (client, log) => (i) =>
    client.origins.append(log, [row(i)], { origin: 'source', expected: i === 0 ? null : i, next: i + 1 }),
  scheduled: (client, log) => (i) => client.schedule(log, row(i), { afterMs: 3_600_000 }),
  producer(client, log) {
    const producer = client.producer(log, { batchRecords: 1 });
    return (i) => producer.send(row(i));
  },
};

for (const [kind, appender] of Object.entries(APPENDERS)) {
  test(`a burst of ${kind} appends waits in the library, and is then stored`, () =>
    withLogs(async (link, log) => {
      link.hold();
      const appends = Promise.all(INDEXES.map(appender(link.client, log)));
      assert.ok((await link.heldBytes()) < 4 * SIZE);
      link.release();
      await appends;
      if (kind === 'scheduled') assert.is((await link.client.schedules.describe(log)).pending, COUNT);
      else assert.equal(await stored(log), INDEXES);
    }));
}

test('all logs share the limit for the bytes in transit', () =>
  withLogs(async (link) => {
    link.hold();
    const appends = Promise.allSettled(INDEXES.map((i) => link.client.produce(`missing-${i}`, row(i))));
    assert.ok((await link.heldBytes()) < 4 * SIZE);
    link.release();
    await appends;
  }));

test('an extension and a read pass the queue; a settlement, a position and a later claim do not', () =>
  withLogs(async (link, log, jobs) => {
    const { client, ops } = link;
    const { token } = (await client.claim(jobs, 'g'))[0]!;
    link.hold();
    const all = Promise.all([
      burst(client, log),
      client.settle(jobs, 'g', { token, action: 'done' }),
      client.positions.put(jobs, 'reader', 1),
      client.claim(jobs, 'g'),
      client.extend(jobs, 'g', token),
      client.fetch(log),
    ]);
    await link.heldBytes();
    assert.equal(ops.slice(-2), ['EXTEND', 'FETCH']);
    link.release();
    await all;
    assert.equal(ops.slice(-4), ['PRODUCE', 'SETTLE', 'PUT_POSITION', 'CLAIM']);
  }));

test('a settlement does not wait for later appends', () =>
  withLogs(async (link, log, jobs) => {
    const { client, ops } = link;
    const { token } = (await client.claim(jobs, 'g'))[0]!;
    link.hold();
    const first = burst(client, log);
    const all = Promise.all([first, client.settle(jobs, 'g', { token, action: 'done' }), burst(client, log)]);
    link.release();
    await all;
    assert.is(ops.indexOf('SETTLE'), COUNT);
  }));

test('a worker extends the lease of a finished job while its settlement waits', () =>
  withLogs(async (link, log, jobs) => {
    const { client, ops } = link;
    const stop = new AbortController();
    const errors: unknown[] = [];
    let appends: Promise<unknown> | undefined;
    const handler = (): void => {
      link.hold();
      appends = burst(client, log);
      stop.abort();
    };
    const onError = (error: unknown): void => void errors.push(error);
    const worker = client.work(jobs, 'g', handler, { leaseMs: 900, signal: stop.signal, onError });
    await until(() => ops.includes('EXTEND'));
    assert.not(ops.includes('SETTLE'));
    link.release();
    await Promise.all([worker, appends]);
    assert.equal(errors, []);
  }));

test('a fence keeps its place between the appends of its log, and does not wait for another log', () =>
  withLogs(async (link, log, jobs) => {
    const { client, ops } = link;
    link.hold();
    const all = Promise.all([
      burst(client, log),
      client.fence(log, 7),
      client.produce(log, row(COUNT), { fence: 7 }),
      client.logs.delete(jobs),
    ]);
    await link.heldBytes();
    assert.is(ops.at(-1), 'DELETE_LOG');
    assert.not(ops.includes('FENCE'));
    link.release();
    await all;
    assert.equal(await stored(log), [...INDEXES, COUNT]);
  }));

test('an append that times out or is aborted in the queue is reported as not stored, and is never sent', () =>
  withLogs(async (link, log) => {
    const { client } = link;
    link.hold();
    const appends = burst(client, log);
    const late = errorOf(client.produce(log, row(-1), { idempotencyKey: 'late', timeoutMs: 1 }));
    const stop = new AbortController();
    const conditions = [{ key: Buffer.from('free'), since: 0 }];
    const fields = { log, appendId: 1, fence: 0, conditions, logUid: undefined, batch: Buffer.alloc(0) };
    const how = { tail: buildBatch([row(-2)]), signal: stop.signal };
    const aborted = errorOf(invoke(Client.contextOf(client), APPEND_IF, fields, how));
    stop.abort();
    const errors = [await late, await aborted];
    link.release();
    await appends;
    const outcomes = errors.map(({ code, outcomeUnknown }) => `${code} ${outcomeUnknown}`);
    assert.equal(outcomes, ['TIMED_OUT false', 'CANCELED false']);
    assert.match(errors[0]!.message, 'nothing was stored');
    assert.equal(await stored(log), INDEXES);
  }));

test("a producer's batch that times out in the queue is reported as not stored, and is never sent", () =>
  withLogs(async (link, log) => {
    link.hold();
    const appends = burst(link.client, log);
    const error = await errorOf(link.client.producer(log, { deliveryTimeoutMs: 20 }).send(row(-1)));
    link.release();
    await appends;
    assert.equal([error.code, error.outcomeUnknown], ['TIMED_OUT', false]);
    assert.equal(await stored(log), INDEXES);
    await link.client.close().catch(() => undefined);
  }));

test('close sends the queue', () =>
  withLogs(async (link, log) => {
    link.hold();
    const all = Promise.all([burst(link.client, log), link.client.close()]);
    link.release();
    await all;
    assert.equal(await stored(log), INDEXES);
  }));

test('a lost connection leaves only the sent appends in doubt, and the others follow in order', () =>
  withLogs(async (link, log) => {
    link.hold();
    const appends = Promise.allSettled(INDEXES.map((i) => link.client.produce(log, row(i))));
    await link.heldBytes();
    const sentCount = link.ops.length;
    link.cut();
    const inDoubt = (await appends).filter((one) => one.status === 'rejected' && one.reason.outcomeUnknown);
    assert.ok(sentCount < COUNT);
    assert.is(inDoubt.length, sentCount);
    assert.equal(await stored(log), INDEXES.slice(sentCount));
  }));

test('idempotent appends are stored once and in order after a lost connection', () =>
  withLogs(async (link, log) => {
    link.hold();
    const appends = Promise.all(INDEXES.map(APPENDERS.idempotent!(link.client, log)));
    await link.heldBytes();
    link.cut();
    await appends;
    assert.equal(await stored(log), INDEXES);
  }));

test("a named producer's batches are stored once and in order after a lost connection", () =>
  withLogs(async (link, log) => {
    const producer = link.client.producer(log, { name: 'loader', batchRecords: 1 });
    await producer.ready();
    link.hold();
    for (const i of INDEXES) producer.append(row(i));
    await link.heldBytes();
    link.cut();
    await producer.close();
    assert.equal(await stored(log), INDEXES);
  }));

test('an append without retries does not continue on the next connection', () =>
  withLogs(async (link, log) => {
    link.hold();
    const appends = burst(link.client, log).catch(() => undefined);
    const move = { origin: 'source', expected: null, next: 1, retry: false };
    const failure = errorOf(link.client.origins.append(log, [row(-1)], move));
    await link.heldBytes();
    link.cut();
    const [error] = await Promise.all([failure, appends]);
    assert.equal([error.code, error.outcomeUnknown], ['CONNECTION_LOST', false]);
    await link.client.close().catch(() => undefined);
  }));

test.run();

// docs/protocol/budget.md: SET_BUDGET and DESCRIBE_BUDGET.
import { area } from '../engine/case.ts';
import type { Context } from '../engine/context.ts';
import type { Client } from '../net/client.ts';
import { batchOf, buildBatch } from '../wire/batch.ts';
import { NONE } from '../wire/layouts.ts';
import { DROP_READ, SETTLE_ACTION } from '../wire/names.ts';
import { eventually, expectDuplicate } from './appends/checks.ts';
import { featured } from './featured.ts';
import { describe, FROM, initProducer, put, readAll } from './help.ts';
import { UNCOMPRESSED_ONLY } from './keys/indexed-log.ts';
import { clusterCase } from './nodes.ts';
import { playFeatureRows } from './vectors.ts';

const define = area('budget', 'budget');
const { off: OFF, on: ON, unchanged: UNCHANGED } = DROP_READ;
const MIB = 1n << 20n;
const SMALL = buildBatch({ records: [{ value: 'v' }] });
const LARGE = buildBatch({ records: [{ value: Buffer.alloc(60_000) }] });
/** This many large batches exceed 1 MiB. */
const FULL_COUNT = 18;
/** SL-BUDGET-11. */
const TRIM_DEADLINE_MS = 10_000;

async function fill(client: Client, log: string): Promise<void> {
  await Promise.all(Array.from({ length: FULL_COUNT }, () => client.ok('PRODUCE', put(log, LARGE))));
  await client.ok('SET_BUDGET', { log, budget_bytes: MIB, drop_read: UNCHANGED });
}

async function expectSettings(
  t: Context,
  client: Client,
  log: string,
  budget: bigint,
  dropRead: number,
): Promise<void> {
  const { budget_bytes, drop_read } = await client.ok('DESCRIBE_BUDGET', { log });
  t.equal(budget_bytes, budget, 'budget_bytes');
  t.equalNamed(DROP_READ, drop_read, dropRead, 'drop_read');
}

type Progress = 'unclaimed' | 'claimed' | 'done';

/** Creates a group whose first job has made this much progress. */
async function addGroup(t: Context, client: Client, log: string, progress: Progress): Promise<void> {
  const named = { log, group: progress };
  t.logs.push(`${log}.${progress}.dead`);
  await client.ok('CREATE_GROUP', { ...named, from: FROM.earliest, lease_ms: 3_600_000 });
  if (progress !== 'unclaimed') await work(t, client, named, progress === 'done');
}

async function work(
  t: Context,
  client: Client,
  named: { log: string; group: string },
  settles: boolean,
): Promise<void> {
  const { records } = await client.ok('CLAIM', { ...named, max_records: 1, wait_ms: t.ms(4_000) });
  t.equal(records.length, 1, 'the number of claimed records');
  if (settles)
    await client.ok('SETTLE', {
      ...named,
      settlements: [{ token: records[0]!.token, action: SETTLE_ACTION.done }],
    });
}

const settings = define(
  'settings',
  'Each setting changes independently, and an invalid request changes nothing.',
  'BUDGET-1 BUDGET-2 BUDGET-6 BUDGET-7',
  {
    kills: [
      'answer:DESCRIBE_BUDGET.budget_bytes',
      'answer:DESCRIBE_BUDGET.drop_read',
      'unchanged-budget-removed',
      'unchanged-drop-read-enabled',
      'accept:INVALID_ARGUMENT',
      'stale:DESCRIBE_BUDGET',
    ],
  },
  async (t) => {
    const client = await featured(t);
    const log = await t.log(client);
    const huge = 1n << 40n;
    const steps = [
      [MIB, UNCHANGED, MIB, OFF],
      [NONE, ON, MIB, ON],
      [0n, UNCHANGED, 0n, ON],
      [huge, OFF, huge, OFF],
      [huge, ON, huge, ON],
      [huge, ON, huge, ON],
    ] as const;
    await expectSettings(t, client, log, 0n, OFF);
    for (const [budget_bytes, drop_read, budget, dropRead] of steps) {
      await client.ok('SET_BUDGET', { log, budget_bytes, drop_read });
      await expectSettings(t, client, log, budget, dropRead);
    }
    await client.refused('SET_BUDGET', { log, budget_bytes: MIB - 1n, drop_read: OFF }, 'INVALID_ARGUMENT', {
      field: 'budget_bytes',
    });
    await client.refused('SET_BUDGET', { log, budget_bytes: MIB, drop_read: 3 }, 'INVALID_ARGUMENT', {
      field: 'drop_read',
    });
    await client.ok('ALTER_LOG', { log, retain_ms: 3_600_000n });
    await expectSettings(t, client, log, huge, ON);
    await client.ok('DELETE_LOG', { log });
    await expectSettings(t, client, await t.log(client, { log }), 0n, OFF);
    await playFeatureRows(t, client, 'budget');
  },
);

const description = define(
  'describe',
  "DESCRIBE_BUDGET reports the log's size, uid, idempotency window and key index.",
  'BUDGET-13',
  {
    kills: [
      'answer-zero:DESCRIBE_BUDGET.bytes',
      ...['idempotency_window_ms', 'key_index', 'log_uid'].map((field) => `answer:DESCRIBE_BUDGET.${field}`),
    ],
  },
  async (t) => {
    const client = await featured(t);
    const log = await t.log(client, { compressions: UNCOMPRESSED_ONLY });
    const current = () => client.ok('DESCRIBE_BUDGET', { log });
    await client.ok('PRODUCE', put(log, LARGE));
    const initial = await current();
    t.ok(initial.bytes >= LARGE.length, `bytes includes a batch of ${LARGE.length} bytes`, initial.bytes);
    t.equal(initial.log_uid, (await describe(client, log)).log_uid, 'log_uid');
    t.equal(initial.key_index, 0, 'key_index');
    if (t.has('idempotency')) {
      t.equal(initial.idempotency_window_ms, 600_000n, 'the default idempotency_window_ms');
      await client.ok('SET_KEY_WINDOW', { log, window_ms: 2_592_000_000n });
      t.equal((await current()).idempotency_window_ms, 2_592_000_000n, 'idempotency_window_ms');
    }
    for (const enabled of t.has('keys') ? [1, 0] : []) {
      await client.ok('SET_KEY_INDEX', { log, enabled });
      t.equal((await current()).key_index, enabled, 'key_index');
    }
  },
);

const full = define(
  'full',
  'A full log refuses only new records, until its budget is raised.',
  'BUDGET-3 BUDGET-4 BUDGET-9',
  { kills: ['accept:STORAGE_FULL', 'srv:full-log-refuses-budget'] },
  async (t) => {
    const client = await featured(t);
    const log = await t.log(client);
    const id = t.has('idempotence') ? (await initProducer(client, log)).producer_id : 0n;
    const request = put(log, buildBatch({ records: [{ value: 'v' }], producer: { id, epoch: 0, seq: 0n } }));
    const first = await client.ok('PRODUCE', request);
    if (t.has('groups')) await addGroup(t, client, log, 'unclaimed');
    await fill(client, log);
    await client.refused('PRODUCE', put(log, SMALL), 'STORAGE_FULL');
    await client.ok('PRODUCE', put(await t.log(client), SMALL));
    if (id !== 0n)
      expectDuplicate(t, await client.ok('PRODUCE', request), first, 'a duplicate in a full log');
    if (t.has('conditional')) await client.ok('PUT_POSITION', { log, name: 'reader', offset: 1n });
    if (t.has('groups')) await work(t, client, { log, group: 'unclaimed' }, true);
    t.equal((await readAll(client, log)).length, FULL_COUNT + 1, 'the number of batches in the full log');
    await client.ok('SET_BUDGET', { log, budget_bytes: 64n * MIB, drop_read: UNCHANGED });
    t.equal((await client.ok('PRODUCE', put(log, SMALL))).base_offset, BigInt(FULL_COUNT + 1), 'base_offset');
  },
);

const limit = define(
  'limit',
  'A log accepts batches until its size reaches the budget, and again after a trim.',
  'BUDGET-3 BUDGET-8 BUDGET-10',
  {
    kills: [
      'srv:budget-reached-early',
      'srv:budget-reached-late',
      'srv:budget-exclusive',
      'srv:budget-one-byte-early',
      'swallow:TRIM',
    ],
  },
  async (t) => {
    const client = await featured(t);
    const log = await t.log(client, { replication: 1 });
    const size = async (): Promise<bigint> => (await client.ok('DESCRIBE_BUDGET', { log })).bytes;
    await client.ok('SET_BUDGET', { log, budget_bytes: MIB, drop_read: OFF });
    for (let i = 0; i < FULL_COUNT && (await size()) < MIB; i++) await client.ok('PRODUCE', put(log, LARGE));
    await client.refused('PRODUCE', put(log, SMALL), 'STORAGE_FULL');
    // SET_BUDGET can itself add to the size. The first request measures by how much, so that the others are exact.
    const before = await size();
    await client.ok('SET_BUDGET', { log, budget_bytes: before, drop_read: OFF });
    const overhead = (await size()) - before;
    await client.ok('SET_BUDGET', { log, budget_bytes: (await size()) + overhead, drop_read: OFF });
    await client.refused('PRODUCE', put(log, SMALL), 'STORAGE_FULL');
    const budget_bytes = (await size()) + overhead + 1n;
    await client.ok('SET_BUDGET', { log, budget_bytes, drop_read: OFF });
    const { status } = await client.call('PRODUCE', put(log, SMALL));
    if ((await size()) < budget_bytes)
      t.equal(status, 'OK', 'the response to a PRODUCE one byte below the budget');
    await client.ok('SET_BUDGET', { log, budget_bytes: MIB, drop_read: OFF });
    await client.ok('TRIM', { log, offset: BigInt(FULL_COUNT + 1) });
    await eventually(t, 'the size of a trimmed log is below its budget', async () => (await size()) < MIB);
    await client.ok('PRODUCE', put(log, SMALL));
  },
);

interface Readers {
  readonly positions?: readonly bigint[];
  readonly groups?: readonly Progress[];
  readonly dropRead?: number;
}

/** Creates a log with one record and these readers. */
async function logWith(
  t: Context,
  client: Client,
  { positions = [], groups = [], dropRead = ON }: Readers,
): Promise<string> {
  const log = await t.log(client);
  await client.ok('PRODUCE', put(log, SMALL));
  for (const [i, offset] of positions.entries())
    await client.ok('PUT_POSITION', { log, name: `reader-${i}`, offset });
  for (const progress of groups) await addGroup(t, client, log, progress);
  await client.ok('SET_BUDGET', { log, budget_bytes: MIB, drop_read: dropRead });
  return log;
}

function waitForTrim(t: Context, client: Client, log: string): Promise<void> {
  return eventually(
    t,
    'drop-read trims a record that all readers have passed',
    async () => (await describe(client, log)).log_start === 1n,
  );
}

const UNREAD: Readonly<Record<string, Readers>> = {
  'no readers': {},
  'drop-read off': { positions: [1n], dropRead: OFF },
  'a slow position': { positions: [1n, 0n, 1n] },
  'a slow position and a finished group': { positions: [0n], groups: ['done'] },
  'a slow group': { positions: [1n], groups: ['done', 'unclaimed'] },
  'a running job': { groups: ['claimed'] },
};

const unread = define(
  'unread',
  'Drop-read keeps a record unless the log has readers and all of them have passed it.',
  'BUDGET-5',
  {
    slow: true,
    needs: ['feature:conditional'],
    kills: ['without-readers', 'always-on', 'ignores-groups', 'ignores-positions', 'rounds-up'].map(
      (fault) => `srv:drop-read-${fault}`,
    ),
  },
  async (t) => {
    const client = await featured(t);
    const logs = new Map<string, string>();
    for (const [what, readers] of Object.entries(UNREAD)) {
      if (readers.groups === undefined || t.has('groups')) logs.set(what, await logWith(t, client, readers));
    }
    // A server may look for records to trim only when a reader moves.
    for (const [what, log] of logs) {
      if (what !== 'no readers') await client.ok('PUT_POSITION', { log, name: 'late', offset: 1n });
    }
    const halfRead = await t.log(client);
    await client.ok('PRODUCE', put(halfRead, batchOf('read', 'unread')));
    await client.ok('SET_BUDGET', { log: halfRead, budget_bytes: MIB, drop_read: ON });
    await client.ok('PUT_POSITION', { log: halfRead, name: 'reader', offset: 1n });
    // Each log may have its own timer, so the trim of another log does not show that these were visited.
    await t.pause(TRIM_DEADLINE_MS);
    await waitForTrim(t, client, await logWith(t, client, { positions: [1n] }));
    for (const [what, log] of logs)
      t.equal((await describe(client, log)).log_start, 0n, `log_start with ${what}`);
    const { log_start } = await describe(client, halfRead);
    t.ok(log_start <= 1n, 'a position inside a batch keeps the rest of that batch', `log_start ${log_start}`);
  },
);

const dropped = define(
  'drop-read',
  'Drop-read trims a log once its last reader has passed the end or was deleted.',
  'BUDGET-11',
  { slow: true, needs: ['feature:conditional'], kills: ['request-zero:SET_BUDGET.drop_read'] },
  async (t) => {
    const client = await featured(t);
    const logs: string[] = [];
    for (const offset of [1n, NONE]) {
      const log = await logWith(t, client, { positions: [0n, 1n] });
      await client.ok('SET_BUDGET', { log, budget_bytes: 0n, drop_read: UNCHANGED });
      await client.ok('PUT_POSITION', { log, name: 'reader-0', offset });
      logs.push(log);
    }
    if (t.has('groups')) {
      const log = await logWith(t, client, { groups: ['unclaimed'] });
      await work(t, client, { log, group: 'unclaimed' }, true);
      logs.push(log);
    }
    for (const log of logs) await waitForTrim(t, client, log);
  },
);

const killed = define(
  'killed',
  'A full log keeps its settings and stays full after a kill.',
  'BUDGET-12 BUDGET-13',
  { exclusive: true, needs: ['hook:kill', 'hook:start'], kills: ['srv:budget-in-memory'] },
  async (t) => {
    const client = await featured(t);
    const log = await t.log(client);
    if (t.has('idempotency')) await client.ok('SET_KEY_WINDOW', { log, window_ms: 3_600_000n });
    await fill(client, log);
    await client.ok('SET_BUDGET', { log, budget_bytes: NONE, drop_read: ON });
    await t.restart('kill');
    const after = await featured(t);
    await after.refused('PRODUCE', put(log, SMALL), 'STORAGE_FULL');
    await expectSettings(t, after, log, MIB, ON);
    const { idempotency_window_ms } = await after.ok('DESCRIBE_BUDGET', { log });
    if (t.has('idempotency')) t.equal(idempotency_window_ms, 3_600_000n, 'idempotency_window_ms');
  },
);

const failover = clusterCase(
  'budget',
  'A budget that is set through a follower is visible at every node, and the next leader enforces it.',
  'BUDGET-6 BUDGET-12',
  { exclusive: true, needs: ['feature:budget', 'hook:kill', 'hook:start'], kills: ['srv:budget-in-memory'] },
  async (t, nodes) => {
    const { log, leader, others } = await nodes.log();
    const followers = await Promise.all(others.map((endpoint) => featured(t, { endpoint })));
    await fill(followers[0]!, log);
    await followers[0]!.ok('SET_BUDGET', { log, budget_bytes: NONE, drop_read: ON });
    await expectSettings(t, followers[1]!, log, MIB, ON);
    await nodes.end(leader, 'kill');
    await nodes.led(log);
    for (const client of followers) {
      await client.refused('PRODUCE', put(log, SMALL), 'STORAGE_FULL');
      await expectSettings(t, client, log, MIB, ON);
    }
  },
);

export const budgetCases = [settings, description, full, limit, unread, dropped, killed, failover];

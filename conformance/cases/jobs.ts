// docs/protocol-jobs.md: the settings of groups, waiting without failing, and single jobs.
import { area } from '../engine/case.ts';
import type { Context } from '../engine/context.ts';
import { tlv, u32 } from '../wire/codec.ts';
import type { GroupDetails, InputOf } from '../wire/layouts.ts';
import { CRITICAL, FEATURE_BITS, NONE } from '../wire/layouts.ts';
import { committedEnd, FROM, logUid } from './help.ts';
import { playFeatureRows } from './vectors.ts';
import { ACTION, BY_KEY, HOUR_MS, OUTCOME, RETRIED, Worker } from './worker.ts';

const define = area('job', 'jobs');
const SNOOZE = 5;
const TIMEOUT_TLV = 16;
const LEASE_LENGTH_TLV = CRITICAL | 17;
const STATE = { held: 2, delayed: 3, dead: 5, finished: 7 } as const;
const CHANGE = { run: 1, cancel: 2, retry: 3, discard: 4 } as const;

async function alter({ client, named }: Worker, changes: InputOf<'ALTER_GROUP'>): Promise<void> {
  await client.ok('ALTER_GROUP', { ...named, ...changes });
}

async function inspects(t: Context, { client, named }: Worker, wanted: Partial<GroupDetails>): Promise<void> {
  const { groups } = await client.ok('INSPECT_GROUPS', named);
  for (const name of Object.keys(wanted) as (keyof GroupDetails)[]) {
    t.equal(groups[0]?.[name], wanted[name], `${name} of the group`);
  }
}

async function change({ client, named }: Worker, offset: bigint, action: number): Promise<void> {
  await client.ok('CHANGE_JOB', { ...named, offset, action });
}

async function cannotChange({ client, named }: Worker, offset: bigint, action: number): Promise<void> {
  await client.refused('CHANGE_JOB', { ...named, offset, action }, 'WRONG_STATE');
}

async function extendTo(t: Context, worker: Worker, { token }: { token: Buffer }, ms: number): Promise<void> {
  const request = { ...worker.named, tokens: [token], ext: [tlv(LEASE_LENGTH_TLV, u32(ms))] };
  t.equal((await worker.client.ok('EXTEND', request)).outcomes, [OUTCOME.ok], 'the outcome of EXTEND');
}

/** A group whose records have all died, the last one first. */
async function withDead(t: Context, texts: readonly string[]): Promise<Worker> {
  const worker = await Worker.begin(t, texts);
  for (const record of (await worker.gets([...texts.keys()])).reverse()) {
    await worker.settles(record, ACTION.dead);
  }
  await worker.reaches('dead', BigInt(texts.length));
  return worker;
}

const refusals = define(
  'refusals',
  'Every bad request of the vectors gets its error and field; a missing log or group is told by every op.',
  'JOB-1',
  { kills: ['accept:INVALID_ARGUMENT', 'tlv:field', 'status:GROUP_NOT_FOUND', 'strip:log_uid'] },
  async (t) => {
    const { client, named } = await Worker.begin(t, ['a']);
    const request = { ...named, group: 'other', state: STATE.held, action: CHANGE.run };
    const looking = ['INSPECT_GROUPS', 'LIST_JOBS', 'DESCRIBE_JOB'] as const;
    const ofGroup = [...looking, 'ALTER_GROUP', 'PURGE_GROUP', 'CHANGE_JOB', 'DISCARD_DEAD'] as const;
    for (const op of [...ofGroup, 'DEFINE_GROUP'] as const) {
      await client.refused(op, { ...request, log: t.name() } as never, 'LOG_NOT_FOUND');
      await client.refused(op, { ...request, ext: [logUid(Buffer.alloc(16, 1))] } as never, 'LOG_CHANGED');
    }
    for (const op of ofGroup) await client.refused(op, request as never, 'GROUP_NOT_FOUND');
    await playFeatureRows(t, client, 'jobs');
  },
);

const settings = define(
  'settings',
  'A group has its settings or their defaults, changes only those that are named, and can be made again.',
  'JOB-3 JOB-4 JOB-5',
  { modes: true, kills: ['swallow:ALTER_GROUP', 'request-zero:DEFINE_GROUP.max_held'] },
  async (t) => {
    const { client, named } = await Worker.begin(t, ['a']);
    const worker = new Worker(t, client, named.log, 'defined');
    t.logs.push(worker.deadLog);
    const [a, b] = [
      { key: 'a', value: '1' },
      { key: 'b', value: '' },
    ];
    const first = { ...worker.named, from: FROM.earliest, delay_ms: 0, max_held: 7, labels: [a, b] };
    t.equal((await client.ok('DEFINE_GROUP', first)).created, 1, 'created');
    const defaults = { lease_ms: 30_000, max_attempts: 10, paused: 0, rate_per_ms: 1_000, isolation: 1 };
    await inspects(t, worker, { ...defaults, delay_ms: 0, max_held: 7, labels: [a, b] });
    const record = await worker.getsOne(0, 1);
    await alter(worker, { max_attempts: 3, labels: [{ key: 'a', value: null }] });
    for (const again of [first, { ...first, max_attempts: 3 }]) {
      t.equal((await client.ok('DEFINE_GROUP', again)).created, 0, 'created');
    }
    await client.refused('DEFINE_GROUP', { ...first, max_attempts: 4 }, 'GROUP_EXISTS');
    await inspects(t, worker, { ...defaults, max_attempts: 3, max_held: 7, labels: [b], held: 1 });
    await worker.settles(record, ACTION.again);
    await worker.getsOne(0, 2);
  },
);

const limits = define(
  'limits',
  'A pause, the limit of held records and the rate each hold records back until they are lifted.',
  'JOB-6',
  { kills: ['paused', 'max_held', 'rate_limit'].map((field) => `request-zero:ALTER_GROUP.${field}`) },
  async (t) => {
    const worker = await Worker.begin(t, ['a', 'b', 'c', 'd', 'e']);
    await alter(worker, { paused: 1 });
    await worker.gets([]);
    await alter(worker, { paused: 0, max_held: 1 });
    const first = await worker.getsOne(0, 1);
    await worker.gets([]);
    await worker.settles(first, ACTION.done);
    await worker.gets([1]);
    await alter(worker, { max_held: 0, rate_limit: 2, rate_per_ms: HOUR_MS });
    await worker.gets([2, 3]);
    await worker.gets([]);
  },
);

const lengths = define(
  'lease-length',
  'An extension can shorten a lease, or end it at once.',
  'JOB-7',
  { kills: ['extend-ignored', 'request-zero:EXTEND.ext'] },
  async (t) => {
    const worker = await Worker.begin(t, ['a'], { delay_ms: 1 });
    await extendTo(t, worker, await worker.getsOne(0, 1), 0);
    const record = await worker.getsOne(0, 2);
    const extendedMs = performance.now();
    await extendTo(t, worker, record, 200);
    await worker.getsOne(0, 3);
    const heldMs = performance.now() - extendedMs;
    t.ok(heldMs >= 190, 'a lease of 200 ms', `${Math.round(heldMs)} ms`);
  },
);

const snooze = define(
  'snooze',
  'After SNOOZE a record comes with the same attempt, also its last, once its delay is over.',
  'JOB-8',
  { kills: ['settle-as:2', 'settle-as:3'] },
  async (t) => {
    const worker = await Worker.begin(t, ['a'], { max_attempts: 1 });
    const record = await worker.getsOne(0, 1);
    const settledMs = performance.now();
    await worker.settles(record, SNOOZE, OUTCOME.ok, 200n);
    await worker.getsOne(0, 1);
    const waitedMs = performance.now() - settledMs;
    t.ok(waitedMs >= 190, 'a delay of 200 ms', `${Math.round(waitedMs)} ms`);
    await inspects(t, worker, { snoozed: 1n });
  },
);

const timeout = define(
  'timeout',
  'After the timeout a lease is not extended, and not cut. Only a client with this feature is told of it.',
  'JOB-9',
  { kills: ['extend-ignored', 'request-zero:ALTER_GROUP.timeout_ms'] },
  async (t) => {
    const worker = await Worker.begin(t, ['a'], { delay_ms: 1 });
    const record = await worker.getsOne(0, 1);
    await alter(worker, { timeout_ms: 100 });
    await worker.gets([], { wait_ms: 300 });
    await worker.extends(record, OUTCOME.expired);
    await worker.shows({ held: 1 });
    const plain = await t.ready({ hello: { minor: 1, features: FEATURE_BITS.groups } });
    for (const [client, wanted] of [
      [worker.client, [u32(100)]],
      [plain, []],
    ] as const) {
      const { lease_ms, ext } = await client.ok('CLAIM', worker.named);
      const told = ext.filter(({ type }) => type === TIMEOUT_TLV).map(({ value }) => value);
      t.equal([lease_ms, told], [100, wanted], 'lease_ms and the TLV timeout_ms');
    }
  },
);

const looks = define(
  'looks',
  'Each job tells its state, and the pages of a list hold each job of a state once.',
  'JOB-10 JOB-11',
  { kills: ['answer:DESCRIBE_JOB.state', 'answer:DESCRIBE_JOB.error', 'answer:LIST_JOBS.jobs'] },
  async (t) => {
    const worker = await withDead(t, ['a', 'b']);
    const { client, named } = worker;
    await worker.produce('c', 'd', 'e', 'f');
    const [done, failed] = await worker.gets([2, 3, 4, 5]);
    await worker.settles(done!, ACTION.done);
    await worker.settles(failed!, ACTION.again, OUTCOME.ok, BigInt(HOUR_MS));
    for (const [offset, ...wanted] of [
      [0n, STATE.dead, 1, 'it failed'],
      [2n, STATE.finished, 0, ''],
      [3n, STATE.delayed, 1, 'it failed'],
      [4n, STATE.held, 1, ''],
    ] as const) {
      const { state, attempts, error } = await client.ok('DESCRIBE_JOB', { ...named, offset });
      t.equal([state, attempts, error], wanted, `state, attempts and error of job ${offset}`);
    }
    await client.refused('DESCRIBE_JOB', { ...named, offset: 6n }, 'OFFSET_OUT_OF_RANGE');
    for (const [state, ...wanted] of [
      [STATE.dead, 1n, 0n],
      [STATE.held, 4n, 5n],
    ] as const) {
      const offsets: bigint[] = [];
      for (let from = 0n, pages = 0; from !== NONE && pages < 10; pages++) {
        const { jobs, next } = await client.ok('LIST_JOBS', { ...named, state, from, limit: 1 });
        offsets.push(...jobs.map(({ offset }) => offset));
        from = next;
      }
      t.equal(offsets, wanted, `the jobs of state ${state}`);
    }
  },
);

const runAndCancel = define(
  'run-and-cancel',
  'A delayed job can be run now; a canceled one never comes, and keeps its key while it is held.',
  'JOB-12',
  { kills: ['swallow:CHANGE_JOB', 'accept:WRONG_STATE'] },
  async (t) => {
    const worker = await Worker.begin(t, ['k:a', 'k:b', 'k:c'], { flags: BY_KEY, delay_ms: HOUR_MS });
    await change(worker, 1n, CHANGE.cancel);
    await worker.settles(await worker.getsOne(0, 1), ACTION.again);
    await change(worker, 0n, CHANGE.run);
    const held = await worker.getsOne(0, 2);
    for (const action of [CHANGE.run, CHANGE.retry, CHANGE.discard]) await cannotChange(worker, 0n, action);
    await change(worker, 0n, CHANGE.cancel);
    await worker.gets([]);
    await worker.settles(held, ACTION.release);
    await worker.gets([2]);
    await cannotChange(worker, 0n, CHANGE.cancel);
  },
);

const letters = define(
  'letters',
  'A dead letter is retried or discarded once, out of turn or with all others.',
  'JOB-12 JOB-13',
  { kills: ['swallow:CHANGE_JOB', 'swallow:DISCARD_DEAD', 'answer:DISCARD_DEAD.discarded'] },
  async (t) => {
    const worker = await withDead(t, ['a', 'b', 'c', 'd']);
    const { client, named } = worker;
    await change(worker, 1n, CHANGE.retry);
    const record = await worker.getsOne(1, 1);
    t.equal(record.flags, RETRIED, 'flags');
    await worker.settles(record, ACTION.done);
    await change(worker, 0n, CHANGE.discard);
    for (const offset of [0n, 1n]) await cannotChange(worker, offset, CHANGE.retry);
    t.equal((await client.ok('DISCARD_DEAD', { ...named, max_records: 1 })).discarded, 1, 'discarded');
    t.equal((await client.ok('RETRY_DEAD', named)).retried, 1, 'retried');
    await worker.gets([2]);
    await inspects(t, worker, { dead: 4n, dead_waiting: 0n, discarded: 2n });
  },
);

const purge = define(
  'purge',
  'A purge cancels the jobs of one group, and leaves its dead letters, the log and other groups.',
  'JOB-14',
  { kills: ['swallow:PURGE_GROUP', 'answer:PURGE_GROUP.canceled'] },
  async (t) => {
    const worker = await withDead(t, ['a']);
    const sibling = await worker.sibling('other');
    await worker.produce('b', 'c');
    const held = await worker.getsOne(1, 1, { max_records: 1 });
    t.equal((await worker.client.ok('PURGE_GROUP', worker.named)).canceled, 2n, 'canceled');
    await worker.settles(held, ACTION.release);
    await worker.produce('d');
    await worker.gets([3]);
    await inspects(t, worker, { dead_waiting: 1n });
    await sibling.gets([0, 1, 2, 3]);
    t.equal(await committedEnd(worker.client, worker.named.log), 4n, 'committed_end of the log');
  },
);

const killed = define(
  'killed',
  'After a kill a group has its changed settings, and what was canceled or discarded stays so.',
  'JOB-2',
  {
    exclusive: true,
    needs: ['hook:kill', 'hook:start'],
    kills: ['swallow:ALTER_GROUP', 'swallow:CHANGE_JOB'],
  },
  async (t) => {
    const before = await withDead(t, ['a', 'b']);
    await before.produce('c', 'd');
    await alter(before, { max_attempts: 3 });
    await change(before, 0n, CHANGE.discard);
    await change(before, 2n, CHANGE.cancel);
    await t.restart('kill');
    const after = await before.colleague();
    await inspects(t, after, { max_attempts: 3, dead_waiting: 1n });
    await after.gets([3]);
  },
);

export const jobCases = [
  refusals,
  settings,
  limits,
  lengths,
  snooze,
  timeout,
  looks,
  runAndCancel,
  letters,
  purge,
  killed,
];

// DESCRIBE_GROUPS and INSPECT_GROUPS.
import { area } from '../../engine/case.ts';
import type { Context } from '../../engine/context.ts';
import { str, tlv } from '../../wire/codec.ts';
import type { InputOf } from '../../wire/layouts.ts';
import { JOB_ACTION, JOB_STATE } from '../../wire/names.ts';
import { describe } from '../help.ts';
import { ACTION, BY_KEY, HOUR_MS, OUTCOME, Worker } from '../worker.ts';
import { CLOCK_TOLERANCE_MS, expectBetween, expectTimer, giveUp, range } from './checks.ts';

const define = area('group', 'groups');
const defineInspected = area('job', 'jobs');
const WORKER_NAME_TLV = 16;
const AGE_STEP_MS = 300;

/** Runs `event`. The returned function checks an age that the server measures from that event. */
async function timed(
  t: Context,
  event: () => Promise<unknown>,
): Promise<(what: string, read: () => Promise<bigint | number>) => Promise<void>> {
  const startMs = performance.now();
  await event();
  const endMs = performance.now();
  await t.pause(AGE_STEP_MS);
  return async (what, read) => {
    const minMs = performance.now() - endMs - CLOCK_TOLERANCE_MS;
    const ageMs = await read();
    expectBetween(t, ageMs, minMs, performance.now() - startMs + CLOCK_TOLERANCE_MS, what);
  };
}

const figures = define(
  'figures',
  'DESCRIBE_GROUPS counts the claimed and settled jobs.',
  'GROUP-30 GROUP-51',
  {
    kills: [
      'stale:DESCRIBE_GROUPS',
      'answer:DESCRIBE_GROUPS.log_uid',
      'srv:group-redeliveries-count-all',
      'srv:group-failures-count-as-expired',
    ],
  },
  async (t) => {
    const worker = await Worker.begin(t, range(7).map(String));
    await worker.shows({ lowest_offset: 0n, backlog: 7n, held: 0, attempts: 0n });
    const jobs = await worker.gets(range(7));
    await worker.settlesAll([jobs[0]!, jobs[6]!], ACTION.done);
    await worker.fails(jobs[1]!, HOUR_MS);
    await worker.fails(jobs[2]!, 0);
    await worker.getsOne(2, 2);
    await worker.shows({
      lowest_offset: 1n,
      next_offset: 7n,
      backlog: 5n,
      waiting: 0,
      held: 4,
      delayed: 1,
      dying: 0,
    });
    await worker.shows({
      attempts: 8n,
      redeliveries: 1n,
      expired_leases: 0n,
      done: 2n,
      dead: 0n,
      lost: 0n,
      retried: 0n,
    });
    await worker.settlesAll(jobs.slice(3, 6), ACTION.release);
    await worker.shows({ waiting: 3, held: 1, waiting_claims: 0, blocked: 0 });
    await worker.produce('unread');
    const { log } = worker.named;
    const { log_uid, groups } = await worker.client.ok('DESCRIBE_GROUPS', { log });
    t.equal(log_uid, (await describe(worker.client, log)).log_uid, 'log_uid');
    t.equal([groups[0]?.backlog, groups[0]?.open], [6n, []], 'backlog and open in the list of all groups');
  },
);

const openJobs = define(
  'open-jobs',
  'The open jobs have their state, attempts, last error and number of blocked jobs.',
  'GROUP-51',
  { kills: ['srv:group-blocks-zero', 'srv:group-first-error-kept'] },
  async (t) => {
    const worker = await Worker.begin(t, ['k:1', 'other:1', 'k:2', 'k:3', 'no key'], { flags: BY_KEY });
    await worker.fails((await worker.gets([0, 1, 4]))[0]!, 0);
    const { token } = await worker.getsOne(0, 2);
    const settlements = [{ token, action: ACTION.again, delay_ms: BigInt(2 * HOUR_MS), error: 'échec' }];
    await worker.client.ok('SETTLE', { ...worker.named, settlements });
    await expectTimer(t, worker, 2 * HOUR_MS, 'the delay', (2 * HOUR_MS) / 5);
    const wanted = [
      { offset: 0n, state: JOB_STATE.delayed, attempts: 2, blocks: 2, error: 'échec' },
      { offset: 1n, state: JOB_STATE.held, attempts: 1, blocks: 0, error: '' },
      { offset: 2n, state: JOB_STATE.waiting, attempts: 0, left_ms: 0, error: '' },
    ];
    for (const [i, job] of (await worker.describe()).open.slice(0, wanted.length).entries()) {
      const { state, ...fields } = wanted[i]!;
      for (const [name, value] of Object.entries(fields))
        t.equal(job[name as keyof typeof job], value, `${name} of open job ${i}`);
      t.equalNamed(JOB_STATE, job.state, state, `the state of open job ${i}`);
    }
  },
);

const oldestAge = define(
  'oldest-age',
  'oldest_age_ms follows the oldest job of the backlog, whether it is unread or held.',
  'GROUP-51',
  { kills: ['srv:group-age-ignores-open-jobs'] },
  async (t) => {
    const worker = await Worker.begin(t, []);
    const read = async (): Promise<bigint> => (await worker.describe()).oldest_age_ms;
    const ages = [await timed(t, () => worker.produce('a')), await timed(t, () => worker.produce('b'))];
    for (const [offset, expectAge] of ages.entries()) {
      await expectAge('oldest_age_ms of an unclaimed job', read);
      const job = await worker.getsOne(offset, 1, { max_records: 1 });
      await expectAge('oldest_age_ms of a held job', read);
      await worker.settles(job, ACTION.done);
    }
    await worker.shows({ oldest_age_ms: 0n, lowest_offset: 2n, open: [] });
  },
);

const waitTimes = defineInspected(
  'wait-times',
  'wait_ms follows the oldest job without an attempt, and unattended_ms ends when a worker arrives.',
  'JOB-116',
  { kills: ['srv:group-wait-includes-held', 'srv:group-never-unattended'] },
  async (t) => {
    const worker = await Worker.define(t, []);
    await worker.inspects({ wait_ms: 0n, unattended_ms: 0n, worker_count: 0, workers: [] });
    const read = async (): Promise<bigint> => (await worker.details()).wait_ms;
    const ages = [await timed(t, () => worker.produce('a')), await timed(t, () => worker.produce('b'))];
    expectBetween(t, (await worker.details()).unattended_ms, 1, HOUR_MS, 'unattended_ms');
    for (const [offset, expectAge] of ages.entries()) {
      await expectAge(`wait_ms of job ${offset}`, read);
      await worker.getsOne(offset, 1, { max_records: 1 });
      await worker.inspects({ unattended_ms: 0n });
    }
    await worker.inspects({ wait_ms: 0n });
  },
);

const workers = defineInspected(
  'workers',
  'INSPECT_GROUPS lists the workers of a named group, and a lease moves to the connection that extends it.',
  'JOB-116',
  { kills: ['drop-tlv:CLAIM.16', 'drop-tlv:EXTEND.16', 'srv:group-lease-stays-with-claimant'] },
  async (t) => {
    const worker = await Worker.define(t, ['a', 'b', 'c'], { labels: [{ key: 'team', value: 'web' }] });
    const { client, named } = worker;
    const withName = (name: string): InputOf<'CLAIM'> => ({
      ...named,
      ext: [tlv(WORKER_NAME_TLV, str(name))],
    });
    const longest = 'w'.repeat(200);
    for (const name of [`${longest}w`, 'é'.repeat(101)]) {
      for (const op of ['CLAIM', 'EXTEND'] as const) {
        await client.refused(op, { ...withName(name), tokens: [Buffer.alloc(40)] }, 'INVALID_ARGUMENT', {
          field: 'worker_name',
        });
      }
    }
    const [job] = await worker.gets([0, 1, 2], withName('claims'));
    await (await worker.colleague()).client.ok('EXTEND', { ...withName('extends'), tokens: [job!.token] });
    await (await worker.colleague()).startWaiting(withName(longest));
    await worker.reaches('waiting_claims', 1);
    const { worker_count, workers } = await worker.details();
    t.equal(worker_count, 3, 'worker_count');
    workers.sort((a, b) => b.held - a.held);
    const found = workers.map(({ name, held, waiting_claims }) => [name, held, waiting_claims]);
    t.equal(
      found,
      [
        ['claims', 2, 0],
        ['extends', 1, 0],
        [longest, 0, 1],
      ],
      'name, held and waiting_claims of each worker',
    );

    await worker.sibling('a');
    const { groups } = await client.ok('INSPECT_GROUPS', { log: named.log });
    const listed = groups.map((group) => [group.group, group.worker_count, group.workers, group.labels]);
    t.equal(
      listed,
      [
        ['a', 0, [], []],
        ['g', 3, [], []],
      ],
      'name, worker_count, workers and labels of all groups',
    );
  },
);

const silentWorkers = defineInspected(
  'silent-workers',
  'Each connection is a worker, and silent_ms counts from its last CLAIM or EXTEND.',
  'JOB-117',
  { kills: ['srv:group-worker-never-silent'] },
  async (t) => {
    const worker = await Worker.define(t, ['a', 'b']);
    const read = async (): Promise<number> => (await worker.details()).workers[0]?.silent_ms ?? 0;
    const job = await worker.getsOne(0, 1, { max_records: 1 });
    await t.pause(AGE_STEP_MS);
    const expectAge = await timed(t, () => worker.extends(job, OUTCOME.ok));
    await expectAge('silent_ms', read);
    await (await worker.colleague()).getsOne(1, 1);
    await worker.inspects({ worker_count: 2 });
  },
);

const totals = defineInspected(
  'totals',
  'INSPECT_GROUPS counts canceled jobs, and discarded and waiting dead letters.',
  'JOB-116',
  { kills: ['srv:group-dead-waiting-is-total'] },
  async (t) => {
    const worker = await Worker.define(t, range(9).map(String));
    const { client, named } = worker;
    await giveUp(worker, ...(await worker.gets(range(6), { max_records: 6 })));
    await client.ok('CHANGE_JOB', { ...named, offset: 7n, action: JOB_ACTION.cancel });
    await client.ok('PURGE_GROUP', named);
    await client.ok('DISCARD_DEAD', { ...named, max_records: 1 });
    await client.ok('RETRY_DEAD', { ...named, max_records: 1 });
    await worker.inspects({
      canceled: 3n,
      discarded: 1n,
      retried: 1n,
      dead: 6n,
      dead_waiting: 4n,
      snoozed: 0n,
      done: 0n,
      backlog: 1n,
    });
  },
);

export const statisticsCases = [figures, openJobs, oldestAge, waitTimes, workers, silentWorkers, totals];

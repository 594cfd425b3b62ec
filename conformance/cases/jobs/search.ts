// docs/protocol/jobs.md: FIND_JOBS, SUMMARIZE_JOBS and CHANGE_JOBS.
import { area } from '../../engine/case.ts';
import type { Context } from '../../engine/context.ts';
import { buildBatch } from '../../wire/batch.ts';
import type { InputOf } from '../../wire/layouts.ts';
import { JOB_ACTION, JOB_STATE } from '../../wire/names.ts';
import { expectFields } from '../observe.ts';
import { playFeatureRows } from '../vectors.ts';
import { ACTION, HOUR_MS, OUTCOME, Worker } from '../worker.ts';
import { Operator, PAGES_MAX } from './operator.ts';
import { ACME, addJobs, expectChanged, expectFound, NO_BYTES, STATES } from './searcher.ts';

const define = area('search', 'job-search');
const KEY_FLAGS = { hasKey: 1, truncated: 2 } as const;

async function withJobs(t: Context): Promise<Operator> {
  return addJobs(await Operator.begin(t, []));
}

const refusals = define(
  'refusals',
  'Fields outside their ranges, and the tokens of another group or log, are refused.',
  'SEARCH-1 SEARCH-8 JOB-1',
  {
    kills: [
      'accept:INVALID_ARGUMENT',
      'srv:search-any-group',
      'srv:search-key-limit-exclusive',
      'srv:search-error-limit-exclusive',
    ],
  },
  async (t) => {
    const operator = await withJobs(t);
    const { client, named } = operator;
    const search = { ...named, states: STATES.all };
    const texts = ['', 'x'.repeat(1025), 'é'.repeat(513)].flatMap((text) => [
      { task: text },
      { error: text },
      { cause: text },
    ]);
    for (const op of ['FIND_JOBS', 'SUMMARIZE_JOBS'] as const) {
      for (const invalid of [
        { key: NO_BYTES },
        { key: Buffer.alloc(65_536) },
        { states: 0 },
        { states: 64 },
        ...texts,
      ]) {
        await client.refused(op, { ...search, ...invalid }, 'INVALID_ARGUMENT');
      }
      const longest = 'x'.repeat(1024);
      await client.ok(op, {
        ...search,
        key: Buffer.alloc(65_535),
        task: longest,
        error: longest,
        cause: longest,
      });
      await client.refused(op, { ...search, group: 'none' }, 'GROUP_NOT_FOUND');
    }
    const action = JOB_ACTION.cancel;
    await client.refused('CHANGE_JOBS', { ...named, action, selection: NO_BYTES }, 'INVALID_ARGUMENT');
    const { selections } = await expectFound(t, operator, { states: STATES.held }, [3]);
    const selection = selections.find(({ length }) => length > 0)!;
    const { next: cursor } = await client.ok('FIND_JOBS', { ...search, limit: 1 });
    const expectStale = async (other: Worker): Promise<void> => {
      await client.refused('CHANGE_JOBS', { ...other.named, action, selection }, 'WRONG_STATE');
      await client.refused('FIND_JOBS', { ...search, ...other.named, cursor, limit: 1 }, 'WRONG_STATE');
    };
    await client.refused('CHANGE_JOBS', { ...named, group: 'none', action, selection }, 'GROUP_NOT_FOUND');
    await expectStale(await operator.sibling('other'));
    await expectStale(await Worker.begin(t, [...'abcd']));
    await client.ok('DELETE_GROUP', named);
    await operator.create();
    await expectStale(operator);
    await playFeatureRows(t, client, 'job-search');
  },
);

const filters = define(
  'filters',
  'A search lists the jobs that meet all of its conditions, once and in order.',
  'SEARCH-2 SEARCH-3',
  {
    kills: [
      'srv:search-ignores-task',
      'srv:search-last-task',
      'srv:search-ignores-reason',
      'srv:search-case-sensitive',
      'srv:search-ignores-states',
      'request-zero:FIND_JOBS.order',
    ],
  },
  async (t) => {
    const operator = await withJobs(t);
    const finds = (search: InputOf<'FIND_JOBS'>, offsets: number[]) =>
      expectFound(t, operator, search, offsets);
    await finds({ key: ACME, limit: 1 }, [2, 0, 3, 5]);
    await finds({ order: 1, limit: 2 }, [0, 1, 2, 3, 4, 5]);
    await finds({ error: 'TAX' }, [1, 0]);
    await finds({ error: 'übersee' }, [2]);
    await finds({ key: ACME, task: 'invoice' }, [3, 5]);
    await finds({ task: 'report', error: 'no tax' }, [0]);
    for (const key of ['acm', 'ACME']) await finds({ key: Buffer.from(key) }, []);
    for (const task of ['second', 'invoic', 'INVOICE']) await finds({ task }, []);
    await finds({ error: 'n.*e' }, []);
    await finds({ states: STATES.waiting | STATES.notReached }, [4, 5]);
    await operator.produce('done', 'released', 'canceled');
    await operator.change(8, 'cancel');
    const [delayed, dead, done, released] = await operator.gets([4, 5, 6, 7]);
    await operator.trySettle(delayed!, ACTION.again, 'Tax office closed', BigInt(HOUR_MS));
    await operator.deadLetter(dead!, '');
    await operator.settles(done!, ACTION.done);
    await operator.settles(released!, ACTION.release);
    await finds({}, [2, 1, 0, 5, 3, 4, 7]);
    await finds({ error: 'tax' }, [1, 0, 4]);
    await finds({ states: STATES.delayed }, [4]);
    await finds({ states: STATES.held | STATES.waiting }, [3, 7]);
    const { error, reason } = await operator.expectJob(5, 'dead');
    await finds({ error: error || reason, states: STATES.dead }, [5]);
    await operator.change(1, 'retry');
    await finds({ key: Buffer.from('other') }, [1, 4]);
  },
);

const fields = define(
  'fields',
  'A found job has its key, task and append time, and long values are matched in full.',
  'SEARCH-2 SEARCH-9',
  { kills: ['srv:search-truncates-at-limit', 'srv:search-no-append-time', 'answer-zero:FIND_JOBS.scanned'] },
  async (t) => {
    const operator = await Operator.begin(t, []);
    const limit = 'x'.repeat(1024);
    const records = [{}, ...[limit, `${limit}y`].map((key) => ({ key, headers: [['task', key]] as const }))];
    const { append_time } = await operator.client.ok('PRODUCE', {
      log: operator.named.log,
      batch: buildBatch({ records, compression: 1 }),
    });
    const { jobs } = await expectFound(t, operator, {}, [0, 1, 2]);
    for (const [i, flags] of [0, KEY_FLAGS.hasKey, KEY_FLAGS.hasKey | KEY_FLAGS.truncated].entries()) {
      t.equalFlags(KEY_FLAGS, jobs[i]!.flags, flags, `the flags of job ${i}`);
      expectFields(t, jobs[i]!, { append_time, key: Buffer.from(i === 0 ? '' : limit) }, `job ${i}`);
    }
    t.equal([jobs[0]!.task, jobs[1]!.task], ['', limit], 'the tasks');
    t.ok(Buffer.byteLength(jobs[2]!.task) <= 1024, 'a task of at most 1,024 bytes', jobs[2]!.task);
    await expectFound(t, operator, { key: Buffer.from(`${limit}y`) }, [2]);
    await expectFound(t, operator, { key: Buffer.from(limit) }, [1]);
    await operator.deadLetter((await operator.gets([0, 1, 2]))[1]!, 'broken');
    await operator.client.ok('TRIM', { log: operator.named.log, offset: 3n });
    const [dead] = (await expectFound(t, operator, { task: limit }, [1])).jobs;
    t.equalNamed(JOB_STATE, dead!.state, JOB_STATE.dead, 'the state of the job');
    expectFields(
      t,
      dead!,
      { attempts: 1, error: 'broken', letter_offset: 0n, task: limit, key: Buffer.from(limit) },
      'a dead job',
    );
  },
);

const pages = define(
  'pages',
  'Pages respect their limit, and a search continues after its first page was changed.',
  'SEARCH-3 SEARCH-6 JOB-18',
  { kills: ['request-zero:FIND_JOBS.limit', 'answer-zero:FIND_JOBS.next'] },
  async (t) => {
    const offsets = Array.from({ length: 1200 }, (_, i) => i);
    const operator = await Operator.begin(
      t,
      offsets.map((i) => `${i}:v`),
    );
    for (const limit of [0, 70]) await expectFound(t, operator, { limit }, offsets);
    await expectFound(t, operator, { key: Buffer.from('1199') }, [1199]);
    const { jobs, selection, next } = await operator.client.ok('FIND_JOBS', {
      ...operator.named,
      states: STATES.all,
      limit: 1000,
    });
    await expectChanged(t, operator, 'cancel', [selection], { changed: jobs.length, skipped: 0 });
    for (const cursor of [next, NO_BYTES])
      await expectFound(t, operator, { limit: 1000, cursor }, offsets.slice(jobs.length));
  },
);

const later = define(
  'later',
  'The later pages of a search omit new records and new dead letters.',
  'SEARCH-4',
  { kills: ['srv:search-later-deaths', 'srv:search-later-records'] },
  async (t) => {
    const operator = await withJobs(t);
    const search = { states: STATES.all, key: Buffer.from('other'), limit: 1 };
    const first = await operator.client.ok('FIND_JOBS', { ...operator.named, ...search });
    const deaths = { states: STATES.dead, limit: 1 };
    const firstDead = await operator.client.ok('FIND_JOBS', { ...operator.named, ...deaths });
    await operator.produce('other:new');
    await expectFound(t, operator, { ...search, cursor: first.next }, [1, 4].slice(first.jobs.length));
    await operator.deadLetter(await operator.getsOne(4, 1, { max_records: 1 }));
    await expectFound(
      t,
      operator,
      { ...deaths, cursor: firstDead.next },
      [2, 1, 0].slice(firstDead.jobs.length),
    );
  },
);

async function summarize(t: Context, { client, named }: Worker, search: InputOf<'SUMMARIZE_JOBS'>) {
  const total = { count: 0, causes: new Map<string, number>(), selections: [] as Buffer[] };
  let cursor = NO_BYTES;
  do {
    const page = await client.ok('SUMMARIZE_JOBS', { ...named, states: STATES.all, ...search, cursor });
    t.ok(
      total.selections.push(page.selection) < PAGES_MAX,
      'a last page of SUMMARIZE_JOBS',
      `${PAGES_MAX} pages`,
    );
    total.count += page.count;
    for (const { cause, count } of page.causes)
      total.causes.set(cause, (total.causes.get(cause) ?? 0) + count);
    cursor = page.next;
  } while (cursor.length > 0);
  return total;
}

const summary = define(
  'summary',
  'A summary counts and selects the matching jobs, and each cause finds its jobs.',
  'SEARCH-5',
  { kills: ['answer:SUMMARIZE_JOBS.count', 'srv:search-empty-cause', 'srv:search-ignores-cause'] },
  async (t) => {
    const operator = await withJobs(t);
    await operator.produce(...Array.from({ length: 1100 }, () => 'v'));
    const { count, causes } = await summarize(t, operator, {});
    t.equal(
      [count, [...causes.values()].sort()],
      [1106, [1, 2]],
      'the number of jobs, and the counts of their causes',
    );
    for (const [cause, jobs] of causes) await expectFound(t, operator, { cause }, jobs === 1 ? [2] : [1, 0]);
    t.equal(
      (await summarize(t, operator, { key: ACME, task: 'invoice', states: STATES.held })).count,
      1,
      'count',
    );
    const { selections } = await summarize(t, operator, { error: 'tax' });
    await expectChanged(t, operator, 'discard', selections, { changed: 2, skipped: 0 });
    await expectFound(t, operator, { states: STATES.dead }, [2]);
  },
);

const actions = define(
  'actions',
  'An action changes only the selected jobs, and a repeat skips the jobs that have died again.',
  'SEARCH-6 SEARCH-7',
  { kills: ['answer:CHANGE_JOBS.changed', 'answer:CHANGE_JOBS.left', 'srv:search-retries-twice'] },
  async (t) => {
    const operator = await withJobs(t);
    const { selections } = await expectFound(t, operator, { key: ACME }, [2, 0, 3, 5]);
    await operator.produce('acme:new');
    await expectChanged(t, operator, 'cancel', selections, { changed: 2, skipped: 2 });
    await operator.gets([4, 6]);
    await expectChanged(t, operator, 'retry', selections, { changed: 2, skipped: 2 });
    const deaths = [1];
    while (deaths.length < 3) {
      const [job] = (await operator.client.ok('CLAIM', { ...operator.named, wait_ms: t.ms(4000) })).records;
      t.equal(job?.attempt, 1, 'the attempt of a retried job');
      await operator.deadLetter(job!);
      deaths.push(Number(job!.offset));
    }
    t.equal(deaths.toSorted(), [0, 1, 2], 'the dead jobs');
    for (const action of ['retry', 'discard'] as const)
      await expectChanged(t, operator, action, selections, { changed: 0, skipped: 4 });
    await expectFound(t, operator, { states: STATES.dead }, deaths);
  },
);

const applicable = define(
  'applicable',
  'RUN applies only to delayed jobs, and the other actions depend on how a job was selected.',
  'SEARCH-11',
  { kills: ['srv:search-runs-waiting', 'answer:CHANGE_JOBS.skipped'] },
  async (t) => {
    const operator = await withJobs(t);
    await operator.settles(
      await operator.getsOne(4, 1, { max_records: 1 }),
      ACTION.again,
      OUTCOME.ok,
      BigInt(HOUR_MS),
    );
    const { selections } = await expectFound(
      t,
      operator,
      { states: STATES.all & ~STATES.held },
      [2, 1, 0, 4, 5],
    );
    await expectChanged(t, operator, 'run', selections, { changed: 1, skipped: 4 });
    await operator.change(5, 'cancel');
    await operator.deadLetter(await operator.getsOne(4, 2));
    await operator.change(0, 'retry');
    await expectChanged(t, operator, 'cancel', selections, { changed: 0, skipped: 5 });
    await expectChanged(t, operator, 'discard', selections, { changed: 2, skipped: 3 });
    await expectChanged(t, operator, 'retry', selections, { changed: 0, skipped: 5 });
    await expectFound(t, operator, {}, [4, 0, 3]);
  },
);

export const searchCases = [refusals, filters, fields, pages, later, summary, actions, applicable];

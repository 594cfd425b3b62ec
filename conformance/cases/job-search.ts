// docs/protocol-job-search.md: FIND_JOBS, SUMMARIZE_JOBS and CHANGE_JOBS.
import { area } from '../engine/case.ts';
import type { Context } from '../engine/context.ts';
import { buildBatch } from '../wire/batch.ts';
import type { FOUND_JOB_FIELDS } from '../wire/job-search-layouts.ts';
import type { FieldsOf, InputOf } from '../wire/layouts.ts';
import { playFeatureRows } from './vectors.ts';
import { ACTION, Worker } from './worker.ts';

const define = area('search', 'job-search');
const STATES = { held: 2, dead: 16, all: 63 } as const;
const CHANGE = { cancel: 2, retry: 3, discard: 4 } as const;
const ACME = Buffer.from('acme');
const NO_BYTES: Buffer = Buffer.alloc(0);

interface Found {
  readonly jobs: FieldsOf<typeof FOUND_JOB_FIELDS>[];
  readonly selections: Buffer[];
}

/** The jobs 2, 1 and 0 have died in that order, 3 is held, and 4 and 5 have had no attempt. */
async function withJobs(t: Context): Promise<Worker> {
  const worker = await Worker.begin(t, []);
  const records = ['acme', 'other', 'acme', 'acme', 'other', 'acme'].map((key, at) => ({
    key,
    value: 'v',
    headers: [['task', at % 2 ? 'invoice' : 'report'] as const],
  }));
  await worker.client.ok('PRODUCE', { log: worker.named.log, batch: buildBatch({ records }) });
  const claimed = await worker.gets([0, 1, 2, 3], { max_records: 4 });
  for (const at of [2, 1, 0]) {
    const error = at === 2 ? 'Timeout' : 'No tax rate';
    const settlements = [{ token: claimed[at]!.token, action: ACTION.dead, delay_ms: 0n, error }];
    await worker.client.ok('SETTLE', { ...worker.named, settlements });
  }
  await worker.reaches('dead', 3n);
  return worker;
}

/** Reads all pages, and checks the offsets of their jobs. */
async function expectJobs(
  t: Context,
  { client, named }: Worker,
  search: InputOf<'FIND_JOBS'>,
  offsets: number[],
): Promise<Found> {
  const found: Found = { jobs: [], selections: [] };
  let cursor = search.cursor ?? NO_BYTES;
  do {
    const page = await client.ok('FIND_JOBS', { ...named, states: STATES.all, ...search, cursor });
    found.jobs.push(...page.jobs);
    if (page.selection.length > 0) found.selections.push(page.selection);
    cursor = page.next;
  } while (cursor.length > 0 && found.jobs.length <= offsets.length);
  t.equal(
    found.jobs.map(({ offset }) => Number(offset)),
    offsets,
    'the offsets that were found',
  );
  return found;
}

/** Returns the numbers of changed and skipped jobs. */
async function change({ client, named }: Worker, action: number, selections: Buffer[]): Promise<number[]> {
  let [changed, skipped] = [0, 0];
  for (let selection of selections) {
    while (selection.length > 0) {
      const response = await client.ok('CHANGE_JOBS', { ...named, action, selection });
      changed += response.changed;
      skipped += response.skipped;
      selection = response.rest;
    }
  }
  return [changed, skipped];
}

const refusals = define(
  'refusals',
  'Empty conditions, empty selections and the tokens of another group are refused.',
  'SEARCH-1 SEARCH-8',
  { kills: ['accept:INVALID_ARGUMENT', 'srv:search-any-group'] },
  async (t) => {
    const worker = await withJobs(t);
    const { client, named } = worker;
    const states = STATES.all;
    for (const empty of [{ key: NO_BYTES }, { task: '' }, { error: '' }, { cause: '' }]) {
      await client.refused('FIND_JOBS', { ...named, states, ...empty }, 'INVALID_ARGUMENT');
      await client.refused('SUMMARIZE_JOBS', { ...named, states, ...empty }, 'INVALID_ARGUMENT');
    }
    const action = CHANGE.cancel;
    await client.refused('CHANGE_JOBS', { ...named, action, selection: NO_BYTES }, 'INVALID_ARGUMENT');
    const { selections } = await expectJobs(t, worker, { states: STATES.held }, [3]);
    const { next: cursor } = await client.ok('FIND_JOBS', { ...named, states, limit: 1 });
    const { named: other } = await worker.sibling('other');
    await client.refused('CHANGE_JOBS', { ...other, action, selection: selections[0]! }, 'WRONG_STATE');
    await client.refused('FIND_JOBS', { ...other, states, cursor }, 'WRONG_STATE');
    await playFeatureRows(t, client, 'job-search');
  },
);

const filters = define(
  'filters',
  'A search lists the jobs that meet all of its conditions, once and in order.',
  'SEARCH-2 SEARCH-3',
  { kills: ['srv:search-ignores-task'] },
  async (t) => {
    const worker = await withJobs(t);
    await expectJobs(t, worker, { key: ACME, limit: 1 }, [2, 0, 3, 5]);
    await expectJobs(t, worker, { order: 1, limit: 2 }, [0, 1, 2, 3, 4, 5]);
    await expectJobs(t, worker, { error: 'TAX' }, [1, 0]);
    await expectJobs(t, worker, { key: Buffer.from('acm') }, []);
    const { jobs } = await expectJobs(t, worker, { key: ACME, task: 'invoice' }, [3, 5]);
    t.equal(
      [jobs[0]!.flags, `${jobs[0]!.key}`, jobs[0]!.task],
      [1, 'acme', 'invoice'],
      'flags, key and task',
    );
  },
);

const later = define(
  'later',
  'The later pages of a search omit new records and new dead letters.',
  'SEARCH-4',
  { kills: ['srv:search-later-deaths'] },
  async (t) => {
    const worker = await withJobs(t);
    const search = { states: STATES.all, key: Buffer.from('other'), limit: 1 };
    const first = await worker.client.ok('FIND_JOBS', { ...worker.named, ...search });
    const deaths = { states: STATES.dead, limit: 1 };
    const firstDead = await worker.client.ok('FIND_JOBS', { ...worker.named, ...deaths });
    await worker.produce('other:new');
    await expectJobs(t, worker, { ...search, cursor: first.next }, [1, 4].slice(first.jobs.length));
    await worker.settles(await worker.getsOne(4, 1, { max_records: 1 }), ACTION.dead);
    await worker.reaches('dead', 4n);
    await expectJobs(
      t,
      worker,
      { ...deaths, cursor: firstDead.next },
      [2, 1, 0].slice(firstDead.jobs.length),
    );
  },
);

const summary = define(
  'summary',
  'A summary counts and selects the matching jobs, and its cause finds them.',
  'SEARCH-5',
  { kills: ['answer:SUMMARIZE_JOBS.count'] },
  async (t) => {
    const worker = await withJobs(t);
    const search = { ...worker.named, states: STATES.all, error: 'tax' };
    const pages = [await worker.client.ok('SUMMARIZE_JOBS', search)];
    while (pages.at(-1)!.next.length > 0) {
      pages.push(await worker.client.ok('SUMMARIZE_JOBS', { ...search, cursor: pages.at(-1)!.next }));
    }
    const causes = pages.flatMap((page) => page.causes);
    const sum = (items: { count: number }[]): number => items.reduce((all, { count }) => all + count, 0);
    t.equal([sum(pages), sum(causes)], [2, 2], 'the counts of the pages and of the causes');
    await expectJobs(t, worker, { cause: causes[0]!.cause }, [1, 0]);
    await change(
      worker,
      CHANGE.discard,
      pages.map(({ selection }) => selection),
    );
    await expectJobs(t, worker, { states: STATES.dead }, [2]);
  },
);

const actions = define(
  'actions',
  'An action changes only the selected jobs, and a repeated retry skips the jobs that have died again.',
  'SEARCH-6 SEARCH-7',
  { kills: ['answer:CHANGE_JOBS.changed', 'srv:search-retries-twice'] },
  async (t) => {
    const worker = await withJobs(t);
    const { selections } = await expectJobs(t, worker, { key: ACME }, [2, 0, 3, 5]);
    await worker.produce('acme:new');
    t.equal(await change(worker, CHANGE.cancel, selections), [2, 2], 'canceled and skipped');
    await worker.gets([4, 6]);
    t.equal(await change(worker, CHANGE.retry, selections), [2, 2], 'retried and skipped');
    for (const offset of [0, 2]) {
      await worker.settles(await worker.getsOne(offset, 1, { max_records: 1 }), ACTION.dead);
    }
    await worker.reaches('dead', 5n);
    t.equal(await change(worker, CHANGE.retry, selections), [0, 4], 'retried and skipped by the repeat');
    await expectJobs(t, worker, { states: STATES.dead }, [1, 0, 2]);
  },
);

export const jobSearchCases = [refusals, filters, later, summary, actions];

// The fixture and the assertions that the cases about job search share.
import type { Context } from '../../engine/context.ts';
import { show } from '../../engine/failure.ts';
import { buildBatch } from '../../wire/batch.ts';
import type { InputOf, ResponseOf } from '../../wire/layouts.ts';
import { JOB_ACTION } from '../../wire/names.ts';
import { expectFields } from '../observe.ts';
import type { Worker } from '../worker.ts';
import { type Operator, PAGES_MAX } from './operator.ts';

export const STATES = {
  waiting: 1,
  held: 2,
  delayed: 4,
  dying: 8,
  dead: 16,
  notReached: 32,
  all: 63,
} as const;
export const ACME = Buffer.from('acme');
export const NO_BYTES: Buffer = Buffer.alloc(0);

interface Found {
  readonly jobs: ResponseOf<'FIND_JOBS'>['jobs'];
  readonly selections: Buffer[];
}

/** The jobs 2, 1 and 0 die in that order, 3 is held, and 4 and 5 have had no attempt. */
export async function addJobs(operator: Operator): Promise<Operator> {
  const records = ['acme', 'other', 'acme', 'acme', 'other', 'acme'].map((key, at) => ({
    key,
    value: 'v',
    headers: [
      ['task', at % 2 ? 'invoice' : 'report'],
      ['task', 'second'],
    ] as const,
  }));
  await operator.client.ok('PRODUCE', { log: operator.named.log, batch: buildBatch({ records }) });
  const claimed = await operator.gets([0, 1, 2, 3], { max_records: 4 });
  for (const at of [2, 1, 0])
    await operator.deadLetter(claimed[at]!, at === 2 ? 'Timeout in ÜBERSEE' : 'No tax rate');
  return operator;
}

/** Reads all pages, and checks the offsets of their jobs. */
export async function expectFound(
  t: Context,
  { client, named }: Worker,
  search: InputOf<'FIND_JOBS'>,
  offsets: number[],
): Promise<Found> {
  const found: Found = { jobs: [], selections: [] };
  const limit = search.limit || 100;
  let cursor = search.cursor ?? NO_BYTES;
  let pages = 0;
  do {
    t.ok(pages++ < PAGES_MAX, 'a last page of FIND_JOBS', `${pages} pages`);
    const { jobs, selection, scanned, next } = await client.ok('FIND_JOBS', {
      ...named,
      states: STATES.all,
      ...search,
      cursor,
    });
    t.ok(jobs.length <= limit, `at most ${limit} jobs on a page`, jobs.length);
    t.ok(scanned >= jobs.length, `scanned of at least ${jobs.length}`, scanned);
    t.equal(selection.length > 0, jobs.length > 0, `whether a page of ${jobs.length} jobs has a selection`);
    found.jobs.push(...jobs);
    found.selections.push(selection);
    cursor = next;
  } while (cursor.length > 0 && found.jobs.length <= offsets.length);
  t.equal(
    found.jobs.map(({ offset }) => Number(offset)),
    offsets,
    `the jobs that match ${show(search)}`,
  );
  return found;
}

export async function expectChanged(
  t: Context,
  { client, named }: Worker,
  action: keyof typeof JOB_ACTION,
  selections: Buffer[],
  expected: { changed: number; skipped: number },
): Promise<void> {
  const total = { changed: 0, skipped: 0 };
  for (let selection of selections) {
    for (let requests = 0; selection.length > 0; requests++) {
      t.ok(requests < PAGES_MAX, 'an empty rest', `${requests} requests`);
      const { changed, skipped, left, rest } = await client.ok('CHANGE_JOBS', {
        ...named,
        action: JOB_ACTION[action],
        selection,
      });
      t.equal(rest.length > 0, left > 0, `whether a response with left ${left} has a rest`);
      total.changed += changed;
      total.skipped += skipped;
      selection = rest;
    }
  }
  expectFields(t, total, expected, `CHANGE_JOBS with ${action.toUpperCase()}`);
}

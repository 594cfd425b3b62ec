// The columns and rows of a queue's lists of jobs.
import { badge, type Child, type Column, element, type Mood } from '../dom.ts';
import { duration, number, UNKNOWN, visible } from '../format.ts';
import { type Route, TASK_GROUP } from '../route.ts';
import { jobButtons } from './group-changes.ts';
import { countOf, type ListedState } from './job-pages.ts';
import { dueTime, errorSummary, type List, type RecordPlace, type Tab, timeOf } from './list.ts';
import { type JobRecords, NO_PERMISSION } from './previews.ts';
import type { Group, Job } from './responses.ts';
import { keyLink, taskLink } from './search/filter.ts';
import type { SearchedState } from './search/plans.ts';

type Fact = readonly [head: string, of: (job: Job, group: Group) => Child];

interface StateView {
  readonly name: string;
  readonly mood: Mood;
  readonly facts: readonly Fact[];
}

/** A task can have a lower limit than its queue, which only its workers know. */
const ATTEMPTS: Fact = [
  'Attempts',
  (job, { group, maxAttempts }) =>
    `${job.attempts} of ${group === TASK_GROUP ? 'at most ' : ''}${number(maxAttempts)}`,
];
const left = ({ leftMs }: Job): string => (leftMs < 1000 ? '< 1 s' : duration(leftMs));
const nextAttempt = (job: Job): Child => (job.dueAt ? dueTime(job.dueAt) : `in ${left(job)}`);

export const STATES: Readonly<Record<Job['state'], StateView>> = {
  held: {
    name: 'Running',
    mood: 'good',
    facts: [
      ['Worker', ({ worker }) => (worker === null ? UNKNOWN : element('span', {}, visible(worker)))],
      ['Started', ({ heldSince }) => timeOf(heldSince)],
      ['Lease ends in', left],
      ATTEMPTS,
    ],
  },
  waiting: { name: 'Waiting', mood: 'good', facts: [ATTEMPTS] },
  delayed: { name: 'Retrying', mood: 'warn', facts: [['Next attempt', nextAttempt], ATTEMPTS] },
  dying: { name: 'Dead', mood: 'bad', facts: [ATTEMPTS] },
  dead: {
    name: 'Dead',
    mood: 'bad',
    facts: [
      ['Failed at', ({ diedAt }) => timeOf(diedAt)],
      ['Attempts', ({ attempts }) => number(attempts)],
    ],
  },
  'not-reached': { name: 'Waiting', mood: 'good', facts: [ATTEMPTS] },
  finished: { name: 'Finished', mood: 'good', facts: [] },
};

export function tabOf(group: Group, state: ListedState): Tab {
  return { state, name: STATES[state].name, count: countOf(group, state) };
}

/** A dead job's record is read from the dead-letter log, because the source log may have deleted it. */
export function placeOf(
  group: Group,
  { offset, letterOffset }: Pick<Job, 'offset' | 'letterOffset'>,
): RecordPlace {
  if (letterOffset === null) return { log: group.log, offset, role: 'job' };
  return { log: group.deadLog, offset: letterOffset, role: 'dead job' };
}

const ANY_STATE: Omit<StateView, 'mood'> = {
  name: 'Unfinished or dead',
  facts: [['State', ({ state }) => badge(STATES[state].mood, STATES[state].name)], ATTEMPTS],
};

export function jobList(
  route: Route,
  group: Group,
  state: SearchedState,
  jobs: readonly Job[],
  { records, isDenied }: JobRecords,
): Omit<List, 'next'> {
  const { name, facts } = state === 'all' ? ANY_STATE : STATES[state];
  const errors = jobs.map((job) => job.error || (job.reason ?? ''));
  const hasErrors = errors.some((error) => error !== '');
  const heads = ['Offset', 'Key', 'Task', ...facts.map(([head]) => head)];
  const columns: Column[] = [...heads.map((head) => ({ head })), { head: 'Payload', kind: 'wide' }];
  if (hasErrors) columns.push({ head: 'Last error', kind: 'wide' });
  const items = jobs.map((job, i) => {
    const { key, task, preview } = records[i]!;
    const cells = [
      keyLink(route, key),
      taskLink(route, task),
      ...facts.map(([, of]) => of(job, group)),
      preview,
    ];
    if (hasErrors) cells.push(errorSummary(errors[i]!));
    return { id: job.offset, label: number(job.offset), cells, buttons: jobButtons(group, job, key) };
  });
  const whenEmpty = `No jobs are ${name.toLowerCase()}.`;
  return { columns, items, whenEmpty, footnote: isDenied ? [NO_PERMISSION] : [] };
}

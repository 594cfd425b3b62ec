// The jobs of a queue: a list for each state, and the job that is open.
import { Failure } from '../api.ts';
import { badge, type Child, type Column, element, facts, type Mood, small } from '../dom.ts';
import { counted, duration, number, UNKNOWN, visible } from '../format.ts';
import type { Route } from '../route.ts';
import { jobButtons } from './group-changes.ts';
import { countOf, type ListedState } from './job-pages.ts';
import { emptyText, errorInFull, errorSummary, type List, openedBar, pageFrom } from './list.ts';
import { type RecordPlace, showOpened, type Tab, timeOf, toolbar } from './list.ts';
import { OUTCOMES, resultOf } from './outcome.ts';
import { NO_PERMISSION } from './previews.ts';
import type { Group, Job, JobPage, JobStatus } from './responses.ts';

type Fact = readonly [head: string, of: (job: Job, group: Group) => Child];

interface StateView {
  readonly name: string;
  readonly mood: Mood;
  readonly facts: readonly Fact[];
}

const ATTEMPTS: Fact = ['Attempts', (job, group) => `${job.attempts} of ${number(group.maxAttempts)}`];
const left = ({ leftMs }: Job): string => (leftMs < 1000 ? '< 1 s' : duration(leftMs));

const STATES: Readonly<Record<Job['state'], StateView>> = {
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
  delayed: { name: 'Retrying', mood: 'warn', facts: [['Next attempt in', left], ATTEMPTS] },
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
export function placeOf(group: Group, { offset, letterOffset }: Job): RecordPlace {
  return letterOffset === null ? { log: group.log, offset } : { log: group.deadLog, offset: letterOffset };
}

export function jobList(
  group: Group,
  state: ListedState,
  { jobs, next }: JobPage,
  { previews, isDenied }: { previews: readonly Element[]; isDenied: boolean },
): List {
  const { name, facts: shown } = STATES[state];
  const errors = jobs.map((job) => job.error || (job.reason ?? ''));
  const hasErrors = errors.some((error) => error !== '');
  const columns: Column[] = [
    { head: 'Offset' },
    ...shown.map(([head]) => ({ head })),
    { head: 'Payload', kind: 'wide' },
  ];
  if (hasErrors) columns.push({ head: 'Last error', kind: 'wide' });
  const items = jobs.map((job, i) => ({
    id: job.offset,
    label: number(job.offset),
    cells: [
      ...shown.map(([, of]) => of(job, group)),
      previews[i]!,
      ...(hasErrors ? [errorSummary(errors[i]!)] : []),
    ],
    buttons: jobButtons(group, job),
  }));
  const whenEmpty = `No jobs are ${name.toLowerCase()}.`;
  return { columns, items, next: pageFrom(next), whenEmpty, footnote: isDenied ? [NO_PERMISSION] : [] };
}

export function showJob(route: Route, group: Group, job: JobStatus | Failure | null): void {
  const title = `Job ${number(route.open ?? 0)}`;
  if (job === null) showOpened(route);
  else if (job instanceof Failure)
    showOpened(route, [openedBar(route, title, toolbar()), emptyText(job.message)]);
  else {
    const { name, mood } = STATES[job.state];
    const state = badge(job.outcome === null ? mood : OUTCOMES[job.outcome][0], name);
    const bar = openedBar(route, title, state, toolbar(...jobButtons(group, job)));
    const details = [factsOf(group, job), ...errorInFull('Last error', job.error), ...resultOf(job)];
    showOpened(route, [bar, ...details], placeOf(group, job));
  }
}

function factsOf(group: Group, job: JobStatus): Element {
  const pairs = STATES[job.state].facts.map(([head, of]): [string, Child] => [head, of(job, group)]);
  if (job.state === 'finished' && job.outcome !== null) {
    pairs.push(['Outcome', element('span', {}, `${job.outcome} `, small(OUTCOMES[job.outcome][1]))]);
    if (job.attempts > 0) pairs.push(['Attempts', number(job.attempts)]);
    if (job.claimedAt) pairs.push(['Started', timeOf(job.claimedAt)]);
    if (job.settledAt) pairs.push(['Finished', timeOf(job.settledAt)]);
  }
  if (job.reason !== null) pairs.push(['Reason', visible(job.reason)]);
  if (job.blocks > 0) pairs.push(['Blocks', `${counted(job.blocks, 'later job')} with the same key`]);
  return facts(pairs);
}

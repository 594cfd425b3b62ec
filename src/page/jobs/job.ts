// The page of one job: its state, times, error, steps, output, result and payload.
import { Failure } from '../api.ts';
import { badge, type Child, element, facts, small } from '../dom.ts';
import { counted, duration, number, visible } from '../format.ts';
import type { Route } from '../route.ts';
import { jobButtons } from './group-changes.ts';
import { placeOf, STATES } from './group-jobs.ts';
import { emptyText, errorInFull, openedBar, showOpened, timeOf, toolbar } from './list.ts';
import { OUTCOMES, resultOf } from './outcome.ts';
import { type JobOutput, outputOf } from './output.ts';
import type { JobRecord } from './previews.ts';
import type { Group, JobStatus } from './responses.ts';
import { keyLink, taskLink } from './search/filter.ts';
import { type JobSteps, stepsOf } from './steps.ts';

type Pair = [name: string, value: Child];

export function showJob(
  route: Route,
  group: Group,
  job: JobStatus | Failure,
  id: string | null,
  record: JobRecord | undefined,
  { steps, output }: { steps: JobSteps; output: JobOutput },
): void {
  const title = `Job ${number(route.open!)}`;
  if (job instanceof Failure) {
    showOpened(route, [openedBar(route, title, toolbar()), emptyText(job.message)]);
    return;
  }
  const { name, mood } = STATES[job.state];
  const isSnoozed = job.state === 'delayed' && job.snoozeReason !== undefined;
  const state = badge(job.outcome === null ? mood : OUTCOMES[job.outcome][0], isSnoozed ? 'Snoozed' : name);
  const idFacts: Pair[] = id === null ? [] : [['ID', element('code', {}, id)]];
  const children = [
    openedBar(route, title, state, toolbar(...jobButtons(group, job, record?.key))),
    facts([...recordFacts(group, record), ...stateFacts(group, job), ...idFacts]),
    ...errorInFull('Last error', job.error),
    ...stepsOf(group, steps),
    ...outputOf(group, output),
    ...resultOf(job),
    element('h3', {}, 'Payload'),
  ];
  if (record?.isDeleted) showOpened(route, [...children, small("The log has deleted this job's record.")]);
  else showOpened(route, children, placeOf(group, job));
}

function recordFacts({ log, group }: Group, { key, task, enqueuedAt }: Partial<JobRecord> = {}): Pair[] {
  const pairs: Pair[] = [];
  if (key !== undefined) pairs.push(['Key', keyLink({ log, group }, key)]);
  if (task !== undefined) pairs.push(['Task', taskLink({ log, group }, task)]);
  if (enqueuedAt) pairs.push(['Enqueued', timeOf(enqueuedAt)]);
  return pairs;
}

function stateFacts(group: Group, job: JobStatus): Pair[] {
  const { attempts, claimedAt, settledAt, outcome } = job;
  const pairs = STATES[job.state].facts.map(([head, of]): Pair => [head, of(job, group)]);
  if (job.state === 'finished' && outcome !== null) {
    if (claimedAt) pairs.push(['Started', timeOf(claimedAt)]);
    if (settledAt) pairs.push(['Finished', timeOf(settledAt)]);
    if (claimedAt && settledAt) pairs.push(['Duration', duration(Math.max(0, settledAt - claimedAt))]);
    const cause = outcome === 'done' && group.resultsMs === 0 ? ', because the queue keeps no results' : '';
    pairs.push(['Attempts', attempts > 0 ? number(attempts) : small(`not recorded${cause}`)]);
    pairs.push(['Outcome', element('span', {}, `${outcome} `, small(OUTCOMES[outcome][1]))]);
  }
  if (job.reason !== null) pairs.push(['Reason', visible(job.reason)]);
  if (job.snoozeReason !== undefined) pairs.push(['Snooze reason', visible(job.snoozeReason)]);
  if (job.blocks > 0) pairs.push(['Blocks', `${counted(job.blocks, 'later job')} with the same key`]);
  return pairs;
}

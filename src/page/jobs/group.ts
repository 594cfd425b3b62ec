// The screen of one queue: its state, charts, workers and settings. Its jobs are drawn by group-jobs.ts.
import { HOOK_GROUP_PREFIX } from '../../wire/groups/task-format.ts';
import { Failure, request } from '../api.ts';
import { type Tile, tile } from '../chart.ts';
import {
  badge,
  byId,
  type Child,
  command,
  element,
  facts,
  heading,
  numberColumn,
  row,
  show,
  small,
} from '../dom.ts';
import { stacked, table, textColumn } from '../dom.ts';
import { counted, duration, number, visible } from '../format.ts';
import { latest } from '../history.ts';
import { pushesOf, stoppedPushOf } from '../push-state.ts';
import { showPushes } from '../pushes.ts';
import { isFiltered, logLink, queryOf, type Route, SQS_GROUP, TASK_GROUP } from '../route.ts';
import { offerSelections } from './changes.ts';
import { FinishedListing, finishedTab } from './finished.ts';
import { groupButtons, pathOf } from './group-changes.ts';
import { placeOf, tabOf } from './group-jobs.ts';
import { permanentJobId } from './ids/format.ts';
import { loadLogUid } from './ids/lookup.ts';
import { showJob } from './job.ts';
import { LISTED_STATES } from './job-pages.ts';
import { showList, showOpened, tabBar, toolbar } from './list.ts';
import { requestStatus } from './outcome.ts';
import { OutputReader } from './output.ts';
import { Previews } from './previews.ts';
import type { Group, Job } from './responses.ts';
import { Samples } from './samples.ts';
import { ScheduleScreen } from './schedule.ts';
import { JobListing, type Listing } from './search/listing.ts';
import { StepReader } from './steps.ts';
import type { Loaded, Subject } from './subject.ts';

const READ_AHEAD_PAUSED =
  'The queue has too many keys or jobs to sort them all, so later jobs wait in log order.';
const TASK_LIMITS = 'A task can have fewer attempts, a shorter timeout and its own backoff in its code.';
const HOOK_COUNTS =
  "This group runs one task's hook for dead jobs. Its counts include the dead jobs of other tasks.";
const WORKER_COLUMNS = [textColumn('Worker'), numberColumn('Running'), numberColumn('Last seen')];

export class GroupScreen implements Subject {
  readonly #path: string;
  readonly #samples = new Samples<Group>();
  readonly #schedule = new ScheduleScreen();
  readonly #steps = new StepReader();
  readonly #output = new OutputReader();
  #finished = new FinishedListing();
  #previews = new Previews();
  #listing = new JobListing();
  /** The jobs shown last. Their letter offsets save the server a search when one of them is opened. */
  #knownJobs: readonly Job[] = [];

  constructor(log: string, group: string) {
    this.#path = pathOf({ log, group });
  }

  async load(route: Route): Promise<Loaded | Failure> {
    const group = await request<Group>(this.#path);
    this.#samples.add(group instanceof Failure ? null : group);
    if (group instanceof Failure) {
      // The log may have been deleted, and a new log would reuse its offsets.
      this.#previews = new Previews();
      this.reset();
      return group;
    }
    return route.open === undefined ? this.#loadList(route, group) : this.#loadJob(route, group, route.open);
  }

  reset(): void {
    this.#listing = new JobListing();
    this.#finished = new FinishedListing();
  }

  async #loadList(route: Route, group: Group): Promise<Loaded> {
    const isSchedule = route.state === 'scheduled' || route.state === 'recurring';
    const isFinished = route.state === 'finished';
    const [schedule, found] = await Promise.all([
      this.#schedule.loadTabs(route),
      isSchedule ? null : (isFinished ? this.#finished : this.#listing).load(route, group, this.#previews),
    ]);
    const listing: Listing = found ?? {
      state: route.state!,
      list: schedule.list!,
      isDenied: schedule.isDenied,
    };
    const { state, list, isDenied, isPartial = false } = listing;
    this.#knownJobs = listing.jobs ?? [];
    const draw = (): void => {
      showHead(group);
      show('tiles', ...tilesOf(group, this.#samples).map(tile));
      const tabs = LISTED_STATES.map((one) => tabOf(group, one)).toSpliced(-1, 0, ...schedule.tabs);
      tabs.push(finishedTab(group));
      if (isFiltered(route))
        tabs.unshift({ state: 'all', name: 'All', count: group.backlog + group.deadWaiting });
      show('job-tabs', tabBar(route, state, tabs));
      byId('job-controls').hidden = isSchedule || isFinished;
      show('job-actions', ...(listing.actions ?? []));
      offerSelections(listing.selections ?? []);
      show('job-ranking', ...(listing.ranking ?? []));
      showList(route, list);
      showOpened(route);
      showPushes('queue-pushes', pushesOf(latest()!, group));
      showWorkers(group);
      show(
        'job-settings',
        heading('Settings'),
        facts(settingsOf(group)),
        small(group.group === TASK_GROUP ? TASK_LIMITS : ''),
      );
    };
    return { draw, failure: list instanceof Failure ? list : null, isDenied, isPartial };
  }

  async #loadJob(route: Route, group: Group, offset: number): Promise<Loaded> {
    const letterOffset = this.#knownJobs.find((job) => job.offset === offset)?.letterOffset ?? undefined;
    const job = await requestStatus(`${this.#path}/jobs/${offset}?${queryOf({ letterOffset })}`);
    this.#knownJobs = job instanceof Failure ? [] : [job];
    const { records, isDenied } = await this.#previews.load(
      this.#knownJobs.map((one) => placeOf(group, one)),
    );
    const logUid = group.group === TASK_GROUP ? await loadLogUid(group.log) : null;
    const id = logUid === null ? null : permanentJobId(logUid, offset);
    const steps = await this.#steps.load(group, offset, records[0]?.enqueuedAt);
    const hidesSteps = steps instanceof Failure && steps.needsToken;
    // Steps and output need the same permission, and each denial is audited.
    const mayRead = logUid !== null && !isDenied && !hidesSteps;
    const output = mayRead ? await this.#output.load(group, logUid, offset) : null;
    const draw = (): void => {
      showHead(group);
      showJob(route, group, job, id, records[0], { steps, output });
    };
    return { draw, failure: job instanceof Failure ? job : null, isDenied: isDenied || hidesSteps };
  }
}

function stateOf(group: Group): Element {
  if (group.paused) return badge('warn', 'Paused');
  if (group.blocked !== null) return badge('bad', 'Blocked');
  const push = stoppedPushOf(latest()!, group);
  if (push !== undefined) return badge('bad', `Push ${push.state}`);
  if (group.unattendedMs > 0) return badge('bad', 'No worker');
  return badge('good', group.backlog > 0 ? 'Active' : 'Idle');
}

function showHead(group: Group): void {
  const name = heading(`${group.group === SQS_GROUP ? 'SQS queue' : 'Queue'} ${group.log}`);
  const groupName = group.group === SQS_GROUP ? '' : small(`group ${group.group}`);
  const title = [name, groupName, stateOf(group), toolbar(...groupButtons(group))];
  const reason = group.blocked === null ? [] : [element('p', {}, visible(group.blocked))];
  if (group.group.startsWith(HOOK_GROUP_PREFIX)) reason.push(element('p', {}, HOOK_COUNTS));
  if (group.readAheadPaused !== null) reason.push(element('p', {}, badge('warn', READ_AHEAD_PAUSED)));
  show('subject', element('div', { class: 'bar' }, ...title), ...reason);
}

function tilesOf({ done, dead, lost }: Group, samples: Samples<Group>): Tile[] {
  return [
    {
      title: 'Backlog',
      series: samples.levels(({ backlog }) => backlog),
      format: number,
      note: lost > 0 ? small(badge('bad', `${number(lost)} lost`)) : small('unfinished jobs'),
    },
    {
      title: 'Waiting time',
      series: samples.levels(({ waitMs }) => waitMs),
      format: duration,
      note: small('of the oldest new job'),
    },
    {
      title: 'Done per second',
      series: samples.rates((group) => group.done),
      format: number,
      note: small(`${number(done)} in total`),
    },
    {
      title: 'Retries per second',
      series: samples.rates(({ redeliveries }) => redeliveries),
      format: number,
      note: small(`${number(dead)} died`),
    },
  ];
}

function showWorkers({ log, group, workers, workerCount }: Group): void {
  const rows = workers.map(({ name, identity, held, silentMs }) => {
    const lastSeen = silentMs < 1000 ? 'now' : `${duration(silentMs)} ago`;
    return row(WORKER_COLUMNS, [
      stacked(visible(name) || 'unnamed', visible(identity)),
      number(held),
      lastSeen,
    ]);
  });
  const part = workers.length < workerCount ? `${number(workers.length)} of ` : '';
  const title = element('h2', {}, 'Workers ', small(part + number(workerCount)));
  const advice =
    group === TASK_GROUP || group.startsWith(HOOK_GROUP_PREFIX)
      ? ['call ', element('code', {}, 'queue.work()'), ' in your program']
      : ['run ', command(`work ${log} ${group}`, ' -- COMMAND')];
  show(
    'workers',
    title,
    rows.length > 0
      ? table(WORKER_COLUMNS, rows)
      : small('No workers are connected. To start one, ', ...advice),
  );
}

function settingsOf(group: Group): [Child, Child][] {
  const { delayMs, maxDelayMs, rateLimit, ratePerMs, timeoutMs, maxHeld, maxHeldPerKey } = group;
  const labels = Object.entries(group.labels).map(([name, value]): [Child, Child] => [
    element('code', {}, visible(name)),
    element('code', {}, visible(value)),
  ]);
  return [
    ['Attempts', number(group.maxAttempts)],
    ['Backoff', delayMs > 0 ? `${duration(delayMs)}, doubling up to ${duration(maxDelayMs)}` : 'none'],
    ['Lease', duration(group.leaseMs)],
    ['Timeout', timeoutMs > 0 ? duration(timeoutMs) : 'none'],
    ['Concurrency', maxHeld > 0 ? `at most ${number(maxHeld)}` : 'unlimited'],
    ['Concurrency per key', maxHeldPerKey > 0 ? `at most ${number(maxHeldPerKey)}` : 'unlimited'],
    ['Fairness', group.fair ? 'on' : 'off'],
    [
      'Rate limit',
      rateLimit > 0 ? `${counted(rateLimit, 'attempt')} per ${duration(ratePerMs)}` : 'unlimited',
    ],
    ['Order', group.byKey ? 'by key' : 'none'],
    ['Poison message isolation', group.isolation ? 'on' : 'off'],
    ['Results', group.resultsMs > 0 ? `kept for ${duration(group.resultsMs)}` : 'not kept'],
    ['Log', logLink(group.log)],
    ['Dead-letter log', logLink(group.deadLog)],
    ...labels,
  ];
}

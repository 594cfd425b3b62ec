// Groups and jobs as a person at a terminal sees them.
import type {
  GroupDescription,
  GroupSummary,
  JobDescription,
  OpenRecord,
  WorkerDescription,
} from '../../client/client.ts';
import { exactDuration } from '../../text/units.ts';
import type { Columns } from '../output.ts';
import { counted, formatAge, tableOf } from '../output.ts';
import { formatTable } from '../terminal.ts';

/** Characters of an error in a table. `job show` has all of it. */
const ERROR_WIDTH = 100;

export const number = (count: number): string => count.toLocaleString('en');

export const GROUP_COLUMNS: Columns<GroupSummary> = {
  LOG: ({ log }) => log,
  GROUP: ({ group }) => group,
  BACKLOG: ({ backlog }) => number(backlog),
  'IN WORK': ({ held }) => number(held),
  DELAYED: ({ delayed }) => number(delayed),
  OLDEST: ({ backlog, oldestAgeMs }) => formatAge(backlog === 0 ? null : oldestAgeMs),
  DONE: ({ done }) => number(done),
  DEAD: ({ deadWaiting }) => number(deadWaiting),
  LOST: ({ lost }) => number(lost),
  WORKERS: ({ workerCount }) => number(workerCount),
  STATE: ({ paused, blocked, unattendedMs }) => {
    if (paused) return 'paused';
    if (blocked !== null) return 'BLOCKED';
    return unattendedMs > 0 ? 'NO WORKER' : 'ok';
  },
};

const OPEN_COLUMNS: Columns<OpenRecord | JobDescription> = {
  OFFSET: ({ offset }) => offset,
  STATE: ({ state }) => (state === 'held' ? 'in work' : state),
  ATTEMPTS: ({ attempts }) => attempts,
  'TIME LEFT': ({ state, leftMs }) => formatAge(state === 'held' || state === 'delayed' ? leftMs : null),
  BLOCKS: ({ blocks }) => number(blocks),
};

const ERROR_COLUMN: Columns<{ readonly error: string }> = { 'LAST ERROR': ({ error }) => inOneLine(error) };

export const JOB_COLUMNS: Columns<JobDescription> = {
  ...OPEN_COLUMNS,
  WORKER: ({ worker }) => worker ?? '-',
  ...ERROR_COLUMN,
};

const WORKER_COLUMNS: Columns<WorkerDescription> = {
  WORKER: ({ name }) => name || '-',
  CLIENT: ({ identity }) => identity || '-',
  'IN WORK': ({ held }) => number(held),
  'LAST HEARD': ({ waitingClaims, silentMs }) =>
    waitingClaims > 0 ? 'waits for jobs' : `${formatAge(silentMs)} ago`,
};

/** Both ends of a long text, since either may name the error. */
function inOneLine(error: string): string {
  const characters = [...error.replace(/\s+/g, ' ')];
  if (characters.length > ERROR_WIDTH)
    characters.splice(ERROR_WIDTH / 2, characters.length - ERROR_WIDTH + 1, '…');
  return characters.join('');
}

type Fact = readonly [name: string, value: string | false];

function formatFacts(facts: readonly Fact[]): string {
  return formatTable(facts.flatMap(([name, value]) => (value === false ? [] : [[name, value]])));
}

export function describeGroup(group: GroupDescription): string {
  const { open, workers } = group;
  return [
    formatFacts([...settingFacts(group), ...progressFacts(group)]),
    ...(workers.length === 0 ? [] : [tableOf(workers, WORKER_COLUMNS)]),
    ...(open.length === 0 ? [] : [tableOf<OpenRecord>(open, { ...OPEN_COLUMNS, ...ERROR_COLUMN })]),
  ].join('\n');
}

function settingFacts(group: GroupDescription): Fact[] {
  const { timeoutMs, maxHeld, rateLimit } = group;
  const delays = `${exactDuration(group.delayMs)} to ${exactDuration(group.maxDelayMs)}`;
  return [
    ['group', `${group.group} of log ${group.log}`],
    ['paused', group.paused && `go on with: sidelog group resume ${group.log} ${group.group}`],
    ['order', group.byKey ? 'by key' : 'none'],
    ['lease', exactDuration(group.leaseMs)],
    ['retries', `${counted(group.maxAttempts, 'attempt')} at most, ${delays} apart`],
    ['timeout', timeoutMs > 0 && exactDuration(timeoutMs)],
    ['rate', rateLimit > 0 && `${counted(rateLimit, 'attempt')} in ${exactDuration(group.ratePerMs)}`],
    ['limit', maxHeld > 0 && `${counted(maxHeld, 'record')} in work`],
    ['isolation', !group.isolation && 'off'],
    ...Object.entries(group.labels).map(([key, value]): Fact => ['label', `${key}=${value}`]),
  ];
}

function progressFacts(group: GroupDescription): Fact[] {
  const { backlog, unattendedMs, snoozed, canceled } = group;
  const oldest = backlog === 0 ? '' : `, the oldest appended ${formatAge(group.oldestAgeMs)} ago`;
  const repeats = `${number(group.redeliveries)} repeated, ${counted(group.expiredLeases, 'expired lease')}`;
  const handled = `${number(group.retried)} retried, ${number(group.discarded)} discarded`;
  return [
    ['backlog', `${counted(backlog, 'record')}${oldest}`],
    ['in work', number(group.held)],
    ['delayed', number(group.delayed)],
    [
      'workers',
      unattendedMs > 0
        ? `NONE, and jobs have waited for ${formatAge(unattendedMs)}`
        : number(group.workerCount),
    ],
    ['waiting claims', number(group.waitingClaims)],
    ['attempts', `${number(group.attempts)}, ${repeats}`],
    ['snoozed', snoozed > 0 && number(snoozed)],
    ['done', number(group.done)],
    ['canceled', canceled > 0 && number(canceled)],
    ['dead letters', `${number(group.deadWaiting)} waiting in log ${group.deadLog}; ${handled}`],
    ['lost', number(group.lost)],
    ['blocked', group.blocked ?? false],
  ];
}

const STATE_SENTENCES: Readonly<Record<JobDescription['state'], string>> = {
  'not-reached': 'not reached: the group has not looked at it yet',
  waiting: 'waiting for a worker, or for its key',
  held: 'in work',
  delayed: 'delayed',
  dying: 'its dead letter is being written',
  dead: 'dead',
  finished: 'finished: done, canceled, discarded or lost, or older than the group',
};

export function describeJob(log: string, group: string, job: JobDescription): string {
  const { offset, state, attempts, blocks, error } = job;
  const time = (ms: number | null): string | false => ms !== null && new Date(ms).toISOString();
  const names = `${log} ${group} ${offset}`;
  const facts = formatFacts([
    ['job', `offset ${offset} of log ${log}, in group ${group}`],
    ['state', STATE_SENTENCES[state]],
    ['attempts', attempts > 0 && number(attempts)],
    ['worker', job.worker ?? false],
    ['since', time(job.heldSince)],
    ['lease ends', state === 'held' && `in ${formatAge(job.leftMs)}`],
    ['due', state === 'delayed' && `in ${formatAge(job.leftMs)}; now with: sidelog job run ${names}`],
    ['blocks', blocks > 0 && `${counted(blocks, 'record')} of its key`],
    ['died', time(job.diedAt)],
    ['reason', job.reason ?? false],
    ['dead letter', job.letterOffset !== null && `offset ${job.letterOffset} of the dead-letter log`],
    ['retry with', state === 'dead' && `sidelog job retry ${names}`],
  ]);
  // Indented, so that no line of it can pass for one of the facts.
  return error === '' ? facts : `${facts}\nlast error:\n${error.replace(/^/gm, '  ')}\n`;
}

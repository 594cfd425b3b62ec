// Formats groups and jobs for display in a terminal.
import type {
  FoundJob,
  GroupDescription,
  GroupSummary,
  JobDescription,
  JobStatus,
  LaneDescription,
  OpenRecord,
  WorkerDescription,
} from '../../client/client.ts';
import { type EmittedValue, omissionOf, type StepSummary } from '../../wire/groups/task-steps.ts';
import { exactDuration } from '../../text/units.ts';
import type { Columns } from '../output/output.ts';
import { counted, formatAge, tableOf } from '../output/output.ts';
import { formatTable } from '../output/terminal.ts';
import type { JobDetails } from './job-details.ts';
import { compactJson } from './job-json.ts';

/** Maximum characters of an error in a table. `job show` prints the full error. */
const ERROR_WIDTH = 100;

export const number = (count: number): string => count.toLocaleString('en');

/** JSON has the released names `held` and `delayed`. `--state` accepts both those and the displayed words. */
export function stateWord(state: string): string {
  if (state === 'held') return 'running';
  return state === 'delayed' ? 'retrying' : state;
}

export const GROUP_COLUMNS: Columns<GroupSummary> = {
  LOG: ({ log }) => log,
  GROUP: ({ group }) => group,
  BACKLOG: ({ backlog }) => number(backlog),
  RUNNING: ({ held }) => number(held),
  RETRYING: ({ delayed }) => number(delayed),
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
  STATE: ({ state }) => stateWord(state),
  ATTEMPTS: ({ attempts }) => attempts,
  'TIME LEFT': ({ state, leftMs }) => formatAge(state === 'held' || state === 'delayed' ? leftMs : null),
  BLOCKS: ({ blocks }) => number(blocks),
};

const ERROR_COLUMN: Columns<{ readonly error: string }> = { 'LAST ERROR': ({ error }) => inOneLine(error) };

export const JOB_COLUMNS: Columns<JobDescription & Partial<FoundJob>> = {
  ...OPEN_COLUMNS,
  WORKER: ({ worker }) => worker ?? '-',
  KEY: ({ key, keyBase64 }) => inOneLine(keyBase64 === undefined ? (key ?? '-') : `base64:${keyBase64}`),
  TASK: ({ task }) => inOneLine(task ?? '-'),
  ...ERROR_COLUMN,
};

const WORKER_COLUMNS: Columns<WorkerDescription> = {
  WORKER: ({ name }) => name || '-',
  CLIENT: ({ identity }) => identity || '-',
  RUNNING: ({ held }) => number(held),
  'LAST HEARD': ({ waitingClaims, silentMs }) =>
    waitingClaims > 0 ? 'waits for jobs' : `${formatAge(silentMs)} ago`,
};

const LANE_COLUMNS: Columns<LaneDescription> = {
  WAITING: ({ waiting }) => number(waiting),
  RUNNING: ({ running }) => number(running),
  KEY: laneKeyText,
};

/** A key is quoted unless it is a plain word, so that no key can be mistaken for one of the notes in parentheses. */
function laneKeyText({ key, keyBase64, keyTruncated }: LaneDescription): string {
  if (key === null) return '(no key)';
  const text = /^[\p{L}\p{N}_.:/@-]+$/u.test(key) ? key : JSON.stringify(key);
  return `${keyBase64 === undefined ? text : `${keyBase64} (base64)`}${keyTruncated ? ' (truncated)' : ''}`;
}

const READ_AHEAD_LIMITS: Readonly<Record<NonNullable<GroupSummary['readAheadPaused']>, string>> = {
  lanes: 'the limit on keys with waiting jobs',
  jobs: 'the limit on waiting jobs',
  memory: "the node's memory budget",
  other: 'a limit',
};

/** Fits an error on one line. A long error keeps its start and its end, because either may name the cause. */
function inOneLine(error: string): string {
  const characters = [...withoutLineBreaks(error)];
  if (characters.length > ERROR_WIDTH)
    characters.splice(ERROR_WIDTH / 2, characters.length - ERROR_WIDTH + 1, '…');
  return characters.join('');
}

type Fact = readonly [name: string, value: string | false];

function formatFacts(facts: readonly Fact[]): string {
  return formatTable(facts.flatMap(([name, value]) => (value === false ? [] : [[name, value]])));
}

export function describeGroup(group: GroupDescription): string {
  const { open, workers, lanes } = group;
  return [
    formatFacts([...settingFacts(group), ...progressFacts(group)]),
    ...(workers.length === 0 ? [] : [tableOf(workers, WORKER_COLUMNS)]),
    ...(lanes.length === 0 ? [] : [tableOf(lanes, LANE_COLUMNS)]),
    ...(open.length === 0 ? [] : [tableOf<OpenRecord>(open, { ...OPEN_COLUMNS, ...ERROR_COLUMN })]),
  ].join('\n');
}

function settingFacts(group: GroupDescription): Fact[] {
  const { timeoutMs, maxHeld, maxHeldPerKey, rateLimit } = group;
  const delays = `${exactDuration(group.delayMs)} to ${exactDuration(group.maxDelayMs)}`;
  return [
    ['group', `${group.group} of log ${group.log}`],
    ['paused', group.paused && `resume with: sidelog group resume ${group.log} ${group.group}`],
    ['order', group.byKey ? 'by key' : 'none'],
    ['fair', group.fair && 'keys share the workers'],
    ['lease', exactDuration(group.leaseMs)],
    ['retries', `${counted(group.maxAttempts, 'attempt')} at most, ${delays} apart`],
    ['timeout', timeoutMs > 0 && exactDuration(timeoutMs)],
    ['rate', rateLimit > 0 && `${counted(rateLimit, 'attempt')} in ${exactDuration(group.ratePerMs)}`],
    ['limit', maxHeld > 0 && `${counted(maxHeld, 'job')} running`],
    ['limit per key', maxHeldPerKey > 0 && `${counted(maxHeldPerKey, 'job')} running`],
    ['results', group.resultsMs > 0 && `kept for ${exactDuration(group.resultsMs)}`],
    ['isolation', !group.isolation && 'off'],
    ...Object.entries(group.labels).map(([key, value]): Fact => ['label', `${key}=${value}`]),
  ];
}

function progressFacts(group: GroupDescription): Fact[] {
  const { backlog, unattendedMs, snoozed, canceled, laneCount, readAheadPaused } = group;
  const oldest = backlog === 0 ? '' : `, the oldest appended ${formatAge(group.oldestAgeMs)} ago`;
  const repeats = `${number(group.redeliveries)} repeated, ${counted(group.expiredLeases, 'expired lease')}`;
  const handled = `${number(group.retried)} retried, ${number(group.discarded)} discarded`;
  return [
    ['backlog', `${counted(backlog, 'record')}${oldest}`],
    ['running', number(group.held)],
    ['retrying', number(group.delayed)],
    ['keys', laneCount > 0 && `${number(laneCount)} with unfinished jobs`],
    [
      'read-ahead',
      readAheadPaused !== null &&
        `paused at ${READ_AHEAD_LIMITS[readAheadPaused]}; later jobs wait in log order`,
    ],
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
  held: 'running',
  delayed: 'retrying',
  dying: 'its dead letter is being written',
  dead: 'dead',
  finished: 'finished',
};

const OUTCOME_SENTENCES: Readonly<Record<NonNullable<JobDescription['outcome']>, string>> = {
  done: 'done',
  dead: 'dead',
  canceled: 'canceled',
  discarded: 'discarded: it failed, and its dead letter was discarded',
  lost: 'lost: its record was trimmed before it succeeded',
  unknown: 'unknown: it is older than the group, or than what the group remembers',
};

function resultText({ resultState, resultError, result, resultJson }: JobStatus): string {
  if (resultState === 'missing') return `missing: ${inOneLine(resultError!)}`;
  if (resultState === 'forbidden') return 'hidden: reading it needs the permission read or consume';
  if (resultState === 'empty') return 'none';
  return Buffer.isBuffer(result)
    ? `${counted(result.length, 'byte')}; see --json`
    : inOneLine(compactJson(resultJson!));
}

function withoutLineBreaks(text: string): string {
  return text.replace(/\s+/g, ' ');
}

const STEP_COLUMNS: Columns<StepSummary> = {
  STEP: ({ name }) => name,
  STORED: ({ storedAt }) => new Date(storedAt).toISOString(),
  VALUE: ({ valueJson, valueTruncated }) => `${valueJson ?? '-'}${valueTruncated ? '…' : ''}`,
};

export function taskAndKeyFacts({ task, key, keyBase64, keyTruncated }: JobDetails): [string, string][] {
  const keyText = keyBase64 === undefined ? key : `base64:${keyBase64}`;
  const facts: [string, string][] = task === undefined ? [] : [['task', task]];
  if (keyText !== undefined) facts.push(['key', `${keyText}${keyTruncated ? '…' : ''}`]);
  return facts;
}

function describeSteps({ steps = [], stepsTruncated }: JobDetails): string {
  const table = steps.length === 0 ? '' : `\n${tableOf(steps, STEP_COLUMNS)}`;
  return stepsTruncated ? `${table}Further steps are not shown.\n` : table;
}

const OUTPUT_COLUMNS: Columns<EmittedValue> = {
  EMITTED: ({ emittedAt }) => new Date(emittedAt).toISOString(),
  VALUE: ({ valueJson, valueTruncated }) => `${valueJson}${valueTruncated ? '…' : ''}`,
};

function describeOutput({ output, outputCount = 0, outputTruncated = false }: JobDetails): string {
  if (output === undefined) return '';
  const omission = omissionOf({ output, outputCount, outputTruncated });
  return `\n${tableOf(output, OUTPUT_COLUMNS)}${omission && `${omission}\n`}`;
}

export function describeJob(log: string, group: string, job: JobStatus & JobDetails): string {
  const { offset, state, attempts, blocks, error } = job;
  const time = (ms: number | null): string | false => ms !== null && new Date(ms).toISOString();
  const names = `${log} ${group} ${offset}`;
  const facts = formatFacts([
    ['job', `offset ${offset} of log ${log}, in group ${group}`],
    ...taskAndKeyFacts(job),
    ['state', state === 'delayed' && job.snoozeReason ? 'snoozed' : STATE_SENTENCES[state]],
    ['snooze reason', job.snoozeReason !== undefined && withoutLineBreaks(job.snoozeReason)],
    ['outcome', state === 'finished' && OUTCOME_SENTENCES[job.outcome!]],
    ['result', job.resultState !== null && resultText(job)],
    ['attempts', attempts > 0 && number(attempts)],
    ['started', time(job.claimedAt)],
    ['finished', time(job.settledAt)],
    ['worker', job.worker ?? false],
    ['since', time(job.heldSince)],
    ['lease ends', state === 'held' && `in ${formatAge(job.leftMs)}`],
    ['due', state === 'delayed' && `in ${formatAge(job.leftMs)}; now with: sidelog job run ${names}`],
    ['blocks', blocks > 0 && `${counted(blocks, 'record')} of its key`],
    ['died', time(job.diedAt)],
    ['reason', job.reason ?? false],
    ['dead letter', job.letterOffset !== null && `offset ${job.letterOffset} of the dead-letter log`],
    ['retry with', state === 'dead' && `sidelog job retry ${names}`],
    ['not shown', job.detailsError ?? false],
  ]);
  const text = facts + describeSteps(job) + describeOutput(job);
  // The error is indented so that none of its lines can be mistaken for one of the fields above.
  return error === '' ? text : `${text}\nlast error:\n${error.replace(/^/gm, '  ')}\n`;
}

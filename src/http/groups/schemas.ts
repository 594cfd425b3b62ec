// The JSON Schemas of the requests and responses of the group routes.
import {
  JOB_STATE_NAMES,
  OUTCOME_NAMES,
  OUTCOME_OF_JOB_NAMES,
  STATE_NAMES,
} from '../../wire/groups/described-groups.ts';
import { RESULT_STATE_NAMES } from '../../wire/groups/described-status.ts';
import { CLAIM_RECORDS_MAX } from '../../wire/groups/groups.ts';
import { LANE_KEY_SIZE_MAX, LANES_SHOWN_MAX, READ_AHEAD_PAUSE_NAMES } from '../../wire/groups/lanes.ts';
import type { Schema } from '../fields.ts';
import {
  answerOf,
  count,
  flag,
  listOf,
  NAME,
  orNull,
  ref,
  requestOf,
  STRING,
  schemasOf,
} from '../openapi/schemas.ts';
import { SELECTION_FIELDS } from './search-routes.ts';
import { CHANGE_FIELDS, GROUP_FIELDS, GROUP_SETTINGS } from './settings.ts';
import { EXTENSION_FIELDS, SETTLEMENT_FIELDS } from './token-routes.ts';
import { GROUP_STATISTICS } from '../../wire/statistics.ts';
import { statisticSchemas } from '../openapi/statistics.ts';

const words = (description: string): Schema => ({ ...STRING, description });

const SUMMARY = {
  log: NAME,
  group: NAME,
  ...schemasOf(GROUP_SETTINGS),
  ...statisticSchemas(GROUP_STATISTICS),
  blocked: { ...orNull(STRING), description: 'Why the group is blocked.' },
  readAheadPaused: {
    enum: [null, ...READ_AHEAD_PAUSE_NAMES],
    description:
      'The limit that keeps the leader from sorting more jobs by key. Later jobs wait in log order.',
  },
};

const LANE = answerOf(
  {
    key: orNull(words('The key as text; null for the jobs without a key.')),
    keyTruncated: flag(`The key is longer than ${LANE_KEY_SIZE_MAX} bytes, and only its beginning is shown.`),
    waiting: count('Jobs that wait for a worker, among those that the leader has read.'),
    running: count('Jobs that workers hold.'),
  },
  { keyBase64: words('The bytes of the key, if they are not UTF-8.') },
);

const OPEN_RECORD = {
  offset: count('Of the record.'),
  state: { enum: Object.values(STATE_NAMES) },
  attempts: count('So far.'),
  leftMs: count('Until its lease or delay ends.'),
  blocks: count('Open records of its key that wait for it.'),
  error: words('Of its last attempt.'),
};

const WORKER = answerOf({
  name: words('The name that the worker gave; empty if it gave none.'),
  identity: words('The authenticated identity of the worker.'),
  held: count('Records that it holds.'),
  waitingClaims: count('Its claims that wait for a record.'),
  silentMs: count('Since it last claimed or extended; 0 while a claim waits.'),
});

const JOB = {
  ...OPEN_RECORD,
  state: {
    enum: Object.values(JOB_STATE_NAMES),
    description: 'finished: the group will not run the job again, and outcome says why.',
  },
  outcome: {
    enum: Object.values(OUTCOME_OF_JOB_NAMES),
    description:
      'How the job ended; null if it has not. Only done means success. lost: the record was trimmed first. ' +
      'unknown: the job is older than the group, or than what the group remembers.',
  },
  worker: orNull(words('Who holds it, if that is known.')),
  heldSince: orNull(count('Unix milliseconds, if it is held and that is known.')),
  dueAt: orNull(count('Unix milliseconds, if it is delayed.')),
  diedAt: orNull(count('Unix milliseconds, if it is dead.')),
  letterOffset: orNull(count('Where the dead-letter log has it.')),
  reason: orNull(words('Why the job is dead.')),
};

const SEARCH_PAGE = {
  scanned: count('The number of jobs and dead letters that the server examined for this page.'),
  selection: orNull(words("Identifies exactly this page's jobs for a bulk action; null if it has none.")),
  next: orNull(words('The `cursor` of the next page; null on the last page. Any page may be empty.')),
};

const FOUND_JOB = answerOf(
  {
    ...JOB,
    key: orNull(words("The record's key, if it has one that is UTF-8.")),
    task: orNull(words("The record's `task` header.")),
    appendTime: orNull(count('Unix milliseconds; null if the record is unreadable.')),
  },
  {
    keyBase64: words('The key, if it is not UTF-8.'),
    keyTruncated: flag('True if the key is longer than the 1,024 bytes that are shown.'),
  },
);

const CAUSE = answerOf({
  cause: words('An error without its stack frames, and with # in place of numbers and ids.'),
  count: count('The number of jobs on this page with that cause.'),
});

const JOB_STATUS = answerOf(
  {
    ...JOB,
    resultState: {
      enum: [...new Set(Object.values(RESULT_STATE_NAMES))],
      description:
        'null unless the job is done and its group keeps results. empty: the worker gave none. missing: it was ' +
        'not stored or has expired. forbidden: reading it needs the permission read.',
    },
    resultError: orNull(words('Why the result is missing.')),
    attempts: count(
      'For a finished job, 0 means unknown. The count of a done job is stored with its result.',
    ),
    claimedAt: orNull(count('When the attempt that succeeded was claimed, in Unix milliseconds, if known.')),
    settledAt: orNull(count('When the attempt that succeeded was settled, in Unix milliseconds, if known.')),
  },
  {
    snoozeReason: words('Why the job was snoozed, if its worker gave a reason and the client has consume.'),
    result: { description: 'The result, if it is present and is JSON.' },
    resultBase64: words('The result, if it is present and is bytes.'),
  },
);

const CLAIM_FACTS = answerOf(
  {
    ...schemasOf(EXTENSION_FIELDS),
    attempt: count('From 1.'),
    fence: count('Higher with every claim on the log.'),
  },
  { alone: flag('A lease on it has run out, so it may be what killed a worker.') },
);

const OUTCOME: Schema = { enum: Object.values(OUTCOME_NAMES), description: 'Only ok has changed anything.' };

function oneOrList(item: Schema): Schema {
  return { oneOf: [item, { ...listOf(item), maxItems: CLAIM_RECORDS_MAX }] };
}

export const SCHEMAS = {
  NewGroup: requestOf(schemasOf(GROUP_FIELDS)),
  GroupChange: requestOf(schemasOf(CHANGE_FIELDS)),
  Group: answerOf({
    ...SUMMARY,
    lanes: {
      ...listOf(LANE),
      description: `The ${LANES_SHOWN_MAX} keys with the most jobs. Empty without the permission read.`,
    },
    open: { ...listOf(answerOf(OPEN_RECORD)), description: 'Its lowest open records.' },
    workers: { ...listOf(WORKER), description: 'Those that hold the most come first.' },
    labels: { type: 'object', additionalProperties: STRING },
  }),
  Job: answerOf(JOB),
  JobStatus: JOB_STATUS,
  Jobs: answerOf({
    jobs: listOf(ref('Job')),
    next: orNull(count('`from` of the next page; null on the last one. A page before it may be empty.')),
  }),
  FoundJobs: answerOf({ jobs: listOf(FOUND_JOB), ...SEARCH_PAGE }),
  JobSummary: answerOf({
    count: count('The number of jobs on this page.'),
    causes: listOf(CAUSE),
    ...SEARCH_PAGE,
  }),
  JobSelection: requestOf(schemasOf(SELECTION_FIELDS), ['selection']),
  ChangedJobs: answerOf({
    changed: count('The number of jobs that this request changed.'),
    skipped: count('The number of jobs whose state does not allow the action.'),
    left: count('The number of jobs that this request did not reach.'),
    rest: orNull(words('The selection of the jobs that are left. Send it in another request.')),
    blocked: orNull(words('The limit that stops the jobs that are left; null if `rest` can be sent now.')),
  }),
  Purged: answerOf({ canceled: count('Jobs that were canceled.') }),
  Discarded: answerOf({
    discarded: count('Dead letters that were discarded.'),
    left: count('Dead letters beyond the limit.'),
  }),
  Groups: answerOf({ groups: listOf(answerOf(SUMMARY)) }),
  Claimed: answerOf(
    {
      records: listOf({ allOf: [ref('Record'), CLAIM_FACTS] }),
      leaseMs: count('How long the records are held, from now and from each extension.'),
      maxAttempts: count('The number of attempts after which a record becomes a dead letter.'),
      backlog: count('Records that are neither done, dead nor lost, these included.'),
    },
    {
      timeoutMs: count(
        'The time after which the leases can no longer be extended, if the group has a timeout.',
      ),
      resultSizeMax: count('The maximum size of a result in bytes, if the group keeps results.'),
    },
  ),
  Settlements: oneOrList(requestOf(schemasOf(SETTLEMENT_FIELDS), ['token'])),
  Extensions: oneOrList(requestOf(schemasOf(EXTENSION_FIELDS), ['token'])),
  Outcomes: { oneOf: [answerOf({ outcome: OUTCOME }), answerOf({ outcomes: listOf(OUTCOME) })] },
  Retried: answerOf({
    retried: count('Dead letters that get new attempts.'),
    skipped: count('Dead letters that do not hold their record.'),
    left: count('Dead letters beyond the limit, or beyond the bound on open records: retry later.'),
  }),
};

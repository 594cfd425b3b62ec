// The JSON Schemas of what the routes of groups take and answer.
import { JOB_STATE_NAMES, OUTCOME_NAMES, STATE_NAMES } from '../../wire/described-groups.ts';
import { CLAIM_RECORDS_MAX } from '../../wire/groups.ts';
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
import { CHANGE_FIELDS, GROUP_FIELDS, GROUP_SETTINGS } from './settings.ts';
import { EXTENSION_FIELDS, SETTLEMENT_FIELDS } from './token-routes.ts';

const words = (description: string): Schema => ({ ...STRING, description });

const SUMMARY = {
  log: NAME,
  group: NAME,
  ...schemasOf(GROUP_SETTINGS),
  lowestOffset: count('Everything below is done, dead or lost.'),
  nextOffset: count('The first offset that the group has not looked at.'),
  backlog: count('Records that are neither done, dead nor lost.'),
  waiting: count('Records that the group has looked at, and that wait for a worker or for their key.'),
  held: count('Records that workers hold.'),
  delayed: count('Records that wait for their next attempt.'),
  dying: count('Records whose dead letters are being written.'),
  waitingClaims: count('Claims that wait for a record.'),
  oldestAgeMs: count('Since the oldest record of the backlog was appended.'),
  attempts: count('All attempts so far.'),
  redeliveries: count("Attempts after a record's first."),
  expiredLeases: count('Leases that have run out.'),
  done: count('Records that are done.'),
  dead: count('All dead letters so far.'),
  lost: count('Records that were trimmed or unreadable before they were done.'),
  retried: count('Dead letters that were brought back.'),
  snoozed: count('Settlements with snooze.'),
  canceled: count('Jobs that were canceled or purged.'),
  discarded: count('Dead letters that were discarded.'),
  deadWaiting: count('Dead letters that were neither retried nor discarded.'),
  waitMs: count('Since the oldest record that has had no attempt was appended.'),
  unattendedMs: count('For how long jobs have waited while the group had no worker; 0 if not so, or paused.'),
  workerCount: count('Workers that hold a record, wait for one, or have asked lately.'),
  blocked: { ...orNull(STRING), description: 'What keeps the group from going on.' },
};

const OPEN_RECORD = {
  offset: count('Of the record.'),
  state: { enum: Object.values(STATE_NAMES) },
  attempts: count('So far.'),
  leftMs: count('Until its lease or delay ends.'),
  blocks: count('Open records of its key that wait for it.'),
  error: words('Of its last attempt.'),
};

const WORKER = answerOf({
  name: words('As it calls itself; empty if it has not said.'),
  identity: words('Who it has proved to be.'),
  held: count('Records that it holds.'),
  waitingClaims: count('Its claims that wait for a record.'),
  silentMs: count('Since it last claimed or extended; 0 while a claim waits.'),
});

const JOB = answerOf({
  ...OPEN_RECORD,
  state: {
    enum: Object.values(JOB_STATE_NAMES),
    description: 'finished: done, canceled, discarded or lost, or older than the group.',
  },
  worker: orNull(words('Who holds it, if that is known.')),
  heldSince: orNull(count('Unix milliseconds, if it is held and that is known.')),
  dueAt: orNull(count('Unix milliseconds, if it is delayed.')),
  diedAt: orNull(count('Unix milliseconds, if it is dead.')),
  letterOffset: orNull(count('Where the dead-letter log has it.')),
  reason: orNull(words('Why a dead one was given up.')),
});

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
    open: { ...listOf(answerOf(OPEN_RECORD)), description: 'Its lowest open records.' },
    workers: { ...listOf(WORKER), description: 'Those that hold the most come first.' },
    labels: { type: 'object', additionalProperties: STRING },
  }),
  Job: JOB,
  Jobs: answerOf({
    jobs: listOf(ref('Job')),
    next: orNull(count('`from` of the next page; null on the last one. A page before it may be empty.')),
  }),
  Purged: answerOf({ canceled: count('Jobs that will not be handed out any more.') }),
  Discarded: answerOf({
    discarded: count('Dead letters that wait no more.'),
    left: count('Dead letters beyond the limit.'),
  }),
  Groups: answerOf({ groups: listOf(answerOf(SUMMARY)) }),
  Claimed: answerOf(
    {
      records: listOf({ allOf: [ref('Record'), CLAIM_FACTS] }),
      leaseMs: count('How long the records are held, from now and from each extension.'),
      maxAttempts: count('After so many a record becomes a dead letter.'),
      backlog: count('Records that are neither done, dead nor lost, these included.'),
    },
    {
      timeoutMs: count('So long from now the leases are not extended any more, if the group has a timeout.'),
    },
  ),
  Settlements: oneOrList(requestOf(schemasOf(SETTLEMENT_FIELDS), ['token'])),
  Extensions: oneOrList(requestOf(schemasOf(EXTENSION_FIELDS), ['token'])),
  Outcomes: { oneOf: [answerOf({ outcome: OUTCOME }), answerOf({ outcomes: listOf(OUTCOME) })] },
  Retried: answerOf({
    retried: count('Dead letters that get new attempts.'),
    skipped: count('Dead letters that do not hold their record.'),
    left: count('Dead letters beyond the limit, or beyond the bound on open records: ask again later.'),
  }),
};

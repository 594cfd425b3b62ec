// Log events about groups, pushes, scheduled records and crons.
import type { EventTable } from './declaration.ts';

export const JOB_EVENTS: EventTable = {
  'group reads recovered': { message: 'The group can read its records again.' },
  'push resumed': { message: 'The push delivers jobs again.' },
  'push error': { message: 'A push operation failed.' },
  'schedule log not tidied': { message: 'Compacting a schedule log failed.' },
  'group cannot read records': {
    message: "Reading a group's jobs fails repeatedly.",
    remedy: 'check the disk and "sidelog status"',
  },
  'group lost records': {
    message: 'Unfinished jobs were trimmed, unreadable or too large for a dead letter.',
    remedy: 'check the retention and the dead-letter log',
  },
  'dead letters not written': {
    message: 'Appending to a dead-letter log failed.',
    remedy: 'make that log writable, or raise --max-batch if a record is too large',
  },
  'results log created again': {
    message: "A group's results log was missing or empty after a recovery, so the node has set it up again.",
    effect: 'writes continue; the results of earlier jobs are missing',
    remedy: 'run the earlier jobs again if you need their results',
  },
  'results not stored': {
    message: 'Appending to a result log failed.',
    remedy: 'make that log writable',
  },
  'pushed job failed': {
    message: 'A request to the handler failed.',
    remedy: 'check the application and "sidelog job show"',
  },
  'push is blocked': {
    message: 'The push cannot claim or send jobs.',
    remedy: 'follow the reason; create a missing log or group',
  },
  'push is unreachable': {
    message: 'The push cannot connect to its handler.',
    remedy: 'start the application, or correct the URL',
  },
  'push is backing off': {
    message: 'The handler is failing or overloaded.',
    remedy: 'check the application',
  },
  'scheduled records cannot enter their log': {
    message: 'Appending due records fails.',
    remedy: 'make the log writable',
  },
  'scheduled records are lost': {
    message: 'Pending records are damaged or missing.',
    remedy: 'check the disk, and schedule them again',
  },
  'entries of a schedule log are lost': {
    message: 'Part of a schedule log is unreadable.',
    remedy: 'check the disk and "sidelog schedule list"',
  },
  'a log and its scheduled records are of different moments': {
    message: 'A log and its schedule disagree on what was appended.',
    remedy: 'expect duplicates after a restore or recovery',
  },
  'cron cannot run': {
    message: "This node cannot evaluate a cron's schedule.",
    remedy: 'upgrade Node.js, or change the schedule',
  },
  'cron rescheduled after a clock error': {
    message: 'A clock that was ahead planned the next run.',
    remedy: "synchronize the servers' clocks",
  },
};

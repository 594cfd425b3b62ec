// Builds a group's dead letters, which add fields to the common format (wire/dead-letter.ts), and parses them
// back into records.
import type { GroupRows, Row } from '../../../replica/modules/groups/group-rows.ts';
import type { Chunk, StoredRecord } from '../../../replica/records/chunk.ts';
import { bytesOf } from '../../../replica/records/chunk.ts';
import type { DeadLetter } from '../../../wire/dead-letter.ts';
import { splitDeadHeaders } from '../../../wire/dead-letter.ts';
import { shortError } from '../../../wire/groups/described-groups.ts';
import { ATTEMPTS_MAX, contentOf, QUEUE_GROUP } from '../../../wire/groups/groups.ts';
import { type IdSalt, saltAt } from '../../../wire/groups/id-salt.ts';
import { withContent } from '../records.ts';

/** Identifies a dead letter by its sequence number and its source's log_uid. See `LetterLedger`. */
interface Death {
  readonly number: number;
  /** '' if the dead letter carries no log_uid. */
  readonly logUid: string;
}

/** A dead letter of this group, as read from the dead-letter log. */
export interface OwnLetter extends Death {
  readonly offset: number;
  readonly letterOffset: number;
  /** Null for a stub. */
  readonly record: StoredRecord | null;
  /** True for a stub whose record could not be read from the group's log. */
  readonly wasUnreadable: boolean;
  readonly attempts: number;
  readonly diedAt: number;
  readonly reason: string;
  readonly error: string;
}

export function letterOf(
  group: GroupRows,
  row: Row,
  death: Death,
  stored: StoredRecord,
  idSalt: IdSalt | null,
): DeadLetter {
  // An SQS message needs its salt to keep its MessageId in the dead-letter queue.
  const salt = group.name === QUEUE_GROUP ? saltAt(idSalt, row.offset) : '';
  const isIntact = stored.fault === '';
  const details = {
    reason: reasonOf(group, row),
    error: row.error,
    attempts: String(row.attempts),
    ...(isIntact ? { 'append-time': String(stored.appendTime) } : { lost: stored.fault }),
    series: group.series,
    number: String(death.number),
    ...(death.logUid === '' ? {} : { 'log-uid': death.logUid }),
    ...(salt === '' ? {} : { 'id-salt': salt }),
  };
  return { offset: row.offset, record: isIntact ? contentOf(bytesOf(stored)) : null, details };
}

function reasonOf({ settings }: GroupRows, { attempts, isSuspect }: Row): string {
  if (isSuspect) return 'the lease of its last attempt expired';
  return attempts >= settings.maxAttempts ? 'its last attempt failed' : 'it was given up';
}

/**
 * Parses a dead letter of this group. Returns null for any other record, because groups may share a
 * dead-letter log and clients may produce to it.
 */
export function readLetter({ series }: GroupRows, chunk: Chunk, letterOffset: number): OwnLetter | null {
  const stored = chunk.at(letterOffset);
  const content = stored.fault === '' ? contentOf(bytesOf(stored)) : null;
  if (content === null) return null;
  const { facts, own } = splitDeadHeaders(content.headers);
  const number = wholeNumber(facts.number);
  const offset = wholeNumber(facts.offset);
  if (facts.series !== series || number === null || offset === null) return null;
  const appendTime = wholeNumber(facts['append-time']) ?? stored.appendTime;
  const { reason = '', error = '', lost } = facts;
  return {
    number,
    logUid: facts['log-uid'] ?? '',
    offset,
    letterOffset,
    record: facts.record === 'whole' ? withContent({ appendTime, term: 0 }, content, own) : null,
    wasUnreadable: facts.record !== 'whole' && facts['append-time'] === undefined,
    attempts: Math.min(wholeNumber(facts.attempts) ?? 0, ATTEMPTS_MAX + 1),
    diedAt: stored.appendTime,
    reason: shortError(lost === undefined ? reason : `${reason}, and its record is lost: ${lost}`),
    error: shortError(error),
  };
}

function wholeNumber(text = ''): number | null {
  return /^\d{1,15}$/.test(text) ? Number(text) : null;
}

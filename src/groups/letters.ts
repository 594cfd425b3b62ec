// What a group's dead letters say beyond the common form (wire/dead-letter.ts), and the way back from a
// letter to its record.
import type { GroupRows, Row } from '../replica/modules/group-rows.ts';
import type { DeadLetter } from '../wire/dead-letter.ts';
import { splitDeadHeaders } from '../wire/dead-letter.ts';
import { contentOf } from '../wire/groups.ts';
import type { StoredRecord } from '../replica/records/chunk.ts';
import { bytesOf } from '../replica/records/chunk.ts';
import { withContent } from './records.ts';

/** A letter of this very group, as it was read back. */
export interface OwnLetter {
  readonly number: number;
  readonly offset: number;
  /** Null for a stub. */
  readonly record: StoredRecord | null;
}

export function letterOf(group: GroupRows, row: Row, number: number, stored: StoredRecord): DeadLetter {
  const isWhole = stored.fault === '';
  const details = {
    reason: reasonOf(group, row),
    error: row.error,
    attempts: String(row.attempts),
    ...(isWhole ? { 'append-time': String(stored.appendTime) } : { lost: stored.fault }),
    series: group.series,
    number: String(number),
  };
  return { offset: row.offset, record: isWhole ? contentOf(bytesOf(stored)) : null, details };
}

function reasonOf({ settings }: GroupRows, { attempts, isSuspect }: Row): string {
  if (isSuspect) return 'the lease of its last attempt expired';
  return attempts >= settings.maxAttempts ? 'its last attempt failed' : 'it was given up';
}

/** Null for any other record: groups may share a dead-letter log, and anybody may produce to one. */
export function readLetter({ series }: GroupRows, stored: StoredRecord): OwnLetter | null {
  const content = stored.fault === '' ? contentOf(bytesOf(stored)) : null;
  if (content === null) return null;
  const { facts, own } = splitDeadHeaders(content.headers);
  const number = wholeNumber(facts.number);
  const offset = wholeNumber(facts.offset);
  if (facts.series !== series || number === null || offset === null) return null;
  if (facts.record !== 'whole') return { number, offset, record: null };
  const appendTime = wholeNumber(facts['append-time']) ?? stored.appendTime;
  return { number, offset, record: withContent({ appendTime, term: 0 }, content, own) };
}

function wholeNumber(text = ''): number | null {
  return /^\d{1,15}$/.test(text) ? Number(text) : null;
}

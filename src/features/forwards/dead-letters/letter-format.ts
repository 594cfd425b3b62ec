// Defines the fields that a forward's dead letters add to the common format (wire/dead-letter.ts), and
// recovers the original record from a dead letter.
import type { RedriveState, Rejection } from '../../../replica/modules/forwards/forward-redrive.ts';
import { type ForwardRow, isSalvagedSeries } from '../../../replica/modules/forwards/forwards.ts';
import { type DeadLetter, splitDeadHeaders } from '../../../wire/dead-letter.ts';
import { isNewerThanLog, type LetterRef } from '../redrive/state.ts';
import { uidOf } from '../sidelog-target/resume.ts';
import type { SourceRecord } from '../upstream.ts';

/** The `reason` for a record whose request got a 2xx response that rejected part of the request. */
export const PARTLY_ACCEPTED = 'partly accepted';

/** Identifies a dead letter and the forward that writes it. */
interface LetterStamp {
  readonly logUid: string;
  readonly target: string;
  readonly series: string;
  readonly number: number;
  /** The offset of the dead letter that this one replaces. */
  readonly replaces?: number;
}

/** The forward whose dead letters are being read. */
export interface LetterOwner {
  readonly logUid: string;
  readonly row: ForwardRow;
  readonly state: RedriveState;
}

/** A dead letter that belongs to the given forward and contains its record. */
export interface OwnLetter extends LetterRef, Rejection {
  /** Unix ms. */
  readonly deadAt: number;
  readonly record: SourceRecord;
  /** Undefined if the upstream is a sidelog, and in dead letters written by release 0.3. */
  readonly idempotencyKey: string | undefined;
}

export function detailsOf(stamp: LetterStamp, { reason, status, answer }: Rejection): Record<string, string> {
  const { logUid, target, series, number, replaces } = stamp;
  return {
    'log-uid': logUid,
    target,
    reason,
    ...(status !== '' && { status }),
    ...(answer !== '' && { answer }),
    series,
    number: String(number),
    ...(replaces !== undefined && { replaces: String(replaces) }),
  };
}

export function letterWithRecord(
  { offset, appendTime, key, value, headers, clientTime }: SourceRecord,
  details: Record<string, string>,
  idempotencyKey: string | undefined,
): DeadLetter {
  return {
    offset,
    record: { key, value, headers: headers.length > 0 ? headers : undefined, clientTime },
    details: {
      ...details,
      'append-time': String(appendTime),
      ...(idempotencyKey !== undefined && { 'idempotency-key': idempotencyKey }),
    },
  };
}

/**
 * Parses a record of the dead-letter log. Returns null unless it is a complete dead letter of `owner`: any
 * client with the permission can produce to that log.
 */
export function readLetter(stored: SourceRecord, owner: LetterOwner): OwnLetter | null {
  const { facts, own: headers } = splitDeadHeaders(stored.headers);
  const offset = wholeNumber(facts.offset);
  if (facts.record !== 'whole' || offset === null || !isOwn(facts, owner)) return null;
  const { reason = '', status = '', answer = '' } = facts;
  const { key, value, clientTime } = stored;
  const appendTime = wholeNumber(facts['append-time']) ?? stored.appendTime;
  return {
    letter: stored.offset,
    kind: reason === PARTLY_ACCEPTED ? 'partial' : 'ordinary',
    reason,
    status,
    answer,
    deadAt: stored.appendTime,
    record: { offset, appendTime, clientTime, key, value, headers },
    idempotencyKey: facts['idempotency-key'],
  };
}

function isOwn(facts: Record<string, string>, { logUid, row, state }: LetterOwner): boolean {
  const { series, forward, replaces, 'log-uid': writtenUnder = '' } = facts;
  // Release 0.3 wrote neither series nor number.
  if (series === undefined) {
    const uids = [logUid, ...row.formerOrigins.map(({ origin }) => uidOf(origin))];
    return forward === row.name && uids.includes(writtenUnder);
  }
  const number = wholeNumber(facts.number);
  if (number === null) return false;
  if (series !== row.series) return isSalvagedSeries(row.series) && forward === row.name;
  return !isNewerThanLog(state, writtenUnder, replaces === undefined ? 'letters' : 'replacements', number);
}

function wholeNumber(text = ''): number | null {
  return /^\d{1,15}$/.test(text) ? Number(text) : null;
}

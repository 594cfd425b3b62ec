// Offsets and cursors of streams as HTTP clients see them: opaque strings that sort as text (Durable Streams §6, §8.1).
//
// An offset names the log by the beginning of its log_uid, then the record: 3f0c9a1be2d45a77_0000000000000042. So a
// client that comes back to a log which was deleted and made again is told, instead of reading on in another one.
// The term of the previous record may follow, so a client is also told of a rollback or a return to a disk snapshot.
import { U64_MAX } from '../../wire/limits.ts';
import type { LogState } from '../../wire/session/logs.ts';
import type { StreamProperties } from '../../wire/streams/stream.ts';
import { HttpError } from '../http-error.ts';

/** What the handlers need to know about a stream. For a stream under a key, `logUid` is the stream's id. */
export type StreamInfo = StreamProperties &
  Pick<LogState, 'logUid' | 'logStart' | 'nextOffset' | 'lastTerm' | 'closed'>;

/** Hex digits of the log_uid: 64 bits. */
const UID_LENGTH = 16;
/** 2^53 − 1 has 16 digits. */
const OFFSET_LENGTH = 16;

export const OFFSET_TOKEN = /^([0-9a-f]{16})_([0-9]{16})$/;
const TOKEN_WITH_TERM = /^([0-9a-f]{16})_([0-9]{16})(?:_([0-9]{1,15}))?$/;
/** What a person types. */
const PLAIN = /^[0-9]{1,16}$/;

export function formatOffset(logUid: Buffer, offset: number, prevTerm = 0): string {
  const token = `${prefixOf(logUid)}_${String(offset).padStart(OFFSET_LENGTH, '0')}`;
  return prevTerm === 0 ? token : `${token}_${prevTerm}`;
}

/** A replica hands out the same buffer each time, and converting it is a call into C++. */
let last: { logUid: Buffer | null; whole: string; prefix: string } = { logUid: null, whole: '', prefix: '' };

function textsOf(logUid: Buffer): typeof last {
  if (logUid === last.logUid) return last;
  const whole = logUid.toString('hex');
  last = { logUid, whole, prefix: whole.slice(0, UID_LENGTH) };
  return last;
}

export function formatUid(logUid: Buffer): string {
  return textsOf(logUid).whole;
}

function prefixOf(logUid: Buffer): string {
  return textsOf(logUid).prefix;
}

/** The entity tag, without its quotes, of the records from `start` up to `end`. */
export function formatTag(logUid: Buffer, start: number, end: number, closed: boolean, lastTerm?: number): string {
  return `${formatOffset(logUid, start, lastTerm)}:${end}${closed ? ':closed' : ''}`;
}

/** Tests whether a tag is of an answer that reached the stream's present end, wherever it began. */
export function tagsOf({ logUid, nextOffset, lastTerm, closed }: StreamInfo): (tag: string) => boolean {
  const hasSameTerm = (tag: string): boolean => !lastTerm || (prevTermOf(tag.split(':')[0]!) ?? lastTerm) === lastTerm;
  return (tag) => tag.startsWith(prefixOf(logUid)) && tag.endsWith(`:${nextOffset}${closed ? ':closed' : ''}`) && hasSameTerm(tag);
}

/**
 * The number of the record that `text` names; plain numbers are taken, too. Throws HttpError 400 for anything else, and
 * 410 for an offset of another log.
 */
export function parseOffset(text: string, logUid: Buffer): number {
  const token = TOKEN_WITH_TERM.exec(text);
  if (token === null && !PLAIN.test(text)) throw new HttpError(400, 'offset is not accepted; expected -1, now, or what Stream-Next-Offset said');
  const offset = Number(token === null ? text : token[2]);
  if (offset > U64_MAX) throw new HttpError(400, 'offset is too large');
  if (token === null || token[1] === prefixOf(logUid)) return offset;
  throw new HttpError(410, 'this offset belongs to an earlier log of this name: begin again with offset=-1');
}

/** The term of the record before an offset that `parseOffset` accepts, if the offset names one. */
export function prevTermOf(text: string): number | undefined {
  const term = TOKEN_WITH_TERM.exec(text)?.[3];
  return term === undefined ? undefined : Number(term);
}

/** Cursors count intervals of 20 s since October 9, 2024, 00:00 UTC. */
const CURSOR_EPOCH_MS = Date.UTC(2024, 9, 9);
const CURSOR_INTERVAL_MS = 20_000;
/** An hour. */
const CURSOR_JITTER_MAX = 180;

/**
 * The cursor of a live answer. It makes the URL of the next request a new one, so that no cache answers it for ever. It is
 * always above the one that the client sent. `random` is in [0, 1).
 */
export function nextCursor(sent: string | null, nowMs: number, random: number): string {
  const current = Math.floor((nowMs - CURSOR_EPOCH_MS) / CURSOR_INTERVAL_MS);
  const last = sent !== null && PLAIN.test(sent) ? Number(sent) : -1;
  return String(last < current ? current : last + 1 + Math.floor(random * CURSOR_JITTER_MAX));
}

// The codec of job ids (docs/reference/tasks.md). An id contains the whole log_uid, under which a server never
// reuses an offset or a schedule id, and a checksum, so that a typo cannot select another job.
import { crc32 } from '../checksum.ts';

export interface AppendedJobRef {
  readonly kind: 'appended';
  /** The uid of the job's log, in hex. */
  readonly logUid: string;
  readonly offset: number;
}

export interface DelayedJobRef {
  readonly kind: 'delayed';
  /** The uid of the job's log, in hex. */
  readonly logUid: string;
  readonly scheduleId: number;
}

export type JobRef = AppendedJobRef | DelayedJobRef;

/** A job id does not identify a job. */
export class JobIdError extends Error {
  override readonly name = 'JobIdError';
  /**
   * `malformed`: the text is not a job id. `foreign`: the id belongs to another log, or the log was recreated or
   * restored. `forgotten`: the server no longer remembers the id of a delayed job.
   */
  readonly reason: 'malformed' | 'foreign' | 'forgotten';

  constructor(reason: JobIdError['reason'], message: string) {
    super(message);
    this.reason = reason;
  }
}

export const JOB_ID_PREFIX = 'job_';

const PATTERN = /^job_[\w-]{40}$/;
const KINDS = { appended: 1, delayed: 2 } as const;
const UID_AT = 1;
/** The offset or schedule id has 9 bytes, so that the base64 text has no unused bits. */
const HIGH_AT = 17;
const LOW_AT = 22;
const CHECKSUM_AT = 26;
const SIZE = 30;
const QUOTED_LENGTH_MAX = 64;

/** @throws RangeError */
export function encodeJobId(ref: JobRef): string {
  const bytes = Buffer.allocUnsafe(SIZE);
  bytes[0] = KINDS[ref.kind];
  if (ref.logUid.length !== 32 || bytes.write(ref.logUid, UID_AT, 'hex') !== 16)
    throw new RangeError(`logUid must be 32 hex digits, not "${ref.logUid}"`);
  const number = ref.kind === 'appended' ? ref.offset : ref.scheduleId;
  if (!Number.isSafeInteger(number) || number < 0)
    throw new RangeError(`the number in a job id must be an integer from 0 to 2^53 - 1, not ${number}`);
  bytes.writeUIntBE(Math.floor(number / 2 ** 32), HIGH_AT, LOW_AT - HIGH_AT);
  bytes.writeUInt32BE(number >>> 0, LOW_AT);
  bytes.writeUInt32BE(crc32(bytes, 0, CHECKSUM_AT), CHECKSUM_AT);
  return JOB_ID_PREFIX + bytes.toString('base64url');
}

/** @throws JobIdError */
export function decodeJobId(id: unknown): JobRef {
  if (typeof id !== 'string')
    throw new JobIdError('malformed', `a job id must be a string, not ${typeof id}`);
  if (!PATTERN.test(id)) {
    const quoted = JSON.stringify(id.slice(0, QUOTED_LENGTH_MAX));
    throw new JobIdError('malformed', `a job id must be "job_" followed by 40 characters, not ${quoted}`);
  }
  const bytes = Buffer.from(id.slice(JOB_ID_PREFIX.length), 'base64url');
  if (bytes.readUInt32BE(CHECKSUM_AT) !== crc32(bytes, 0, CHECKSUM_AT))
    throw new JobIdError('malformed', `the job id ${id} has a wrong checksum; check it for a typo`);
  const logUid = bytes.toString('hex', UID_AT, HIGH_AT);
  const number = bytes.readUIntBE(HIGH_AT, LOW_AT - HIGH_AT) * 2 ** 32 + bytes.readUInt32BE(LOW_AT);
  if (Number.isSafeInteger(number)) {
    if (bytes[0] === KINDS.appended) return { kind: 'appended', logUid, offset: number };
    if (bytes[0] === KINDS.delayed) return { kind: 'delayed', logUid, scheduleId: number };
  }
  throw new JobIdError('malformed', `the job id ${id} has a format that this release does not support`);
}

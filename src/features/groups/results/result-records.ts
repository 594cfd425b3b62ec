// The records of a results log (docs/protocol/jobs.md): builds them, and selects the one that counts.
import type { PendingVoid } from '../../../replica/modules/groups/result-voids.ts';
import { contentOf } from '../../../wire/groups/groups.ts';
import { type JobResult, missingResult, NO_RESULT, ResultKind } from '../../../wire/groups/job-outcomes.ts';
import type { JobCompletion } from '../../../wire/groups/job-status.ts';
import { U16_MAX } from '../../../wire/limits.ts';
import type { RecordInput } from '../../../wire/record.ts';

const KIND_NAMES = new Map<ResultKind, string>([
  [ResultKind.NONE, 'none'],
  [ResultKind.EMPTY, 'empty'],
  [ResultKind.JSON, 'json'],
  [ResultKind.BYTES, 'bytes'],
  [ResultKind.MISSING, 'missing'],
]);
const KINDS = new Map(Array.from(KIND_NAMES, ([kind, name]) => [name, kind]));

/** Distinguishes the jobs that have had one offset. A restore reuses offsets. */
interface JobIdentity {
  readonly series: string;
  /** 0 if the job's record has been trimmed. */
  readonly appendTime: number;
}

/** One record of a results log. The kind NONE means that the job did not succeed. */
export interface StoredResult extends JobIdentity, JobResult {
  /** The uid of the job's log when the record was written, in hex. Records of release 0.5 have ''. */
  readonly logUid: string;
  readonly claim: number;
  /** True if the record states that the job ended without a stored result. Its `appendTime` is 0. */
  readonly isVoid: boolean;
  readonly completion: JobCompletion;
}

/** The key omits the append time, which is unknown once the job's record has been trimmed. */
export function resultKey(offset: number): Buffer {
  return Buffer.from(String(offset));
}

export function voidOf(
  { claim, attempts, isDone }: PendingVoid,
  series: string,
  logUid: string,
): StoredResult {
  const result = isDone ? missingResult('the result was not stored when the job finished') : NO_RESULT;
  const completion = { attempts, claimedAt: 0, settledAt: 0 };
  return { series, appendTime: 0, logUid, claim, isVoid: true, completion, ...result };
}

export function resultRecord(offset: number, stored: StoredResult): RecordInput {
  const { attempts, claimedAt, settledAt } = stored.completion;
  const headers: [string, string][] = [
    ['result-kind', KIND_NAMES.get(stored.resultKind)!],
    ['result-claim', String(stored.claim)],
    ['result-append-time', String(stored.appendTime)],
    ['result-series', stored.series],
    ['result-log-uid', stored.logUid],
    ['result-attempts', String(attempts)],
    ['result-claimed-at', String(claimedAt)],
    ['result-settled-at', String(settledAt)],
  ];
  if (stored.isVoid) headers.push(['result-void', 'true']);
  return { key: resultKey(offset), value: stored.result, headers };
}

/** Returns null if the encoded record is not a result. */
export function parseResult(record: Buffer): StoredResult | null {
  const content = contentOf(record);
  const headers = new Map(content?.headers);
  const text = (name: string): string => headers.get(`result-${name}`)?.toString() ?? '';
  const count = (name: string): number => (/^\d{1,15}$/.test(text(name)) ? Number(text(name)) : 0);
  const resultKind = KINDS.get(text('kind'));
  if (resultKind === undefined) return null;
  return {
    series: text('series'),
    appendTime: count('append-time'),
    logUid: text('log-uid'),
    claim: count('claim'),
    isVoid: text('void') === 'true',
    completion: {
      attempts: Math.min(count('attempts'), U16_MAX),
      claimedAt: count('claimed-at'),
      settledAt: count('settled-at'),
    },
    resultKind,
    result: content!.value ?? Buffer.alloc(0),
  };
}

/**
 * Returns the record of the job's latest claim, or null if there is none or the job did not succeed. `all` are the
 * records of the job's key, in log order.
 */
export function selectResult(job: JobIdentity, all: readonly StoredResult[]): StoredResult | null {
  const candidates = all.filter(
    ({ series, appendTime, isVoid }) =>
      series === job.series && (isVoid || job.appendTime === 0 || appendTime === job.appendTime),
  );
  const latest = sinceLastRestore(candidates)
    .sort((a, b) => a.claim - b.claim || precedenceOf(a) - precedenceOf(b))
    .at(-1);
  return latest === undefined || latest.resultKind === ResultKind.NONE ? null : latest;
}

/**
 * A backup copies results after their jobs, so a restored results log can have claims that the restored group
 * never made. Their numbers are not comparable with later ones.
 */
function sinceLastRestore(records: readonly StoredResult[]): StoredResult[] {
  const newest = records.findLast(({ logUid }) => logUid !== '');
  if (newest !== undefined) {
    return records.filter(({ logUid, appendTime }) =>
      logUid === '' ? appendTime === newest.appendTime : logUid === newest.logUid,
    );
  }
  // A result lacks the job's append time only if the job's record was already trimmed, so it is the newest.
  const timeOf = ({ appendTime }: StoredResult): number => appendTime || Infinity;
  const newestTime = records.reduce((time, record) => Math.max(time, timeOf(record)), 0);
  return records.filter((record) => timeOf(record) === newestTime);
}

/** Orders the records of one claim. A result that was stored late still counts if its job succeeded. */
function precedenceOf({ isVoid, resultKind }: StoredResult): number {
  if (!isVoid) return 1;
  return resultKind === ResultKind.NONE ? 2 : 0;
}

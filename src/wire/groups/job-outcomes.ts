// The outcomes and results of jobs: their codes and limits.
import { alternateLogName } from './log-names.ts';

export const JobOutcome = {
  /** The job is not finished. */
  NONE: 0,
  DONE: 1,
  DEAD: 2,
  CANCELED: 3,
  /** The job was dead, and an operator discarded its dead letter. */
  DISCARDED: 4,
  /** The record was trimmed before the job succeeded. */
  LOST: 5,
  /** The job is older than the group or than active version 4, or the group has forgotten its outcome. */
  UNKNOWN: 6,
} as const;
export type JobOutcome = (typeof JobOutcome)[keyof typeof JobOutcome];

/** The number of ranges of unsuccessful jobs that a group remembers. */
export const OUTCOME_RANGES_MAX = 10_000;

export const ResultKind = {
  /** The job is not done, or its group keeps no results. */
  NONE: 0,
  EMPTY: 1,
  JSON: 2,
  BYTES: 3,
  /** The result was not stored or has expired. The bytes are the reason, in UTF-8. */
  MISSING: 4,
  /** The client lacks the permission to read the result. */
  FORBIDDEN: 5,
} as const;
export type ResultKind = (typeof ResultKind)[keyof typeof ResultKind];

export interface JobResult {
  readonly resultKind: ResultKind;
  readonly result: Buffer;
}

export const RESULT_SIZE_MAX = 256 * 1024;

export const NO_RESULT: JobResult = { resultKind: ResultKind.NONE, result: Buffer.alloc(0) };
export const EMPTY_RESULT: JobResult = { ...NO_RESULT, resultKind: ResultKind.EMPTY };

export function missingResult(reason: string): JobResult {
  return { resultKind: ResultKind.MISSING, result: Buffer.from(reason) };
}

/** Replaces a result that is too large with one that is missing. */
export function limitedResult(given: JobResult): JobResult {
  if (given.result.length <= RESULT_SIZE_MAX) return given;
  return missingResult(`the result is larger than ${RESULT_SIZE_MAX} bytes, which is the limit`);
}

export function resultsLogOf(log: string, group: string): string {
  return `${log}.${group}.results`;
}

/** Returns the usual name and the alternate name of a group's results log. */
export function resultsLogsOf(log: string, group: string): [usual: string, alternate: string] {
  const usual = resultsLogOf(log, group);
  return [usual, alternateLogName(usual, group)];
}

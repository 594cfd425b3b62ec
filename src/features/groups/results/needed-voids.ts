// Decides which pending voids must be written. A job that failed without submitting a result has nothing to void,
// so the readers of the results log see no record of it.
import type { PendingVoid } from '../../../replica/modules/groups/result-voids.ts';
import { SERVER_IDENTITY } from '../../../serve/permissions/policy.ts';
import { ProtocolError } from '../../../wire/errors.ts';
import { readRetained } from '../../../wire/session/keyed-logs.ts';
import type { Logs } from '../../../wire/session/logs.ts';
import type { Leader } from '../leader.ts';
import { resultKey } from './result-records.ts';

const READS_AT_ONCE = 16;
/** The time after which no further read starts, so that the write of the voids ends within its own limit. */
const READING_MS_MAX = 5_000;

interface CheckedVoids {
  /** The first of the given jobs. The others must be checked again later. */
  readonly checked: PendingVoid[];
  readonly needed: PendingVoid[];
}

/**
 * `log` is the results log. `mayArrive` tells whether a result of a job may still be stored. It is called before the
 * job's records are read, so a write that ends in between is seen by the read. Rejects with a retriable ProtocolError.
 */
export async function checkVoids(
  leader: Leader,
  log: string,
  jobs: readonly PendingVoid[],
  mayArrive: (offset: number) => boolean,
): Promise<CheckedVoids> {
  const logs = leader.service.open(SERVER_IDENTITY);
  const untilMs = leader.nowMs + READING_MS_MAX;
  const isNeeded = ({ offset, isDone }: PendingVoid): boolean | Promise<boolean> =>
    isDone || mayArrive(offset) || mayHaveRecord(logs, log, offset);
  const verdicts: boolean[] = [];
  try {
    while (verdicts.length < jobs.length && leader.nowMs < untilMs) {
      const next = jobs.slice(verdicts.length, verdicts.length + READS_AT_ONCE);
      verdicts.push(...(await Promise.all(next.map(isNeeded))));
    }
  } finally {
    logs.end();
  }
  const checked = jobs.slice(0, verdicts.length);
  return { checked, needed: checked.filter((_, at) => verdicts[at]) };
}

/** Any record counts, because a restored results log can have results of claims that the restored group never made. */
async function mayHaveRecord(logs: Logs, log: string, offset: number): Promise<boolean> {
  try {
    return (await readRetained(logs, { log }, resultKey(offset), { last: true })).length > 0;
  } catch (error) {
    if (!(error instanceof ProtocolError) || error.retriable) throw error;
    return true;
  }
}

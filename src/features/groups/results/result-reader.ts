// Reads the result of a finished job from its group's results log, and decides whether that result counts.
import type { GroupRows } from '../../../replica/modules/groups/group-rows.ts';
import { READ_ONE_SIZE } from '../../../replica/records/log-records.ts';
import { ProtocolError } from '../../../wire/errors.ts';
import { JobOutcome, type JobResult, missingResult } from '../../../wire/groups/job-outcomes.ts';
import type { JobCompletion } from '../../../wire/groups/job-status.ts';
import { readRetained } from '../../../wire/session/keyed-logs.ts';
import type { Leader } from '../leader.ts';
import { parseResult, resultKey, type StoredResult, selectResult, voidOf } from './result-records.ts';
import { findResultsLog } from './results-name.ts';

interface DoneResult extends JobResult {
  readonly completion?: JobCompletion | undefined;
}

/**
 * Returns the result of a job that succeeded, or null if the job is not known to have succeeded. `outcome` must be
 * committed. Rejects with ProtocolError if a retry may find the result.
 */
export async function readResult(
  leader: Leader,
  group: GroupRows,
  offset: number,
  outcome: JobOutcome,
): Promise<DoneResult | null> {
  const { voids, series } = group;
  const isDone = outcome === JobOutcome.DONE;
  if (!isDone && !(outcome === JobOutcome.UNKNOWN && voids?.provesSuccess(offset))) return null;
  const log = await findResultsLog(leader.service, leader.replica.name, group.name);
  const missing = (reason: string): JobResult | null => (isDone ? missingResult(reason) : null);
  if (voids?.isDoneResultValid(offset) === false) {
    return missing(`${log} was unavailable for too long, so the result may be that of an earlier attempt`);
  }
  // The list must be checked before the log is read, because a void moves from the list to the log.
  const pending = voids?.get(offset);
  const { appendTime } = await leader.records.load(offset, READ_ONE_SIZE);
  try {
    const found = await leader.service.asServer((logs) => readRetained(logs, { log }, resultKey(offset)));
    const all = found.flatMap(({ record }) => parseResult(record) ?? []);
    if (pending !== undefined) all.push(voidOf(pending, series, leader.replica.descriptor.uid));
    const stored = selectResult({ series, appendTime }, all);
    if (stored === null || !(isDone || provesSuccess(leader, group, stored, appendTime))) {
      return missing(`${log} does not have the result: it has expired, or was not stored`);
    }
    const { resultKind, result, completion } = stored;
    return { resultKind, result, completion: completion.attempts > 0 ? completion : undefined };
  } catch (error) {
    if (!(error instanceof ProtocolError) || error.retriable) throw error;
    return missing(`${log} cannot be read: ${error.message}`);
  }
}

function provesSuccess(leader: Leader, group: GroupRows, stored: StoredResult, appendTime: number): boolean {
  // A restore reuses offsets, so a record from before it must be matched by the job's append time.
  const isOfJob =
    stored.logUid === leader.replica.descriptor.uid || (appendTime > 0 && stored.appendTime === appendTime);
  // A delayed write can store a result after its void. Retention may then delete the void first.
  const ageMs = (leader.context.dueClock.nowMs() ?? 0) - stored.completion.settledAt;
  return isOfJob && (stored.isVoid || ageMs <= group.resultsMs);
}

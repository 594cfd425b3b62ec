// `groups.describeJob` and `groups.waitForJob`: the state, outcome and result of one job.
import type { Reader } from '../../wire/bytes.ts';
import { requestStatus, statusFactsOf, valueOfResult } from '../../wire/groups/described-status.ts';
import { ErrorCode, nullIf } from '../../wire/errors.ts';
import type { JobStatusResponse } from '../../wire/groups/job-status.ts';
import { describeLogRequest, describeLogResponse } from '../../wire/messages.ts';
import type { FieldsOf } from '../../wire/operation.ts';
import { DESCRIBE_JOB } from '../../wire/operations/groups.ts';
import { JOB_STATUS } from '../../wire/operations/outcomes.ts';
import { Op } from '../../wire/ops.ts';
import { type ClientContext, exchange } from '../call.ts';
import { invoke } from '../invoke.ts';
import { allowStringify, withExactIntegers } from '../json.ts';
import { whenAborted } from './shared-signal.ts';
import type { JobStatus, WaitForJobOptions } from './types.ts';
import type { JobWaits } from './waits.ts';
import { performance } from '../timers.ts';

export async function jobStatus<Result>(
  context: ClientContext,
  waits: JobWaits,
  job: FieldsOf<typeof DESCRIBE_JOB>,
  { maxWaitMs = Infinity, signal: sharedSignal }: WaitForJobOptions,
): Promise<JobStatus<Result>> {
  const startedMs = performance.now();
  const untilMs = startedMs + maxWaitMs;
  const controller = sharedSignal && new AbortController();
  const unsubscribe = sharedSignal && whenAborted(sharedSignal, () => controller!.abort());
  const signal = controller?.signal;
  let { log, logUid } = job;
  const send = (waitMs: number): Promise<JobStatusResponse> => {
    const how = {
      timeoutMs: context.requestTimeoutMs + waitMs,
      signal,
      failsOn: ErrorCode.TOO_MANY_INFLIGHT,
    };
    return invoke(context, JOB_STATUS, { ...job, logUid, waitMs }, how);
  };
  try {
    // Without a uid, a wait would continue with another job if its log were replaced between two requests.
    if (maxWaitMs > 0)
      logUid ??= await waits.shortPolls.run(log, signal, () => currentUid(context, log, signal));
    const wait = { log, startedMs, untilMs, signal, send };
    const response = await requestStatus({
      status: (waitMs) => (maxWaitMs === 0 ? send(0) : waits.poll(wait, waitMs)),
      describe: () => invoke(context, DESCRIBE_JOB, job, { signal }),
      leftMs: () => untilMs - performance.now(),
    });
    return statusOf(response) as JobStatus<Result>;
  } finally {
    unsubscribe?.();
    if (maxWaitMs > 0) waits.ended();
  }
}

function statusOf(response: JobStatusResponse): JobStatus {
  const facts = statusFactsOf(response);
  const result = valueOfResult(response);
  if (result === undefined) return facts;
  if (Buffer.isBuffer(result)) return { ...facts, result };
  const json = response.result.toString();
  const status = { ...facts, result: withExactIntegers(result, json) };
  if (status.result !== result) allowStringify(status);
  return Object.defineProperty(status, 'resultJson', { value: json });
}

/** Returns undefined if this node does not know the log yet. The status request then decides. */
async function currentUid(
  context: ClientContext,
  log: string,
  signal: AbortSignal | undefined,
): Promise<Buffer | undefined> {
  const answer = { read: (r: Reader) => describeLogResponse.read(r).logUid };
  const how = { op: Op.DESCRIBE_LOG, request: describeLogRequest, answer, retry: 'always' as const, signal };
  return (await exchange(context, how, { log }).catch(nullIf('LOG_NOT_FOUND'))) ?? undefined;
}

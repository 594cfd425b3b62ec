// The layouts of JOB_STATUS and COMPLETE. The codes that they use are in job-outcomes.ts.
import { boundedList, type Settlement } from './groups.ts';
import { token } from './tokens.ts';
import { JobOutcome, type JobResult, ResultKind } from './job-outcomes.ts';
import { jobInfo, oneJob } from './jobs.ts';
import type { Values } from '../layout.ts';
import { answer, bytes, layout, list, name, oneOf, str, struct, tlv, u16, u32, u64 } from '../layout.ts';
import { logUidTlv } from '../messages.ts';

/** The server responds after this time even if the request allows more. The client then asks again. */
export const STATUS_WAIT_MS_MAX = 5_000;

export const jobStatusRequest = layout({ ...oneJob, waitMs: u32 }, { logUid: logUidTlv });

export type JobCompletion = Values<typeof jobCompletion>;
/** The attempt that succeeded. Times are Unix milliseconds, or 0 if unknown. */
const jobCompletion = struct({ attempts: u16, claimedAt: u64, settledAt: u64 });

export type JobStatusResponse = Values<typeof jobStatusResponse>;
export const jobStatusResponse = answer(
  {
    job: jobInfo,
    outcome: oneOf(...Object.values(JobOutcome)),
    resultKind: oneOf(...Object.values(ResultKind)),
    result: bytes,
  },
  { completion: tlv(0x10, false, jobCompletion), snoozeReason: tlv(0x11, false, str) },
);

const completion = struct({
  token,
  resultKind: oneOf<ResultKind>(ResultKind.EMPTY, ResultKind.JSON, ResultKind.BYTES, ResultKind.MISSING),
  result: bytes,
});

/** Safe to repeat. The response is `outcomesResponse`. */
export const completeRequest = layout(
  { log: name, group: name, completions: boundedList(list(completion)) },
  { logUid: logUidTlv },
);

export interface SettleRequests<Outcome> {
  /** Sends SETTLE. */
  settle(settlements: Settlement[]): Promise<Outcome[]>;
  /** Sends COMPLETE. */
  complete(completions: (JobResult & { token: Buffer })[]): Promise<Outcome[]>;
}

/** Sends the settlements that have a result with COMPLETE and the others with SETTLE. Keeps their order. */
export async function settleWithResults<Outcome>(
  all: readonly Settlement[],
  requests: SettleRequests<Outcome>,
): Promise<Outcome[]> {
  const plain = all.filter(({ result }) => result === undefined);
  const completions = all.flatMap(({ token, result }) => (result === undefined ? [] : { token, ...result }));
  const [settled, completed] = await Promise.all([
    plain.length > 0 ? requests.settle(plain) : [],
    completions.length > 0 ? requests.complete(completions) : [],
  ]);
  return all.map(({ result }) => (result === undefined ? settled : completed).shift()!);
}

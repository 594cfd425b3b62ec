// /v1/logs/NAME/groups/GROUP/claim: leases records to a worker. Over HTTP, a lease expires only by time, not
// on disconnect.
import { ProtocolError } from '../../wire/errors.ts';
import * as wire from '../../wire/groups/groups.ts';
import { fenceOf, tokenText } from '../../wire/groups/tokens.ts';
import { NONE } from '../../wire/limits.ts';
import * as ops from '../../wire/operations/groups.ts';
import type { LogRef } from '../../wire/session/logs.ts';
import { JSON_TYPE } from '../answer.ts';
import type { Call, Methods } from '../call.ts';
import { CHUNK_SIZE } from '../chunk.ts';
import type { Field } from '../fields.ts';
import { LOG_UID, queryOf, text, whole } from '../fields.ts';
import { formatJsonRecord } from '../record-json.ts';
import { READ_QUERY } from '../logs/record-routes.ts';
import { groupOf, refuseOptionsInBody } from './group-routes.ts';
import { secondsField } from '../time-fields.ts';

export const WORKER_NAME = text(
  'A name for this worker, such as host:pid. Claims with one name are one worker; without one, each claim is.',
  new RegExp(`^[ -~]{1,${wire.WORKER_NAME_SIZE_MAX}}$`),
  `1 to ${wire.WORKER_NAME_SIZE_MAX} printable ASCII characters`,
  String,
);

export const CLAIM_QUERY = {
  limit: whole(
    'Records to claim at most; 1 by default. The answer also ends after about 1 MiB of them.',
    1,
    wire.CLAIM_RECORDS_MAX,
  ),
  wait: READ_QUERY.wait,
  lease: leaseField("How long these records are held. By default the group's lease."),
  worker: WORKER_NAME,
  logUid: LOG_UID,
};

export const CLAIM: Methods = { POST: claim };

export function leaseField(meaning: string): Field<number> {
  const description = `${meaning} From 100ms to 12h; a plain number is seconds.`;
  return secondsField(description, 'a time from 100ms to 12h', validLease);
}

function validLease(ms: number): number | undefined {
  return ms >= wire.LEASE_MS_MIN && ms <= wire.LEASE_MS_MAX ? ms : undefined;
}

async function claim(call: Call): Promise<void> {
  const { limit = 1, wait: waitMs = 0, lease = 0, worker, logUid } = queryOf(call, CLAIM_QUERY);
  await refuseOptionsInBody(call);
  const ref = { log: call.log, logUid };
  if (waitMs > 0) call.willWait(waitMs);
  const fields = {
    log: call.log,
    logUid,
    group: groupOf(call),
    maxRecords: limit,
    maxBytes: CHUNK_SIZE,
    waitMs,
    leaseMs: lease,
    workerName: worker,
  };
  const { records, ...facts } = await call.logs.invoke(ops.CLAIM, fields);
  let isSent = false;
  try {
    if (waitMs > 0) call.identifyAgain();
    // Check the memory budget for responses against the records' stored size. The JSON of a single record can
    // exceed the whole budget, so by that size the record could never be claimed.
    const size = records.reduce((sum, { record }) => sum + record.length, 0);
    call.requireRoomToSend(size);
    const body = `{"records":[${records.map(jsonOfClaimed).join(',')}],${JSON.stringify(facts).slice(1)}\n`;
    isSent = !call.response.destroyed && !call.response.headersSent;
    call.answerRecords({ 'Content-Type': JSON_TYPE }, Buffer.from(body));
  } finally {
    if (!isSent && records.length > 0) await giveBack(call, ref, groupOf(call), records);
  }
}

/** Formats the record as a read does, and adds the fields of its claim. */
function jsonOfClaimed({ token, offset, appendTime, attempt, flags, record }: wire.ClaimedRecord): string {
  const facts = {
    token: tokenText(token),
    attempt,
    fence: fenceOf(token),
    ...((flags & wire.CLAIMED_ALONE) === 0 ? {} : { alone: true }),
  };
  const content = formatJsonRecord({ offset, appendTime, ...wire.contentOf(record)! });
  return `${content.slice(0, -1)},${JSON.stringify(facts).slice(1)}`;
}

/**
 * Releases claimed records that never reached a worker, so that they do not wait for lease expiry or lose an
 * attempt.
 */
export async function giveBack(
  call: Call,
  ref: LogRef,
  group: string,
  records: readonly wire.ClaimedRecord[],
): Promise<void> {
  const release = { action: wire.Settle.RELEASE, delayMs: NONE, error: '' };
  const settlements = records.map(({ token }) => ({ token, ...release }));
  // The request's own `logs` may have ended when its connection closed.
  const logs = call.ports.service.open(call.identity);
  try {
    await logs.invoke(ops.SETTLE, { ...ref, group, settlements });
  } catch (error) {
    if (!(error instanceof ProtocolError)) throw error;
  } finally {
    logs.end();
  }
}

// Steps and checks that cases of several areas share.
import { batchOf } from '../../wire/batch.ts';
import { str, tlv, u64 } from '../../wire/codec.ts';
import { TLV_NUMBER } from '../../wire/errors.ts';
import type { ClientContext } from '../context.ts';
import { LOG } from '../context.ts';
import type { Connection } from '../server/connection.ts';
import type { Refusal } from '../server/request.ts';
import { refusal } from '../server/request.ts';
import { nodeName } from '../server/service.ts';

/** Puts batches into a log. */
export function fill(t: ClientContext, batches: readonly Buffer[], log = LOG): void {
  for (const batch of batches) t.server.store.log(log).produce(batch, BigInt(Date.now()));
}

/** The log is deleted and made again, with these records. */
export function replaceLog(t: ClientContext, ...values: string[]): void {
  t.journal.note('the log is deleted and made again');
  t.server.store.logs.delete(LOG);
  fill(
    t,
    values.map((value) => batchOf(value)),
  );
}

export function notLeader(leader: string): Refusal {
  const value = Buffer.concat([str(nodeName(leader)), u64(2n), str(leader)]);
  return refusal('NOT_LEADER', { ext: [tlv(TLV_NUMBER.leader, value)] });
}

export async function endsConnection(t: ClientContext, connection: Connection): Promise<void> {
  await t.until(`the client's end of connection ${connection.number}`, () => connection.endedBy === 'client');
}

/**
 * The first sending of append `n` has stored `value`, and the client was not told so. It may find that out, or say
 * that it does not know.
 */
export async function storedOnceOrUnknown(t: ClientContext, n: number, value: string): Promise<void> {
  const answer = await t.answer(n);
  const values = t.server.values(LOG);
  t.equal(values.filter((one) => one === value).length, 1, 'how often the record is in the log');
  if (answer.error === undefined) t.equal(answer.offset, values.indexOf(value), 'the offset');
  else t.check(answer.error.outcome_unknown === true, 'the error', 'outcome_unknown', answer.error);
}

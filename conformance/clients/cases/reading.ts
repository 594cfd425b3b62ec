// Steps and checks that the cases about reads and positions share.
import { Skip } from '../../engine/failure.ts';
import { batchOf } from '../../wire/batch.ts';
import type { OpName } from '../../wire/layouts.ts';
import type { Answer } from '../adapter.ts';
import type { ClientContext } from '../context.ts';
import { LOG } from '../context.ts';
import type { ScriptedRead } from '../server/read.ts';
import type { Request } from '../server/request.ts';
import { fill } from './help.ts';

export const READS: readonly OpName[] = ['FETCH', 'SUBSCRIBE'];
/** What the read of `followTwo` must return once c and d have been appended. */
export const FOUR = ['0 a', '1 b', '2 c', '3 d'];
/** Low and high offsets that overflow 31 bits, 32 bits, and the precision of anything less than a double. */
export const LARGE_OFFSETS = [2 ** 32 - 2, 2 ** 53 - 2 ** 31 - 3];

export const read = (t: ClientContext, fields: object): number => t.send('read', { log: LOG, ...fields });

export const seen = ({ records = [] }: Answer): string[] =>
  records.map(({ offset, value }) => `${offset} ${value}`);

export const openReads = (t: ClientContext): ScriptedRead[] =>
  t.server.connections.flatMap(({ reads }) => [...reads.values()]);

/** Waits until read `n` has been sent the records before `end`, and waits for more. */
export function waitingAt(t: ClientContext, end: bigint, n: number): Promise<Request> {
  const isWaiting = ({ op, fields }: Request): boolean => op === 'SUBSCRIBE' || fields['value'] === end;
  return t.until('a read at the end of the log', () => t.server.requestsOf(READS).findLast(isWaiting), n);
}

/** Begins a read that waits for four records. Resolves when it has got two, and waits for more. */
export async function followTwo(t: ClientContext, connectFields: object = {}): Promise<number> {
  fill(t, [batchOf('a', 'b')]);
  await t.connect(connectFields);
  const n = read(t, { from: 0, count: 4 });
  await waitingAt(t, 2n, n);
  return n;
}

/** The response to a read that met a temporary failure, unless the library leaves the retry to its caller. */
export async function resumed(t: ClientContext, n: number): Promise<Answer> {
  const answer = await t.answer(n);
  if (answer.error?.retriable)
    throw new Skip('retries', 'the client leaves it to its caller to resume a read');
  t.check(answer.error === undefined, 'the outcome of the read', 'success', answer.error);
  return answer;
}

/** A library can end the read with the error, or report it like a corrupt batch and continue. */
export function checkReported(t: ClientContext, answer: Answer, code: string): void {
  const isReported = answer.error?.code === code || answer.damage?.includes(code) === true;
  t.check(isReported, 'the outcome of the read', code, answer);
}

/** Makes an empty log begin at this offset, as if all earlier records had been trimmed. */
export function beginAt(t: ClientContext, offset: number, name = LOG): void {
  const log = t.server.store.log(name);
  log.start = log.end = BigInt(offset);
}

/** The log loses all records, as one without fsync can in a power failure, and continues in a new term. */
export function rollBack(t: ClientContext): void {
  const log = t.server.store.log(LOG);
  t.journal.note('the log loses its records, and continues at offset 0 in a new term');
  log.batches.length = 0;
  log.end = 0n;
  t.server.history.beginTerm(0n);
}

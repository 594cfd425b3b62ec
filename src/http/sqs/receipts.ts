// The actions that take a receipt handle: deleting a message, and changing its visibility.
import { EXTEND, SETTLE } from '../../wire/operations/groups.ts';
import type { Call } from '../call.ts';
import { Outcome, Settle } from '../../wire/groups/groups.ts';
import { tokenOfText } from '../../wire/groups/tokens.ts';
import { NONE } from '../../wire/limits.ts';
import type { Result } from './batch.ts';
import { batchAnswer, entriesOf, isAccepted, orRefusal, singleAnswer } from './batch.ts';
import { invalidValue, missing, SqsError, shown } from './errors.ts';
import type { Input } from './input.ts';
import { GROUP, logOf } from './names.ts';
import { getQueue, VISIBILITY_SECONDS_MAX } from './queue.ts';

interface Receipt {
  readonly handle: string;
  readonly token: Buffer;
}

interface Change extends Receipt {
  readonly seconds: number;
}

const DONE = { action: Settle.DONE, delayMs: NONE, error: '' };

export async function deleteMessage(call: Call, input: Input): Promise<object> {
  return answerOne(await remove(call, logOf(input), [input]));
}

export async function deleteMessageBatch(call: Call, input: Input): Promise<object> {
  const log = logOf(input);
  const entries = entriesOf(input, 'DeleteMessageBatch');
  const inputs = entries.map((entry) => entry.input);
  return batchAnswer(entries, await remove(call, log, inputs));
}

export async function changeVisibility(call: Call, input: Input): Promise<object> {
  return answerOne(await change(call, logOf(input), [input]));
}

export async function changeVisibilityBatch(call: Call, input: Input): Promise<object> {
  const log = logOf(input);
  const entries = entriesOf(input, 'ChangeMessageVisibilityBatch');
  const inputs = entries.map((entry) => entry.input);
  return batchAnswer(entries, await change(call, log, inputs));
}

/** Outside a batch, Amazon's message does not quote the handle. */
function answerOne(results: readonly Result[]): object {
  const [result] = results;
  if (result instanceof SqsError && result.type === 'ReceiptHandleIsInvalid') {
    throw new SqsError(result.type, 'The input receipt handle is invalid.');
  }
  return singleAnswer(results);
}

async function remove(call: Call, log: string, inputs: readonly Input[]): Promise<Result[]> {
  const receipts = inputs.map((input) => orRefusal(() => receiptOf(input)));
  const accepted = receipts.filter(isAccepted);
  if (accepted.length === 0) return allRefused(call, log, receipts);
  const settlements = accepted.map(({ token }) => ({ token, ...DONE }));
  const { outcomes } = await call.logs.invoke(SETTLE, { log, group: GROUP, settlements });
  return receipts.map((one) =>
    isAccepted(one) ? resultOfDelete(one, outcomes[accepted.indexOf(one)]!) : one,
  );
}

/** Converts an outcome to the result of DeleteMessage. */
function resultOfDelete({ handle }: Receipt, outcome: Outcome): Result {
  if (outcome === Outcome.EXPIRED)
    return invalidValue('ReceiptHandle', handle, 'The receipt handle has expired.');
  return outcome === Outcome.UNKNOWN_TOKEN ? wrongHandle(handle) : {};
}

async function change(call: Call, log: string, inputs: readonly Input[]): Promise<Result[]> {
  const changes = inputs.map((input) => orRefusal(() => changeOf(input)));
  const accepted = changes.filter(isAccepted);
  if (accepted.length === 0) return allRefused(call, log, changes);
  const outcomes = new Map<Change, Outcome>();
  const extend = async (seconds: number): Promise<void> => {
    const alike = accepted.filter((one) => one.seconds === seconds);
    const tokens = alike.map(({ token }) => token);
    const answer = await call.logs.invoke(EXTEND, { log, group: GROUP, tokens, leaseMs: seconds * 1000 });
    for (const [at, one] of alike.entries()) outcomes.set(one, answer.outcomes[at]!);
  };
  await Promise.all([...new Set(accepted.map(({ seconds }) => seconds))].map(extend));
  return changes.map((one) => (isAccepted(one) ? resultOfChange(one, outcomes.get(one)!) : one));
}

function resultOfChange({ handle }: Change, outcome: Outcome): Result {
  if (outcome === Outcome.OK) return {};
  if (outcome === Outcome.UNKNOWN_TOKEN) return wrongHandle(handle);
  const message = 'The message is not in flight with this handle: it was deleted, or has become visible.';
  return new SqsError('MessageNotInflight', message);
}

/**
 * Returns the entries' errors, unless the queue is missing or access is denied. Those errors take precedence.
 */
async function allRefused(call: Call, log: string, refusals: Result[]): Promise<Result[]> {
  await getQueue(call, log);
  return refusals;
}

function receiptOf(input: Input): Receipt {
  const handle = input.requiredText('ReceiptHandle');
  const token = tokenOfText(handle);
  if (token === null) throw wrongHandle(handle);
  return { handle, token };
}

function changeOf(input: Input): Change {
  const seconds = input.whole('VisibilityTimeout', 0, VISIBILITY_SECONDS_MAX);
  if (seconds === undefined) throw missing('VisibilityTimeout');
  return { ...receiptOf(input), seconds };
}

function wrongHandle(handle: string): SqsError {
  const message = `The input receipt handle "${shown(handle)}" is not a valid receipt handle.`;
  return new SqsError('ReceiptHandleIsInvalid', message);
}

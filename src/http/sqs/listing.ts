// Lists SQS queues. Whether a log is a queue is read from its stored summary if the log is closed, and is
// otherwise requested from its leader.
import type { Call } from '../call.ts';
import { ErrorCode, nullIf } from '../../wire/errors.ts';
import { invalidValue } from './errors.ts';
import type { Input } from './input.ts';
import { GROUP, isQueueName, logOf, urlOf } from './names.ts';
import { findQueue, getQueue } from './queue.ts';

const RESULTS_MAX = 1_000;
const ASKED_AT_ONCE = 16;

interface Page {
  readonly urls: string[];
  readonly NextToken: string | undefined;
}

export async function listQueues(call: Call, input: Input): Promise<object> {
  const { urls, NextToken } = await pageOf(call, input, input.text('QueueNamePrefix') ?? '', null);
  return urls.length === 0 ? {} : { QueueUrls: urls, NextToken };
}

export async function listDeadLetterSourceQueues(call: Call, input: Input): Promise<object> {
  const { name } = await getQueue(call, logOf(input));
  const { urls, NextToken } = await pageOf(call, input, '', name);
  return { queueUrls: urls, NextToken };
}

/** As in Amazon SQS, NextToken is returned only if the request has MaxResults. */
async function pageOf(
  call: Call,
  input: Input,
  prefix: string,
  deadLetterQueue: string | null,
): Promise<Page> {
  const maxResults = input.whole('MaxResults', 1, RESULTS_MAX);
  const limit = maxResults ?? RESULTS_MAX;
  const logs = call.logs.list(prefix, afterOf(input), Infinity);
  const candidates = logs.map(({ log }) => log).filter(isQueueName);
  const names: string[] = [];
  for (let at = 0; at < candidates.length && names.length <= limit; at += ASKED_AT_ONCE) {
    const asked = candidates.slice(at, at + ASKED_AT_ONCE);
    const isWanted = await Promise.all(asked.map((log) => isListed(call, log, deadLetterQueue)));
    names.push(...asked.filter((_, index) => isWanted[index]));
  }
  const hasMore = maxResults !== undefined && names.length > limit;
  return {
    urls: names.slice(0, limit).map((name) => urlOf(call, name)),
    NextToken: hasMore ? Buffer.from(names[limit - 1]!).toString('base64url') : undefined,
  };
}

/** With `deadLetterQueue`, only the queues whose redrive policy names it are listed. */
async function isListed(call: Call, log: string, deadLetterQueue: string | null): Promise<boolean> {
  const isQueue = await call.logs.closedLogHasGroup(log, GROUP);
  if (isQueue === false || (isQueue === true && deadLetterQueue === null)) return isQueue;
  const queue = await findQueue(call, log).catch(nullIfStopped);
  return queue !== null && (deadLetterQueue === null || queue.deadLetterQueue === deadLetterQueue);
}

/**
 * Skips a stopped log. One broken log, which may not even be a queue, must not prevent every worker from
 * starting.
 */
const nullIfStopped = nullIf(ErrorCode.LOG_STOPPED);

function afterOf(input: Input): string {
  const token = input.text('NextToken') ?? '';
  const name = Buffer.from(token, 'base64url').toString();
  if (token === '' || isQueueName(name)) return name;
  throw invalidValue('NextToken', token, 'It is not from an earlier answer.');
}

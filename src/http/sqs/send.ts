// SendMessage and SendMessageBatch, implemented as a plain append, a scheduled append, or an append with an
// idempotency key for each message.
//
// Invariant: a message of a FIFO group is never stored if an earlier message of that group in the same
// request failed.
import { createHash, randomUUID } from 'node:crypto';
import { SCHEDULE } from '../../wire/operations/schedules.ts';
import { SCHEDULE_AFTER } from '../../wire/schedules/schedules.ts';
import type { Call } from '../call.ts';
import { BatchBuilder } from '../../wire/batch.ts';
import { saltAt } from '../../wire/groups/id-salt.ts';
import { ANY_REQUEST, digestOf } from '../../wire/idempotency.ts';
import { BATCH_HEADER_SIZE, NONE } from '../../wire/limits.ts';
import type { RecordBytes } from '../../wire/record.ts';
import { recordSize } from '../../wire/record.ts';
import { NO_NOTE, Outcome } from '../../wire/streams/stream.ts';
import type { Entry, Result } from './batch.ts';
import { batchAnswer, entriesOf, isAccepted, orRefusal, singleAnswer } from './batch.ts';
import { invalid, invalidValue, missing, SqsError, sqsErrorOf, unsupported } from './errors.ts';
import type { Input } from './input.ts';
import { MESSAGE_SIZE_MAX } from './input.ts';
import type { Message } from './message.ts';
import { idOfPlace, recordOf, sequenceNumberOf } from './message.ts';
import * as attributes from './message-attributes.ts';
import { logOf } from './names.ts';
import type { Queue } from './queue.ts';
import { DELAY_SECONDS_MAX, getQueue } from './queue.ts';

/** A validated message. */
interface Outgoing {
  readonly message: Message;
  readonly record: RecordBytes;
  readonly delaySeconds: number;
  readonly digests: object;
}

/** Messages that are stored by one request to the log. */
interface Part {
  readonly delaySeconds: number;
  readonly messages: Outgoing[];
  size: number;
}

/** Letters, digits and punctuation. */
const FIFO_ID = /^[!-~]{1,128}$/;
const NOT_FOR_THIS_TYPE = 'The request include parameter that is not valid for this queue type.';

const builder = new BatchBuilder();

export async function sendMessage(call: Call, input: Input): Promise<object> {
  const queue = await getQueue(call, logOf(input));
  return singleAnswer(await send(call, queue, [parseMessage(call, queue, input)]));
}

export async function sendMessageBatch(call: Call, input: Input): Promise<object> {
  const queue = await getQueue(call, logOf(input));
  const entries = entriesOf(input, 'SendMessageBatch');
  checkBatch(queue, entries);
  const failedGroups = new Set<string | undefined>();
  const parsed = entries.map(({ input: entry }) => {
    const groupId = queue.isFifo ? entry.text('MessageGroupId') : undefined;
    if (failedGroups.has(groupId)) return invalid('An earlier entry of this message group has failed.');
    const outgoing = orRefusal(() => parseMessage(call, queue, entry));
    if (queue.isFifo && !isAccepted(outgoing)) failedGroups.add(groupId);
    return outgoing;
  });
  return batchAnswer(entries, await send(call, queue, parsed));
}

/** Checks for the errors that fail a whole batch instead of one entry. */
function checkBatch(queue: Queue, entries: readonly Entry[]): void {
  let size = 0;
  for (const { input } of entries) {
    if (queue.isFifo) checkFifoIds(queue, input);
    const given = orRefusal(() => attributes.parseAttributes(input));
    size += Buffer.byteLength(input.text('MessageBody') ?? '');
    if (isAccepted(given)) size += attributes.sizeOf(given);
  }
  if (size <= MESSAGE_SIZE_MAX) return;
  const message = `Batch requests cannot be longer than ${MESSAGE_SIZE_MAX} bytes. You have sent ${size} bytes.`;
  throw new SqsError('BatchRequestTooLong', message);
}

function checkFifoIds(queue: Queue, input: Input): void {
  if (!input.text('MessageGroupId')) throw missing('MessageGroupId');
  if (input.text('MessageDeduplicationId') !== undefined) return;
  if (queue.choice('ContentBasedDeduplication') === 'true') return;
  const either = 'The queue should either have ContentBasedDeduplication enabled';
  throw invalid(`${either} or MessageDeduplicationId provided explicitly`);
}

function parseMessage(call: Call, queue: Queue, input: Input): Outgoing {
  const text = input.requiredText('MessageBody');
  attributes.checkText('The message body', text);
  const body = Buffer.from(text);
  const own = attributes.parseAttributes(input);
  const system = attributes.parseSystemAttributes(input);
  const sizeMax = queue.number('MaximumMessageSize');
  if (body.length + attributes.sizeOf(own) > sizeMax) {
    throw invalid(
      `One or more parameters are invalid. Reason: Message must be shorter than ${sizeMax} bytes.`,
    );
  }
  const delaySeconds = delayOf(queue, input);
  if (queue.isFifo) checkFifoIds(queue, input);
  const message = {
    id: queue.isFifo ? undefined : randomUUID(),
    body,
    attributes: own,
    sender: call.identity.name,
    sentAt: Math.floor(call.ports.nowMs()),
    groupId: fifoIdOf(input, 'MessageGroupId'),
    deduplicationId: deduplicationIdOf(queue, input, body),
    trace: system[0]?.value ?? traceHeaderOf(call),
  };
  const record = recordOf(message);
  const size = BATCH_HEADER_SIZE + recordSize(record);
  if (size > call.ports.maxBatch) {
    const problem = `The message needs ${size} bytes as a record, but the server accepts ${call.ports.maxBatch}`;
    throw invalid(`${problem}: send less, or raise --max-batch.`);
  }
  const digests = {
    MD5OfMessageBody: attributes.md5Of(body),
    MD5OfMessageAttributes: attributes.md5OfAttributes(own),
    MD5OfMessageSystemAttributes: attributes.md5OfAttributes(system),
  };
  return { message, record, delaySeconds, digests };
}

/** X-Ray and OpenTelemetry pass the trace in an HTTP header. */
function traceHeaderOf({ request }: Call): Buffer | undefined {
  const header = request.headers['x-amzn-trace-id'];
  return typeof header === 'string' && header !== '' ? Buffer.from(header) : undefined;
}

function delayOf(queue: Queue, input: Input): number {
  const seconds = input.whole('DelaySeconds', 0, DELAY_SECONDS_MAX);
  if (!queue.isFifo) return seconds ?? queue.number('DelaySeconds');
  if (seconds) throw invalidValue('DelaySeconds', seconds, NOT_FOR_THIS_TYPE);
  return 0;
}

function fifoIdOf(input: Input, parameter: string): string | undefined {
  const id = input.text(parameter);
  if (id === undefined || FIFO_ID.test(id)) return id;
  throw invalidValue(parameter, id, 'It has 1 to 128 letters, digits and punctuation characters.');
}

function deduplicationIdOf(queue: Queue, input: Input, body: Buffer): string | undefined {
  const id = fifoIdOf(input, 'MessageDeduplicationId');
  if (queue.isFifo) return id ?? createHash('sha256').update(body).digest('hex');
  if (id !== undefined) throw invalidValue('MessageDeduplicationId', id, NOT_FOR_THIS_TYPE);
  return undefined;
}

/**
 * Stores the messages. Rejects if the first part fails, so that the SDK retries. A later failure is reported
 * per entry.
 */
async function send(call: Call, queue: Queue, parsed: readonly (Outgoing | SqsError)[]): Promise<Result[]> {
  const results = new Map<Outgoing, object>();
  let failure: SqsError | undefined;
  for (const part of partsOf(parsed.filter(isAccepted), call.ports.maxBatch)) {
    try {
      const ids = await (queue.isFifo ? storeOnce : store)(call, queue, part);
      for (const [at, one] of part.messages.entries()) results.set(one, { ...ids[at], ...one.digests });
    } catch (error) {
      if (results.size === 0) throw error;
      failure = sqsErrorOf(error);
      break;
    }
  }
  return parsed.map((one) => (isAccepted(one) ? (results.get(one) ?? failure!) : one));
}

/**
 * Splits messages into one part per delay, or more if a batch would be too large. Each part preserves message
 * order.
 */
function partsOf(messages: readonly Outgoing[], sizeMax: number): Part[] {
  const parts: Part[] = [];
  for (const one of messages) {
    const { delaySeconds } = one;
    const size = BATCH_HEADER_SIZE + recordSize(one.record);
    const last = parts.findLast((part) => part.delaySeconds === delaySeconds);
    if (last === undefined || last.size + size > sizeMax) {
      parts.push({ delaySeconds, messages: [one], size });
    } else {
      last.messages.push(one);
      last.size += size;
    }
  }
  return parts;
}

async function store(call: Call, { ref }: Queue, { messages, delaySeconds }: Part): Promise<object[]> {
  const batch = batchOf(call, messages);
  if (delaySeconds > 0)
    await call.logs.invoke(SCHEDULE, { ...ref, flags: SCHEDULE_AFTER, time: delaySeconds * 1000, batch });
  else checkStored(await call.logs.append(ref, { batch, note: NO_NOTE, expectedOffset: NONE }));
  return messages.map(({ message }) => ({ MessageId: message.id }));
}

async function storeOnce(call: Call, queue: Queue, { messages }: Part): Promise<object[]> {
  const isByGroup = queue.choice('DeduplicationScope') === 'messageGroup';
  const batches = messages.map((one) => {
    const { groupId, deduplicationId } = one.message;
    const idempotencyKey = digestOf(`sqs ${isByGroup ? groupId : ''} ${deduplicationId}`);
    return { idempotencyKey, fingerprint: ANY_REQUEST, batch: batchOf(call, [one]) };
  });
  const answer = await call.logs.appendOnce(queue.ref, batches);
  checkStored(answer);
  // The log may have received its salt between the lookup of the queue and the append.
  const idSalt = queue.idSalt ?? (await getQueue(call, queue.name)).idSalt;
  return answer.receipts.map(({ baseOffset: offset, appendTime }) => ({
    MessageId: idOfPlace({ log: queue.name, offset, appendTime, salt: saltAt(idSalt, offset) }),
    SequenceNumber: sequenceNumberOf(offset),
  }));
}

function batchOf(call: Call, messages: readonly Outgoing[]): Buffer {
  builder.clear();
  for (const { record } of messages) builder.addBytes(record);
  return call.keep(builder.finish());
}

function checkStored({ outcome }: { outcome: number }): void {
  if (outcome === Outcome.APPENDED) return;
  const state = outcome === Outcome.CLOSED ? 'closed' : outcome === Outcome.MIRROR ? 'a mirror' : 'fenced';
  throw unsupported(`The log of this queue is ${state}, and accepts no messages.`);
}

// ReceiveMessage, implemented as a claim. The receipt handle is the claim's token, and the receive count is
// its attempt number.
import { setTimeout as pause } from 'node:timers/promises';
import { CLAIM, EXTEND } from '../../wire/operations/groups.ts';
import type { Call } from '../call.ts';
import { CHUNK_SIZE } from '../chunk.ts';
import { giveBack } from '../groups/claim-routes.ts';
import { notNow } from '../http-error.ts';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import type { ClaimedRecord } from '../../wire/groups/groups.ts';
import { tokenText } from '../../wire/groups/tokens.ts';
import { ENTRIES_MAX } from './batch.ts';
import { SqsError } from './errors.ts';
import type { Input } from './input.ts';
import type { StoredMessage } from './message.ts';
import { isBase64Notice, messageOf, sequenceNumberOf } from './message.ts';
import { jsonOfAttributes, md5Of, md5OfAttributes, TRACE_ATTRIBUTE } from './message-attributes.ts';
import { arnOf, GROUP, logOf } from './names.ts';
import type { Queue } from './queue.ts';
import { getQueue, VISIBILITY_SECONDS_MAX, WAIT_SECONDS_MAX } from './queue.ts';

/**
 * The lease for a visibility timeout of 0. The messages are held only until the EXTEND that follows the claim
 * releases them.
 */
const BRIEF_LEASE_MS = 1_000;
const ASK_AGAIN_MS = 250;

/** Which attributes a request asks for. */
interface Selection {
  readonly system: ReadonlySet<string>;
  readonly patterns: readonly string[];
}

interface Asked extends Selection {
  readonly maxRecords: number;
  /** Undefined to use the queue's visibility timeout. */
  readonly visibilitySeconds: number | undefined;
}

/**
 * A long poll retries during a leader change, and returns no messages if its time runs out, because some
 * workers exit on a 503.
 */
export async function receiveMessage(call: Call, input: Input): Promise<object> {
  const log = logOf(input);
  const asked: Asked = {
    maxRecords: input.whole('MaxNumberOfMessages', 1, ENTRIES_MAX) ?? 1,
    visibilitySeconds: input.whole('VisibilityTimeout', 0, VISIBILITY_SECONDS_MAX),
    system: new Set([...input.texts('AttributeNames'), ...input.texts('MessageSystemAttributeNames')]),
    patterns: input.texts('MessageAttributeNames'),
  };
  let waitSeconds = input.whole('WaitTimeSeconds', 0, WAIT_SECONDS_MAX);
  const beganMs = performance.now();
  const leftMs = (): number =>
    Math.max(0, Math.ceil(beganMs + (waitSeconds ?? 0) * 1000 - performance.now()));
  for (;;) {
    try {
      const queue = await getQueue(call, log);
      waitSeconds ??= queue.number('ReceiveMessageWaitTimeSeconds');
      return await receive(call, queue, asked, leftMs(), waitSeconds === 0);
    } catch (error) {
      if (!waitSeconds || !isPassing(error)) throw error;
    }
    if (leftMs() === 0 || call.logs.draining || call.response.destroyed) return {};
    call.willWait(ASK_AGAIN_MS);
    await pause(ASK_AGAIN_MS);
  }
}

/** Whether the error is transient. A full or unreadable disk must be reported, so that somebody acts. */
function isPassing(error: unknown): boolean {
  if (!(error instanceof ProtocolError) || !error.retriable) return false;
  return error.status !== ErrorCode.STORAGE_FULL && error.detail.reason !== 'unreadable';
}

async function receive(
  call: Call,
  queue: Queue,
  asked: Asked,
  waitMs: number,
  isShortPoll: boolean,
): Promise<object> {
  const { logs, request, response } = call;
  const { maxRecords, visibilitySeconds } = asked;
  const staysVisible = (visibilitySeconds ?? queue.visibilitySeconds) === 0;
  const leaseMs = staysVisible ? BRIEF_LEASE_MS : (visibilitySeconds ?? 0) * 1000;
  // Do not start a wait for a client that disconnected during the queue lookup.
  if (response.destroyed) return {};
  if (waitMs > 0) call.willWait(waitMs);
  const workerName = `sqs ${request.socket.remoteAddress ?? 'local'}`;
  const { log, logUid } = queue.ref;
  const fields = { log, logUid, group: GROUP, maxRecords, maxBytes: CHUNK_SIZE, waitMs, leaseMs, workerName };
  const { records, isAtLimit, idSalt } = await logs.invoke(CLAIM, {
    ...fields,
    isReceive: true,
    wantsIdSalt: true,
  });
  if (isAtLimit && isShortPoll) throw overLimit();
  if (records.length === 0) return {};
  try {
    if (waitMs > 0) call.identifyAgain();
    const size = records.reduce((sum, { record }) => sum + record.length, 0);
    if (!call.hasRoomToSend(size)) throw notNow('the server is sending too much at once: try again');
    if (response.destroyed || response.headersSent) throw notNow('the client has gone');
    if (staysVisible) {
      const tokens = records.map(({ token }) => token);
      await logs.invoke(EXTEND, { log, logUid, group: GROUP, tokens, leaseMs: 0 });
    }
  } catch (error) {
    await giveBack(call, queue.ref, GROUP, records);
    throw error;
  }
  return {
    Messages: records.map((record) =>
      jsonOfMessage(call, queue, record, messageOf(log, record, idSalt), asked),
    ),
  };
}

function overLimit(): SqsError {
  const problem = 'The queue has as many messages in flight as it may have';
  return new SqsError('OverLimit', `${problem}: delete some of them, or spread them over more queues.`);
}

function jsonOfMessage(
  call: Call,
  queue: Queue,
  claimed: ClaimedRecord,
  message: StoredMessage,
  selection: Selection,
): object {
  const attributes = message.attributes.filter(
    (one) => isBase64Notice(one) || selection.patterns.some((pattern) => matches(pattern, one.name)),
  );
  const system = Object.entries(systemAttributes(call, queue, claimed, message)).filter(
    ([name, value]) => value !== undefined && (selection.system.has('All') || selection.system.has(name)),
  );
  return {
    MessageId: message.id,
    ReceiptHandle: tokenText(claimed.token),
    MD5OfBody: md5Of(message.body),
    Body: message.body.toString(),
    Attributes: system.length === 0 ? undefined : Object.fromEntries(system),
    MD5OfMessageAttributes: md5OfAttributes(attributes),
    MessageAttributes: jsonOfAttributes(attributes),
  };
}

/** `bar.*` matches names that begin with `bar`. */
function matches(pattern: string, name: string): boolean {
  if (pattern === 'All' || pattern === '*' || pattern === name) return true;
  return pattern.endsWith('.*') && name.startsWith(pattern.slice(0, -2));
}

function systemAttributes(
  call: Call,
  queue: Queue,
  { attempt, offset, appendTime }: ClaimedRecord,
  message: StoredMessage,
): Record<string, string | undefined> {
  // The time of the first claim is not stored. For later attempts, use the append time, which is a lower
  // bound.
  const firstReceivedAt = attempt === 1 ? Math.floor(call.ports.nowMs()) : appendTime;
  return {
    SenderId: message.sender,
    SentTimestamp: String(message.sentAt),
    ApproximateReceiveCount: String(attempt),
    ApproximateFirstReceiveTimestamp: String(firstReceivedAt),
    MessageGroupId: message.groupId,
    MessageDeduplicationId: message.deduplicationId,
    SequenceNumber: queue.isFifo ? sequenceNumberOf(offset) : undefined,
    [TRACE_ATTRIBUTE]: message.trace?.toString(),
    DeadLetterQueueSourceArn: message.source === undefined ? undefined : arnOf(call, message.source),
  };
}

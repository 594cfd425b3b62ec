// The CreateQueue action.
//
// Invariant: the group is created last. So a queue that exists is complete, and a retry finishes a partial
// creation. Only a log that SQS has created is configured.
import type { Call } from '../call.ts';
import { ensureLog } from '../ensure-log.ts';
import { ErrorCode, hasCode, nullIf, ProtocolError } from '../../wire/errors.ts';
import { INSPECT_GROUPS } from '../../wire/operations/groups.ts';
import type { LogRef, LogService, LogState } from '../../wire/session/logs.ts';
import { DEFAULT_SETTINGS } from '../../wire/session/logs.ts';
import { createGroup } from '../groups/calls.ts';
import { invalid, SqsError } from './errors.ts';
import { differingFairness } from './fairness.ts';
import type { Input } from './input.ts';
import { FIFO_SUFFIX, GROUP, isQueueName, urlOf } from './names.ts';
import { createOwnLog, hasOwnMark, JOINED_LABEL } from './ownership.ts';
import type { Queue } from './queue.ts';
import { findQueue, getQueue, LABEL_PREFIX } from './queue.ts';
import type { QueueChanges } from './queue-attributes.ts';
import {
  checkRedrive,
  NO_REDRIVE,
  parseAttributes,
  retentionSecondsOf,
  settingAttributes,
} from './queue-attributes.ts';
import { checkLabels, parseTags } from './tags.ts';

const DEDUPLICATION_WINDOW_MS = 300_000;

/**
 * SQS redelivers a message as soon as it is visible, and has no concept of a worker that could be isolated.
 */
const GROUP_DEFAULTS = { ...NO_REDRIVE, delayMs: 0, maxDelayMs: 0, isolation: false };

/** The last creation that each node has begun for a name, until that creation ends. */
const creations = new WeakMap<LogService, Map<string, Promise<unknown>>>();

interface Wanted extends QueueChanges {
  readonly name: string;
  readonly isFifo: boolean;
}

/**
 * If the queue exists, this needs only the permission to use it, because applications call CreateQueue at
 * every startup.
 */
export async function createQueue(call: Call, input: Input): Promise<object> {
  const name = input.text('QueueName') ?? '';
  const attributes = input.textMap('Attributes');
  const isFifo = attributes.get('FifoQueue')?.toLowerCase() === 'true';
  checkName(name, isFifo);
  const wanted = { name, isFifo, ...parseAttributes(attributes, isFifo) };
  const labels = { ...parseTags(input, 'tags'), ...wanted.labels };
  checkLabels(name, labels);
  const find = (): Promise<Queue | null> => findQueue(call, name).catch(nullWithoutLeader);
  const existing = await find();
  if (existing === null) {
    await serialize(call, name, async () => {
      if ((await find()) === null) await create(call, wanted, labels);
    });
  }
  // Another client may have created the queue concurrently, with different attributes.
  await checkSame(call, existing ?? (await getQueue(call, name)), wanted);
  return { QueueUrl: urlOf(call, name) };
}

/**
 * Treats NO_LEADER as a missing queue. It also occurs while another client is creating the log, which
 * `ensureLog` waits for.
 */
const nullWithoutLeader = nullIf(ErrorCode.NO_LEADER);

/**
 * Runs this node's creations of one queue in order. A creation alters the log before it knows whether it will create
 * the group, so a concurrent one would overwrite the retention of the winner.
 */
async function serialize({ ports }: Call, name: string, work: () => Promise<void>): Promise<void> {
  const byName = creations.get(ports.service) ?? new Map<string, Promise<unknown>>();
  creations.set(ports.service, byName);
  const creation = byName.get(name)?.then(work, work) ?? work();
  byName.set(name, creation);
  try {
    await creation;
  } finally {
    if (byName.get(name) === creation) byName.delete(name);
  }
}

function checkName(name: string, isFifo: boolean): void {
  if (isFifo && !name.endsWith(FIFO_SUFFIX)) {
    throw invalid(`The name of a FIFO queue must end with ${FIFO_SUFFIX}.`);
  }
  if (!isQueueName(name) || name.endsWith(FIFO_SUFFIX) !== isFifo) {
    throw invalid('Can only include alphanumeric characters, hyphens, or underscores. 1 to 80 in length');
  }
}

async function create(call: Call, wanted: Wanted, labels: Record<string, string>): Promise<void> {
  const { logs } = call;
  const { name: log, isFifo } = wanted;
  await checkRedrive(call, wanted, isFifo);
  const { logUid, found } = await ensureLog(
    logs,
    log,
    () => createOwnLog(logs, log),
    () => {},
  );
  if (found?.compact) throw invalid(`${log} is a compacted log, which cannot be a queue. Use another name.`);
  if (logs.topicRoleOf(log) !== null)
    throw invalid(`${log} is a partitioned topic, which cannot be a queue. Use another name.`);
  const ref = { log, logUid };
  const isOwn = found === null || hasOwnMark(logs, ref);
  try {
    if (found === null || (isOwn && (await isUnused(call, found, wanted))))
      await configureLog(call, ref, wanted);
    else await checkExistingLog(call, found, wanted);
    const joined: Record<string, string> = isOwn ? {} : { [JOINED_LABEL]: '' };
    const changes = { ...wanted.group, labels: { ...labels, ...wanted.markers, ...joined } };
    await createGroup(logs, ref, GROUP, { ...GROUP_DEFAULTS, ...changes, byKey: isFifo });
  } catch (error) {
    if (hasCode(error, ErrorCode.GROUP_EXISTS)) return;
    if (found === null && error instanceof ProtocolError && !error.retriable) await resetUnused(call, ref);
    throw error;
  }
}

/**
 * Restores the default retention of a refused queue's log, so that no later user inherits it. The log stays, because
 * another node may create the queue and accept a delayed message at any time.
 */
async function resetUnused({ logs }: Call, ref: LogRef): Promise<void> {
  try {
    const { groups } = await logs.invoke(INSPECT_GROUPS, { ...ref, group: '' });
    if (groups.length === 0) await logs.alter(ref, { dropRead: false, retainMs: DEFAULT_SETTINGS.retainMs });
  } catch (error) {
    if (!(error instanceof ProtocolError)) throw error;
  }
}

/** Whether a log that an earlier or concurrent CreateQueue made has no record, and no retention from somebody else. */
async function isUnused({ logs }: Call, log: LogState, wanted: Wanted): Promise<boolean> {
  if (log.nextOffset > 0) return false;
  if (log.rules.dropRead) return true;
  const { retainMs } = await logs.describe({ log: log.log, logUid: log.logUid });
  return retainMs === 0 || retainMs === wanted.retainMs;
}

function configureLog({ logs }: Call, ref: LogRef, { isFifo, retainMs }: Wanted): Promise<void> {
  const idempotencyWindowMs = isFifo ? DEDUPLICATION_WINDOW_MS : undefined;
  return logs.alter(ref, { dropRead: true, retainMs, idempotencyWindowMs });
}

/** The log keeps its settings, so they must suit the queue. */
async function checkExistingLog(call: Call, state: LogState, wanted: Wanted): Promise<void> {
  const { log, logUid, idempotencyWindowMs } = state;
  await checkRetention(call, { log, logUid }, wanted);
  // With a longer window, the queue would drop messages that SQS accepts. With a shorter one, it would repeat them.
  if (!wanted.isFifo || idempotencyWindowMs === DEDUPLICATION_WINDOW_MS) return;
  const problem = `The existing log ${log} must have an idempotency window of 5 minutes to be a FIFO queue`;
  throw invalid(`${problem}. Run "sidelog log alter ${log} --idempotency-window 5m", or use another name.`);
}

/** Rejects if the queue differs from the request. Only the attributes in the request are compared. */
async function checkSame(call: Call, queue: Queue, wanted: Wanted): Promise<void> {
  const { settings } = queue.config;
  const { leaseMs = settings.leaseMs, deadLog, maxAttempts } = wanted.group;
  if (queue.isFifo !== wanted.isFifo) throw differs('FifoQueue');
  if (leaseMs !== settings.leaseMs) throw differs('VisibilityTimeout');
  const isSameRedrive =
    deadLog === ''
      ? queue.deadLetterQueue === null
      : deadLog === settings.deadLog && maxAttempts === settings.maxAttempts;
  if (deadLog !== undefined && !isSameRedrive) throw differs('RedrivePolicy');
  const present = settingAttributes(call, queue);
  for (const [label, value] of Object.entries(wanted.labels)) {
    const attribute = label.slice(LABEL_PREFIX.length);
    if (String(present[attribute]) !== value) throw differs(attribute);
  }
  const fairness = await differingFairness(call, queue, wanted.group);
  if (fairness !== null) throw differs(fairness);
  await checkRetention(call, queue.ref, wanted);
}

async function checkRetention({ logs }: Call, ref: LogRef, { retainMs }: Wanted): Promise<void> {
  if (retainMs === undefined) return;
  const present = retentionSecondsOf((await logs.describe(ref)).retainMs);
  if (present * 1000 !== retainMs) throw differs('MessageRetentionPeriod');
}

function differs(attribute: string): SqsError {
  const problem = `A queue already exists with the same name and a different value for attribute ${attribute}`;
  return new SqsError('QueueNameExists', problem);
}

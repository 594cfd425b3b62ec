// The actions on an existing queue: get its URL, get and set its attributes, purge it and delete it.
import { ALTER_GROUP, DELETE_GROUP, PURGE_GROUP } from '../../wire/operations/groups.ts';
import { CANCEL_SCHEDULED, LIST_SCHEDULED, STATISTICS_ONLY } from '../../wire/operations/schedules.ts';
import { CANCEL_ALL } from '../../wire/schedules/schedules.ts';
import type { Call } from '../call.ts';
import { ProtocolError } from '../../wire/errors.ts';
import { defaultDeadLog } from '../../wire/groups/log-names.ts';
import { describeGroup } from '../groups/calls.ts';
import { missing, unsupported } from './errors.ts';
import { FAIR, fairnessAttributes, MAX_IN_FLIGHT_PER_GROUP } from './fairness.ts';
import { type Input, integerOf } from './input.ts';
import { GROUP, logOf, urlOf } from './names.ts';
import { hasOtherReaders, isSoleUser, ownsLog } from './ownership.ts';
import type { Queue } from './queue.ts';
import { getQueue, LABEL_PREFIX } from './queue.ts';
import {
  checkRedrive,
  OPTIONAL_ATTRIBUTES,
  parseAttributes,
  retentionSecondsOf,
  settingAttributes,
  unknownAttribute,
} from './queue-attributes.ts';

type Figures = Record<string, number | boolean>;

const MODIFIED = 'LastModifiedTimestamp';
const RETENTION = 'MessageRetentionPeriod';

/** The attributes that need an extra request, which is made only if the client asks for one of them. */
const LOOKUPS: readonly { names: string[]; ask: (call: Call, queue: Queue) => Promise<Figures> }[] = [
  { names: ['ApproximateNumberOfMessages', 'ApproximateNumberOfMessagesNotVisible'], ask: askGroup },
  { names: ['ApproximateNumberOfMessagesDelayed'], ask: askSchedules },
  { names: ['CreatedTimestamp', MODIFIED, RETENTION], ask: askLog },
];

async function askGroup({ logs }: Call, { ref }: Queue): Promise<Figures> {
  const { backlog, held, delayed, dying } = await describeGroup(logs, ref, GROUP);
  return {
    ApproximateNumberOfMessages: backlog - held - delayed - dying,
    ApproximateNumberOfMessagesNotVisible: held + delayed,
  };
}

async function askSchedules({ logs }: Call, { ref }: Queue): Promise<Figures> {
  const { pending } = await logs.invoke(LIST_SCHEDULED, { ...ref, ...STATISTICS_ONLY });
  return { ApproximateNumberOfMessagesDelayed: pending };
}

async function askLog({ logs }: Call, queue: Queue): Promise<Figures> {
  const { created, retainMs } = await logs.describe(queue.ref);
  const createdSeconds = Math.floor(created / 1000);
  return {
    CreatedTimestamp: createdSeconds,
    [MODIFIED]: integerOf(queue.label(MODIFIED)) || createdSeconds,
    [RETENTION]: retentionSecondsOf(retainMs),
  };
}

export async function getQueueUrl(call: Call, input: Input): Promise<object> {
  const { name } = await getQueue(call, logOf(input, 'QueueName'));
  return { QueueUrl: urlOf(call, name) };
}

export async function getQueueAttributes(call: Call, input: Input): Promise<object> {
  const asked = new Set(input.texts('AttributeNames'));
  const queue = await getQueue(call, logOf(input));
  const isAsked = (name: string): boolean => asked.has('All') || asked.has(name);
  const lookups = LOOKUPS.filter(({ names }) => names.some(isAsked));
  const figures = await Promise.all(lookups.map(({ ask }) => ask(call, queue)));
  if (asked.has(FAIR) || asked.has(MAX_IN_FLIGHT_PER_GROUP))
    figures.push(await fairnessAttributes(call, queue));
  const known = new Map<string, unknown>(
    [settingAttributes(call, queue), ...figures].flatMap((part) => Object.entries(part)),
  );
  for (const name of asked) {
    if (name !== 'All' && !known.has(name) && !OPTIONAL_ATTRIBUTES.has(name)) throw unknownAttribute(name);
  }
  const shown = [...known].filter(([name]) => isAsked(name)).map(([name, value]) => [name, String(value)]);
  return shown.length === 0 ? {} : { Attributes: Object.fromEntries(shown) };
}

export async function setQueueAttributes(call: Call, input: Input): Promise<object> {
  const attributes = input.textMap('Attributes');
  const queue = await getQueue(call, logOf(input));
  const { ref, isFifo } = queue;
  if (attributes.size === 0) throw missing('Attributes');
  const changes = parseAttributes(await withoutSameRetention(call, queue, attributes), isFifo);
  await checkRedrive(call, changes, isFifo);
  const { group, retainMs } = changes;
  if (retainMs !== undefined) await checkRetentionChange(call, queue, retainMs);
  const labels = { ...changes.labels, ...changes.markers };
  labels[LABEL_PREFIX + MODIFIED] = String(Math.floor(call.ports.nowMs() / 1000));
  await call.logs.invoke(ALTER_GROUP, { ...ref, group: GROUP, changes: { ...group, labels } });
  if (retainMs !== undefined) await call.logs.alter(ref, { retainMs });
  return {};
}

/**
 * Removes a retention period that equals the reported one. Clients write back what they have read, and the reported
 * period of a log that keeps its records forever is four days.
 */
async function withoutSameRetention(
  { logs }: Call,
  { ref }: Queue,
  attributes: ReadonlyMap<string, string>,
): Promise<ReadonlyMap<string, string>> {
  if (![...attributes.keys()].some((name) => name.trim() === RETENTION)) return attributes;
  const reported = retentionSecondsOf((await logs.describe(ref)).retainMs);
  return new Map(
    [...attributes].filter(([name, value]) => name.trim() !== RETENTION || integerOf(value) !== reported),
  );
}

/** Rejects if the new retention could delete records that do not belong to the queue alone. */
async function checkRetentionChange({ logs }: Call, queue: Queue, retainMs: number): Promise<void> {
  const refusal = (reason: string): Error =>
    unsupported(
      `${RETENTION} cannot be changed, because ${reason}. Use "sidelog log alter ${queue.name} --retain-time TIME".`,
    );
  if (!(await ownsLog(logs, queue))) throw refusal(`CreateQueue did not create the log ${queue.name}`);
  const isShorter = retainMs < ((await logs.describe(queue.ref)).retainMs || Infinity);
  if (isShorter && (await hasOtherReaders(logs, queue)))
    throw refusal(`the log ${queue.name} has other readers`);
}

export async function purgeQueue(call: Call, input: Input): Promise<object> {
  const { logs } = call;
  const queue = await getQueue(call, logOf(input));
  const { ref } = queue;
  // Cancel before purging, so that the purge catches a message that becomes due in the meantime. In a shared log, a
  // scheduled record is also a job of the other readers.
  if (await isSoleUser(logs, queue))
    await logs.invoke(CANCEL_SCHEDULED, { ...ref, flags: CANCEL_ALL, ids: [] });
  await logs.invoke(PURGE_GROUP, { ...ref, group: GROUP });
  return {};
}

export async function deleteQueue(call: Call, input: Input): Promise<object> {
  const { logs } = call;
  const queue = await getQueue(call, logOf(input));
  const { ref, config, deadLetterQueue } = queue;
  if (await isSoleUser(logs, queue)) await logs.delete(ref);
  else await logs.invoke(DELETE_GROUP, { ...ref, group: GROUP, discardsBacklog: true });
  await deleteIfUnused(
    call,
    deadLetterQueue === null ? config.settings.deadLog : defaultDeadLog(ref.log, GROUP),
  );
  return {};
}

/**
 * Deletes the group's default dead-letter log if it was never written to. The log remains if the client lacks
 * permission.
 */
async function deleteIfUnused({ logs }: Call, log: string): Promise<void> {
  // Check with `list` first: unlike a request for the log itself, it writes no denial to the audit log.
  if (logs.list(log, '', 1)[0]?.log !== log) return;
  try {
    const { logUid, nextOffset } = await logs.confirmedState({ log });
    if (nextOffset === 0) await logs.delete({ log, logUid });
  } catch (error) {
    if (!(error instanceof ProtocolError)) throw error;
  }
}

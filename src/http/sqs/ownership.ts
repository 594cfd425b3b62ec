// Decides whether an SQS action may change a queue's log, or only its group (docs/internals/sqs.md).
//
// Invariant: the mark of a log that SQS has created is stored by the request that creates the log.
import { GET_GROUP_CONFIG, INSPECT_GROUPS } from '../../wire/operations/groups.ts';
import { CREATE_TOPIC, CREATOR_CONFIG } from '../../wire/operations/topics.ts';
import { DEFAULT_SETTINGS, type LogRef, type Logs } from '../../wire/session/logs.ts';
import { GROUP } from './names.ts';
import { LABEL_PREFIX, type Queue } from './queue.ts';

const CREATOR = 'sqs';

/** Marks the group of a queue that joined an existing log. The name fits the space that tags leave free. */
export const JOINED_LABEL = `${LABEL_PREFIX}Join`;

/** Resolves with the log_uid. */
export async function createOwnLog(logs: Logs, log: string): Promise<Buffer> {
  const declared = { replicas: 1, configs: [{ name: CREATOR_CONFIG, value: CREATOR }] };
  return (await logs.invoke(CREATE_TOPIC, { ...DEFAULT_SETTINGS, log, partitions: 1, declared })).logUid;
}

export function hasOwnMark(logs: Logs, ref: LogRef): boolean {
  return logs.creatorOf(ref) === CREATOR;
}

/**
 * Releases up to 0.10 stored no mark. Their log belongs to the queue if CreateQueue made the group and the log has
 * drop-read, because such a log keeps nothing but the queue's unfinished messages.
 */
export async function ownsLog(logs: Logs, { ref, config }: Queue): Promise<boolean> {
  if (hasOwnMark(logs, ref)) return true;
  const isFromCreateQueue = !config.controls.isolation && config.settings.maxDelayMs === 0;
  if (JOINED_LABEL in config.labels || !isFromCreateQueue) return false;
  return (await logs.confirmedState(ref)).rules.dropRead;
}

/** Whether the log has another group, a position or a forward. A leader of release 0.10 reveals only its groups. */
export async function hasOtherReaders(logs: Logs, { ref }: Queue): Promise<boolean> {
  const config = await logs.invoke(GET_GROUP_CONFIG, { ...ref, group: GROUP, wantsReaders: true });
  return (
    config.hasOtherReaders ?? (await logs.invoke(INSPECT_GROUPS, { ...ref, group: '' })).groups.length > 1
  );
}

/** Whether the queue owns its log and is its only reader. */
export async function isSoleUser(logs: Logs, queue: Queue): Promise<boolean> {
  return (await ownsLog(logs, queue)) && !(await hasOtherReaders(logs, queue));
}

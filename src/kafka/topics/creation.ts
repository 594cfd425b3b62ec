// Creates a topic as one plain log or with partitions, and adds partitions.
import { ErrorCode, hasCode } from '../../wire/errors.ts';
import { UNCOMPRESSED_ONLY } from '../../wire/keys.ts';
import {
  ADD_PARTITIONS,
  CREATE_TOPIC,
  NEEDS_PARTITIONS,
  PartitionAction,
} from '../../wire/operations/topics.ts';
import { Op } from '../../wire/ops.ts';
import { describePlainLog, faultOfTopic } from '../../wire/partitions.ts';
import { DEFAULT_SETTINGS, type NewSettings } from '../../wire/session/logs.ts';
import type { KafkaCaller } from '../connection/caller.ts';
import { KafkaCode, KafkaError, KafkaRefusal } from '../protocol/errors.ts';
import { requireAdmin } from '../requests/api.ts';
import { compactTopic } from './compacted.ts';
import type { TopicSettings } from './configs.ts';
import { requireTopic } from './partitions.ts';

/** Asks for the broker's default number of partitions or replicas. */
export const BY_DEFAULT = -1;

export interface NewTopic {
  readonly name: string;
  readonly partitions: number;
  readonly replication: NewSettings['replication'];
  readonly settings: TopicSettings;
}

const invalidCount = (message: string): KafkaError => new KafkaRefusal(KafkaCode.INVALID_PARTITIONS, message);

/** Returns the number of partitions that a new topic gets. Rejects with KafkaError or ProtocolError. */
export async function partitionsFor({ front }: KafkaCaller, topic: string, asked: number): Promise<number> {
  if (asked === 1 || asked === BY_DEFAULT || (asked > 1 && front.options.ignoresPartitions)) return 1;
  if (asked < 1) throw invalidCount(`a topic must have at least 1 partition, not ${asked}`);
  const fault = faultOfTopic(topic, asked);
  if (fault !== null) throw invalidCount(fault);
  try {
    await front.service.parts.directory.activeVersion.require(NEEDS_PARTITIONS);
  } catch (error) {
    if (!hasCode(error, ErrorCode.UNSUPPORTED_FEATURE)) throw error;
    throw invalidCount(
      `${error.message}; until then, ask for 1, or start sidelog with --kafka-ignore-partitions`,
    );
  }
  return asked;
}

/** Also finishes a partitioned topic whose creation was interrupted. */
export async function createLogs({ logs }: KafkaCaller, topic: NewTopic): Promise<void> {
  const { name: log, partitions, replication } = topic;
  const { isCompacted, retainMs, retainBytes, segmentBytes } = topic.settings;
  // The retention would delete current values if it took effect before compaction.
  const limits = isCompacted ? { compressions: UNCOMPRESSED_ONLY } : { retainMs, retainBytes };
  const settings = { ...DEFAULT_SETTINGS, ...limits, segmentBytes, replication };
  const logUid =
    partitions === 1
      ? await logs.create(log, settings)
      : (await logs.invoke(CREATE_TOPIC, { ...settings, log, partitions })).logUid;
  if (isCompacted) await compactTopic(logs, { log, logUid }, retainMs);
  if (partitions > 1)
    await logs.invoke(ADD_PARTITIONS, { log, logUid, action: PartitionAction.FINISH, value: partitions });
}

/** Frameworks send this at startup if a topic has fewer partitions than they declare. It never changes a plain log. */
export async function growTopic(
  caller: KafkaCaller,
  log: string,
  count: number,
  isTrial: boolean,
): Promise<void> {
  const { logs, front } = caller;
  requireTopic(caller, log);
  const { logUid } = await logs.state({ log });
  const current = front.service.find(log, null)?.log.settings.partitionCount;
  if (current === undefined) {
    if (count === 1 || count === BY_DEFAULT || (count > 1 && front.options.ignoresPartitions)) return;
    throw invalidCount(`${describePlainLog(log)}; or start sidelog with --kafka-ignore-partitions`);
  }
  requireAdmin(caller, Op.ADD_PARTITIONS, log);
  if (count <= current)
    throw new KafkaError(KafkaCode.INVALID_PARTITIONS, `the topic ${log} already has ${current} partitions`);
  const fault = faultOfTopic(log, count);
  if (fault !== null) throw invalidCount(fault);
  if (!isTrial)
    await logs.invoke(ADD_PARTITIONS, { log, logUid, action: PartitionAction.GROW, value: count });
}

// Creates a topic as one plain log or with partitions, and adds partitions.
import { ErrorCode, hasCode } from '../../wire/errors.ts';
import { UNCOMPRESSED_ONLY } from '../../wire/keys.ts';
import type { LagLimits } from '../../wire/operations/compaction.ts';
import {
  ADD_PARTITIONS,
  CHECK_GROWTH,
  CREATE_TOPIC,
  CREATOR_CONFIG,
  GrowthStep,
  type NewDeclaration,
  PartitionAction,
} from '../../wire/operations/topics.ts';
import { Op } from '../../wire/ops.ts';
import { faultOfTopic } from '../../wire/partitions.ts';
import { DEFAULT_SETTINGS, type NewSettings } from '../../wire/session/logs.ts';
import type { KafkaCaller } from '../connection/caller.ts';
import { KafkaCode, KafkaError, KafkaRefusal } from '../../kafka-wire/errors.ts';
import { requireAdmin } from '../requests/api.ts';
import { compactTopic } from './compacted.ts';
import type { TopicSettings } from './configs.ts';
import { requireTopic } from './partitions.ts';
import { type DeclaredTopic, UNDECLARED } from '../../replica/declared-topic.ts';

/** Asks for the broker's default number of partitions or replicas. */
export const BY_DEFAULT = -1;
/** The numbers of replicas that a replicated log can have. */
export const REPLICATIONS = [3, 5] as const;
/** A topic that has no partitions after this time is reported as unknown, so that its clients create it again. */
const ABANDONED_AFTER_MS = 10_000;
const CREATOR = 'kafka';

export interface NewTopic {
  readonly name: string;
  readonly partitions: number;
  readonly replication: NewSettings['replication'];
  readonly settings: TopicSettings;
  readonly declared: NewDeclaration | null;
  readonly lags?: LagLimits | undefined;
}

const invalidCount = (message: string): KafkaError => new KafkaRefusal(KafkaCode.INVALID_PARTITIONS, message);

export function isAbandoned({ front }: KafkaCaller, topic: string): boolean {
  const { directory, context } = front.service.parts;
  const log = directory.find(topic)?.log;
  return (
    log?.settings.partitionCount === 0 && Math.abs(context.clock.nowMs() - log.createdMs) > ABANDONED_AFTER_MS
  );
}

export function askedPartitions({ front }: KafkaCaller, count: number): number {
  const asked = count === BY_DEFAULT ? (front.options.defaultPartitions ?? 1) : count;
  return asked > 1 && front.options.ignoresPartitions ? 1 : asked;
}

/** Returns the number of partitions that a new topic gets. @throws KafkaError */
export function partitionsFor(caller: KafkaCaller, topic: string, count: number): number {
  const asked = askedPartitions(caller, count);
  if (asked === 1) return 1;
  if (asked < 1) throw invalidCount(`a topic must have at least 1 partition, not ${asked}`);
  const fault = faultOfTopic(topic, asked);
  if (fault !== null) throw invalidCount(fault);
  return asked;
}

/**
 * Treats the factor as a minimum. Clients see one broker, so many of them ask for one replica, and the log would
 * then not survive the loss of a node.
 */
export function replicationOf({ front }: KafkaCaller, factor: number): NewSettings['replication'] {
  if (factor === BY_DEFAULT || factor === 1) return 0;
  const nodeCount = front.service.parts.directory.cluster?.describe().nodes.length ?? 1;
  const replication = REPLICATIONS.find((count) => count >= factor && count <= nodeCount);
  if (factor > 1 && replication !== undefined) return replication;
  const problem = `the replication factor ${factor} is impossible on ${nodeCount} node(s)`;
  const message = `${problem}: ask for 1, which means the default`;
  throw new KafkaRefusal(KafkaCode.INVALID_REPLICATION_FACTOR, message);
}

/** Also finishes a partitioned topic whose creation was interrupted. */
export async function createLogs(caller: KafkaCaller, topic: NewTopic): Promise<void> {
  const { logs } = caller;
  const { name: log, partitions, replication } = topic;
  const declared = partitions === 1 ? withCreator(topic.declared ?? UNDECLARED) : topic.declared;
  const { isCompacted, retainMs, retainBytes, segmentBytes } = topic.settings;
  // The retention would delete current values if it took effect before compaction.
  const limits = isCompacted ? { compressions: UNCOMPRESSED_ONLY } : { retainMs, retainBytes };
  const settings = { ...DEFAULT_SETTINGS, ...limits, segmentBytes, replication };
  const { logUid } = await logs.invoke(CREATE_TOPIC, { ...settings, log, partitions, declared });
  if (isCompacted) await compactTopic(logs, { log, logUid }, retainMs, topic.lags);
  if (partitions > 1)
    await logs.invoke(ADD_PARTITIONS, { log, logUid, action: PartitionAction.FINISH, value: partitions });
  // An app that produces to a sidecar for Kafka sends all of its topics there.
  const { context } = caller.front.service.parts;
  if (context.forwardsToKafka && !context.isUsedByForward?.(topic.name))
    context.logEvent('warn', 'kafka topic is not forwarded', { log: topic.name });
}

function withCreator({ replicas, configs }: Pick<DeclaredTopic, 'replicas' | 'configs'>): NewDeclaration {
  return { replicas, configs: [...configs, { name: CREATOR_CONFIG, value: CREATOR }] };
}

/** Growth makes a plain log refuse the appends of other interfaces, so by default it is limited to Kafka's own logs. */
export function mayGrowPlainLog({ front, logs }: KafkaCaller, log: string): boolean {
  return front.options.growsTopics ?? logs.creatorOf({ log }) === CREATOR;
}

/** Frameworks send this at startup if a topic has fewer partitions than they declare. */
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
  if (current === undefined && count > 1) {
    if (front.options.ignoresPartitions) return;
    if (!mayGrowPlainLog(caller, log)) {
      const problem = `${log} is a plain log with 1 partition, and other clients may append to it`;
      const growth = `if none does, run "sidelog log alter ${log} --partitions ${count}"`;
      throw invalidCount(`${problem}: ${growth}; or start sidelog with --kafka-ignore-partitions`);
    }
  }
  requireAdmin(caller, Op.ADD_PARTITIONS, log);
  if (count <= (current ?? 1))
    throw new KafkaError(
      KafkaCode.INVALID_PARTITIONS,
      `the topic ${log} already has ${current ?? 1} partitions`,
    );
  const fault = faultOfTopic(log, count);
  if (fault !== null) throw invalidCount(fault);
  if ((current ?? 1) === 1) {
    await logs.invoke(CHECK_GROWTH, { log, logUid, step: GrowthStep.VALIDATE }).catch((error: unknown) => {
      throw hasCode(error, ErrorCode.INVALID_ARGUMENT) ? invalidCount(error.message) : error;
    });
  }
  if (!isTrial)
    await logs.invoke(ADD_PARTITIONS, { log, logUid, action: PartitionAction.GROW, value: count });
}

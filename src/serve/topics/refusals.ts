// What the head and the partitions of a topic refuse.
//
// Invariant: a head's name serves no records, positions, groups or forwards, so no client takes it for the whole topic.
import type { LogFacts } from '../../node/directory.ts';
import { countingHeadOf, type LogFinder } from '../../node/topics.ts';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import { Op, traitsOf } from '../../wire/ops.ts';
import { headError, FORMER_PARTITIONS_MAX, parsePartitionName } from '../../wire/partitions.ts';
import type { Action } from '../permissions/policy.ts';

/** The ops that change a setting. On a head, they change all logs of the topic. */
export const SETTING_OPS = [
  Op.ALTER_LOG,
  Op.ALTER_BUFFER,
  Op.SET_BUDGET,
  Op.SET_KEY_WINDOW,
  Op.SET_KEY_INDEX,
  Op.ENABLE_COMPACTION,
] as const;
export type SettingOp = (typeof SETTING_OPS)[number];

const HEAD_OPS: ReadonlySet<Op> = new Set([
  ...SETTING_OPS,
  Op.ADD_PARTITIONS,
  Op.CHECK_GROWTH,
  Op.DECLARE_CONFIGS,
  Op.DELETE_LOG,
  Op.ABANDON_LOG,
  Op.TRANSFER_LEADER,
  Op.KAFKA_TOPIC,
  Op.MIRROR_ROLE,
]);

/** A node sends these under a grown log's stored name: from an older catalog, or for the log's scheduled records. */
const FIRST_PARTITION_OPS: ReadonlySet<Op> = new Set([
  Op.KAFKA_APPEND,
  Op.KAFKA_LEASE,
  Op.KAFKA_COMMIT,
  Op.KAFKA_GROUPS,
  Op.ENTER_SCHEDULED,
  Op.ENTER_SCHEDULED_IDS,
]);

/** Whether a request that names a grown log is served as one for partition 0. A refusal would stop Kafka's clients. */
export function meansFirstPartition({ settings }: LogFacts, op: Op, isForwarded: boolean): boolean {
  if (!settings.isGrown) return false;
  return FIRST_PARTITION_OPS.has(op) || (isForwarded && traitsOf(op).effect === 'none');
}

export function invalidTopic(message: string): ProtocolError {
  return new ProtocolError(ErrorCode.INVALID_ARGUMENT, { field: 'log', message });
}

/** Returns null unless the log is a head that does not accept the op. */
export function refusalOfHead({ name, settings }: LogFacts, op: Op, action: Action): ProtocolError | null {
  const count = settings.partitionCount;
  if (count === undefined || HEAD_OPS.has(op)) return null;
  if (action === 'describe' && traitsOf(op).effect === 'none') return null;
  return headError(name, count);
}

/** Returns null unless the log is a partition of an existing topic. `change` continues "it cannot". */
export function refusalOfPartition(
  directory: LogFinder,
  log: LogFacts,
  change: string,
): ProtocolError | null {
  const head = countingHeadOf(directory, log);
  if (head === null) return null;
  return invalidTopic(`${log.name} is a partition of the topic ${head.name}, so it cannot ${change}`);
}

/** @throws ProtocolError if a new log would take a name that a topic reserves for its partitions */
export function requireUnreservedName(directory: LogFinder, name: string): void {
  const { topic, index = 0 } = parsePartitionName(name) ?? {};
  if (topic === undefined || directory.find(name) !== null) return;
  const count = directory.find(topic)?.log.settings.partitionCount;
  if (count === undefined || index >= Math.max(count, FORMER_PARTITIONS_MAX)) return;
  throw invalidTopic(`the name ${name} is reserved for a partition of the topic ${topic}: use another name`);
}

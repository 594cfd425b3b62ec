// Compacted topics. A compacted log trims its start, where Kafka leaves gaps in the offsets. Kafka's clients expect
// every old offset of such a topic to stay valid, and after OFFSET_OUT_OF_RANGE most of them skip to the end. A log
// that was compacted through Kafka's protocol therefore has a mark. Its passes keep the order and the offsets of
// its records. If passes without that order have trimmed it, as at active version 7, consumers continue at its start.
import { indexesBelow, runAll } from '../../serve/topics/logs.ts';
import { UNCOMPRESSED_ONLY } from '../../wire/keys.ts';
import { KAFKA_TOPIC, type LagLimits } from '../../wire/operations/compaction.ts';
import { partitionName } from '../../wire/partitions.ts';
import type { LogRef, Logs } from '../../wire/session/logs.ts';
import type { KafkaCaller } from '../connection/caller.ts';
import { type ConfigChanges, lagLimitsOf } from './configs.ts';

/** Can be repeated. The mark comes first, because it has no effect on a plain log. */
export async function compactTopic(
  logs: Logs,
  ref: LogRef,
  retainMs: number,
  lags?: LagLimits,
): Promise<void> {
  await markTopic(logs, ref, lags);
  await logs.alter(ref, { compact: true, retainMs, retainBytes: 0, compressions: UNCOMPRESSED_ONLY });
}

/**
 * A minimum lag lengthens the deadline of erasures. A topic that got its config below active version 9 therefore
 * gets the lag only with `optsIn`.
 */
export async function alterLags(
  caller: KafkaCaller,
  ref: LogRef,
  values: ConfigChanges,
  optsIn: boolean,
): Promise<void> {
  const lags = lagLimitsOf(values);
  const head = await caller.logs.invoke(KAFKA_TOPIC, { ...ref, setsMark: 0 });
  if (head.isMarked === 1 && (optsIn || head.lags !== undefined)) await markTopic(caller.logs, ref, lags);
}

/** The head comes first, because a new partition copies it. */
async function markTopic(logs: Logs, ref: LogRef, lags: LagLimits | undefined): Promise<void> {
  await logs.invoke(KAFKA_TOPIC, { ...ref, setsMark: 1, lags });
  const role = logs.topicRoleOf(ref.log);
  if (role !== null && 'partitions' in role) {
    const online = indexesBelow(role.partitions).filter((index) => !role.offlinePartitions.includes(index));
    await runAll(online, (index) =>
      logs.invoke(KAFKA_TOPIC, { log: partitionName(ref.log, index), setsMark: 1, lags }),
    );
  }
}

/** A partition of release 0.8 may not have inherited the mark yet, so its head decides. */
export async function isCompactedTopic(logs: Logs, ref: LogRef): Promise<boolean> {
  if (!(await logs.state(ref)).compact) return false;
  const role = logs.topicRoleOf(ref.log);
  const marked = role !== null && 'topic' in role ? { log: role.topic } : ref;
  return (await logs.invoke(KAFKA_TOPIC, { ...marked, setsMark: 0 })).isMarked === 1;
}

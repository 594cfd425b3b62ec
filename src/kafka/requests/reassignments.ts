// AlterPartitionReassignments. The cluster places replicas itself, so a reassignment can only change a topic's
// replication factor. Terraform needs that, because it otherwise deletes the topic and creates it again.
//
// Invariant: as at creation, the factor is a minimum. A log gets more replicas if it needs them, and never loses one.
import { UNDECLARED } from '../../replica/declared-topic.ts';
import { DECLARE_CONFIGS } from '../../wire/operations/topics.ts';
import { Op } from '../../wire/ops.ts';
import type { KafkaCaller } from '../connection/caller.ts';
import { KafkaCode, KafkaError, KafkaRefusal } from '../../kafka-wire/errors.ts';
import {
  int16,
  int32,
  nullableArray,
  nullableString,
  struct,
  throttleTime,
  topicsOf,
  type ValueOf,
} from '../../kafka-wire/schema.ts';
import { BrokerView } from '../topics/brokers.ts';
import { replicationOf } from '../topics/creation.ts';
import { logsOfTopic, requireTopic } from '../topics/partitions.ts';
import { kafkaApi, mapLimited, requireAdmin } from './api.ts';

/** Null replicas cancel a reassignment. */
const reassignment = struct({ index: int32, replicas: nullableArray(int32) });
type Reassignment = ValueOf<typeof reassignment>;

const resultFields = { error: int16, message: nullableString };

export const ALTER_PARTITION_REASSIGNMENTS = kafkaApi({
  key: 45,
  name: 'AlterPartitionReassignments',
  versions: [0, 0],
  flexibleSince: 0,
  request: struct({ timeoutMs: int32, topics: topicsOf(reassignment) }),
  response: struct({
    throttleTime,
    ...resultFields,
    topics: topicsOf(struct({ index: int32, ...resultFields })),
  }),
  async serve({ caller }, request) {
    const topics = await mapLimited(caller, request.topics, async ({ name, partitions }) => {
      const result = await reassign(caller, name, partitions).then(
        () => ({ error: KafkaCode.NONE, message: null }),
        (error: unknown) => {
          const { code, message } = caller.report(error, KafkaCode.REQUEST_TIMED_OUT, name);
          return { error: code, message };
        },
      );
      return { name, partitions: partitions.map(({ index }) => ({ index, ...result })) };
    });
    return { error: KafkaCode.NONE, message: null, topics };
  },
});

const invalidAssignment = (message: string): KafkaError =>
  new KafkaRefusal(KafkaCode.INVALID_REPLICA_ASSIGNMENT, message);

/** All partitions of a topic succeed or fail together, because they share one factor. */
async function reassign(caller: KafkaCaller, log: string, asked: readonly Reassignment[]): Promise<void> {
  const { logs, front } = caller;
  const { directory } = front.service.parts;
  requireTopic(caller, log);
  requireAdmin(caller, Op.ALTER_LOG, log);
  await directory.refresh();
  const { logUid, replication } = await logs.describe({ log });
  const declared = directory.find(log)?.log.settings.declared ?? UNDECLARED;
  const factor = newFactorOf(new BrokerView(caller), logsOfTopic(directory, log), declared.replicas, asked);
  if (factor === declared.replicas) return;
  const needed = replicationOf(caller, factor);
  // The replicas come first, so that a failure cannot leave a topic that reports more of them than it will get.
  if (needed > replication) await logs.alter({ log, logUid }, { replication: needed });
  await logs.invoke(DECLARE_CONFIGS, { log, logUid, replicas: factor, configs: [], removed: [] });
}

/**
 * An id may repeat, because Metadata repeats one if the client sees too few brokers.
 * @throws KafkaError unless the request changes the factor of the whole topic, or nothing
 */
function newFactorOf(
  view: BrokerView,
  partitions: readonly (string | null)[],
  current: number,
  asked: readonly Reassignment[],
): number {
  const factor = asked[0]?.replicas?.length ?? current;
  for (const { index, replicas } of asked) {
    const log = partitions[index];
    if (log === undefined) throw new KafkaError(KafkaCode.UNKNOWN_TOPIC_OR_PARTITION);
    if (replicas === null) throw new KafkaError(KafkaCode.NO_REASSIGNMENT_IN_PROGRESS);
    const unknown = replicas.find((id) => !view.listed.some((broker) => broker.id === id));
    if (unknown !== undefined)
      throw invalidAssignment(`a replica must be on a listed broker, not on ${unknown}`);
    if (replicas.length === 0 || replicas.length !== factor)
      throw invalidAssignment(
        'all partitions of a topic must have the same number of replicas, and at least 1',
      );
    if (factor === current && log !== null && !haveSameIds(replicas, view.replicasOf(log, current)))
      throw invalidAssignment(
        'a reassignment must change the number of replicas: sidelog places them itself',
      );
  }
  if (factor !== current && new Set(asked.map(({ index }) => index)).size < partitions.length)
    throw invalidAssignment(`a new replication factor must be given for all ${partitions.length} partitions`);
  return factor;
}

function haveSameIds(some: readonly number[], others: readonly number[]): boolean {
  return some.every((id) => others.includes(id)) && others.every((id) => some.includes(id));
}

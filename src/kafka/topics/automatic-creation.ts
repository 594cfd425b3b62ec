// Creates the missing topics that a Metadata request names.
import { findPartition } from '../../node/topics.ts';
import { predecessorOf } from '../../serve/topics/declaration.ts';
import { ErrorCode, hasCode } from '../../wire/errors.ts';
import { describeHead } from '../../wire/partitions.ts';
import type { KafkaCaller } from '../connection/caller.ts';
import { KafkaCode, type KafkaError, KafkaRefusal } from '../../kafka-wire/errors.ts';
import { BY_DEFAULT, createLogs, partitionsFor } from './creation.ts';

/** A tool that found an empty topic of such a name would report that no group has committed anything. */
const INTERNAL_TOPICS = ['__consumer_offsets', '__transaction_state', '__share_group_state'];
const NO_LIMITS = { isCompacted: false, retainMs: 0, retainBytes: 0, segmentBytes: 0 };

const unknownTopic = (message: string): KafkaError =>
  new KafkaRefusal(KafkaCode.UNKNOWN_TOPIC_OR_PARTITION, message);

/** Also finishes an abandoned creation that may have been automatic. Rejects with KafkaError or ProtocolError. */
export async function createAutomatically(caller: KafkaCaller, name: string): Promise<void> {
  const { directory } = caller.front.service.parts;
  if (INTERNAL_TOPICS.includes(name))
    throw unknownTopic(`sidelog does not have Kafka's internal topic ${name}: use the admin API instead`);
  if (!caller.may('manage', name))
    throw unknownTopic(
      `the topic ${name} does not exist, and "${caller.identity.name}" needs admin to create it`,
    );
  const partitions = partitionsFor(caller, name, BY_DEFAULT);
  // The clients of a deleted topic keep asking for it, and would take its name before its owner can recreate it.
  if (partitions < (predecessorOf(directory, name)?.settings.partitionCount ?? 1))
    throw unknownTopic(`the partitioned topic ${name} is in the trash: undelete it, or create it explicitly`);
  const head = directory.find(name)?.log;
  const isUnfinished = head?.settings.partitionCount === 0;
  if (isUnfinished && (partitions === 1 || findPartition(directory, head, partitions) !== null))
    throw unknownTopic(describeHead(name, 0));
  try {
    await createLogs(caller, { name, partitions, replication: 0, settings: NO_LIMITS, declared: null });
  } catch (error) {
    const hasHead = directory.find(name) !== null;
    if (hasHead && hasCode(error, ErrorCode.INVALID_ARGUMENT)) throw unknownTopic(error.message);
    if (!hasCode(error, ErrorCode.LOG_EXISTS)) throw error;
  }
}

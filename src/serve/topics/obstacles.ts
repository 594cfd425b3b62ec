// CHECK_GROWTH on a log's leader. A client gets an error when it names a grown log, but the server's own readers and
// writers would silently continue with partition 0. They are therefore obstacles to growth.
//
// Invariant: the turn that finds no obstacle also stages the lock that refuses new ones.
import { clientRows } from '../../node/sender-watch.ts';
import { requireWritable, writeError } from '../../replica/admission.ts';
import { RoomFor } from '../../replica/context.ts';
import { isCompacted } from '../../replica/modules/compaction/compaction.ts';
import { ORIGINS } from '../../replica/modules/forwards/origins.ts';
import { SENDERS } from '../../replica/modules/forwards/senders.ts';
import { GROWTH_LOCK, lockedUntilMs } from '../../replica/modules/kafka/growth.ts';
import { KAFKA_TOPIC_MARK } from '../../replica/modules/kafka/kafka-topic.ts';
import { hasKeyIndex } from '../../replica/modules/key-index.ts';
import { moduleReaders } from '../../replica/modules/readers.ts';
import { CRONS } from '../../replica/modules/schedules/crons.ts';
import { SCHEDULE } from '../../replica/modules/schedules/schedule.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { assert } from '../../wire/assert.ts';
import { ErrorCode, type ProtocolError } from '../../wire/errors.ts';
import { LIST_SCHEDULED } from '../../wire/operations/schedules.ts';
import { type CHECK_GROWTH, GrowthStep } from '../../wire/operations/topics.ts';
import type { RequestFor } from '../request.ts';
import { invalidTopic } from './refusals.ts';
import { refOf } from './settings.ts';

/** The first lock expires, because the log stays plain if the growth fails before its settings change. */
const FIRST_LOCK_MS = 10_000;
const LOCK_SIZE = 1024;

/** Rejects with ProtocolError. */
export async function checkGrowth(
  { service, fields: { step } }: RequestFor<typeof CHECK_GROWTH>,
  replica: LogReplica,
  deadlineMs: number,
): Promise<object> {
  const { modules, descriptor, context } = replica;
  const refusal = (obstacle: string): ProtocolError =>
    invalidTopic(`${descriptor.name} cannot get more partitions, because it ${obstacle}`);
  const requireNothingPending = async (): Promise<void> => {
    if (!replica.state.modules.has(SCHEDULE)) return;
    const request = { ...refOf(descriptor), afterDue: 0, afterId: 0, maxRecords: 0 };
    const { pending } = await service.asServer((logs) => logs.invoke(LIST_SCHEDULED, request));
    if (pending > 0) throw refusal('has pending scheduled records: wait for them, or cancel them');
  };
  await requireNothingPending();
  requireWritable(replica);
  const obstacle = obstacleOf(replica);
  if (obstacle === null && step !== GrowthStep.VALIDATE) {
    if (!context.space.admits(RoomFor.SMALL_STATE, LOCK_SIZE))
      throw writeError(replica, ErrorCode.STORAGE_FULL);
    const untilMs =
      step === GrowthStep.BEGIN ? replica.nextAppendTime + FIRST_LOCK_MS : Number.MAX_SAFE_INTEGER;
    if (untilMs > lockedUntilMs(replica)) modules.stage(GROWTH_LOCK, { logUid: replica.uid, untilMs });
    assert(lockedUntilMs(replica) >= untilMs, 'a log is locked before it grows');
  }
  await modules.confirmed(deadlineMs);
  if (obstacle !== null) throw refusal(obstacle);
  // Scheduled records are in another log, which may have received one before the lock.
  await requireNothingPending();
  return {};
}

/** Returns the end of the sentence "the log cannot get more partitions, because it …", or null. */
function obstacleOf(replica: LogReplica): string | null {
  const { modules, stream } = replica.overlay;
  if (replica.overlay.isMirror) return 'is a mirror: promote it first';
  if (stream.properties !== null || stream.closed) return 'is a stream';
  if (modules.of(ORIGINS).sources.size > 0) return 'receives dead letters or job results';
  if (replica.context.isUsedByForward?.(replica.descriptor.name))
    return "is named by a forward: remove the forward from the server's settings";
  const [reader] = moduleReaders(modules, 0);
  if (reader !== undefined) return `has a job group, push or forward (${reader.name}): delete it first`;
  if (modules.has(CRONS)) return 'has crons: delete them first';
  if (clientRows(modules.of(SENDERS)).length > 0)
    return 'has senders: stop them, and run "sidelog sender forget"';
  if (hasKeyIndex(modules) && !(isCompacted(replica) && modules.has(KAFKA_TOPIC_MARK)))
    return "has a key index, and a key's later records would go to another partition";
  // A fence is valid for a partition, so it does not stop a growth that has begun.
  if (replica.descriptor.settings.isGrown) return null;
  return replica.overlay.fence > 0 ? 'has a fence, which new partitions would lack' : null;
}

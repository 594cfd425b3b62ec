// OffsetCommit. A committed offset is the log's position with the group's name.
import { ErrorCode, hasCode } from '../../wire/errors.ts';
import { NONE } from '../../wire/limits.ts';
import type { KafkaCaller } from '../connection/caller.ts';
import { positionNameOf } from '../groups/names.ts';
import { NO_LEASE } from '../groups/subscription.ts';
import { KAFKA_COMMIT } from '../leader/operations.ts';
import { KafkaCode, KafkaError } from '../protocol/errors.ts';
import {
  int16,
  int32,
  int64,
  inVersions,
  leaderEpoch,
  nullableString,
  preset,
  since,
  struct,
  throttleTime,
  topicsOf,
  type ValueOf,
} from '../protocol/schema.ts';
import { kafkaApi, mapPartitions, requirePartition } from './api.ts';
import { EARLIEST } from './list-offsets.ts';
import { GROUP_BUSY, instanceId, memberFields, requireMember } from './membership.ts';

/** A position has no metadata. Some clients always send some, so it is dropped instead of refused. */
export const metadata = preset(nullableString, '');

const commitRequest = struct({
  ...memberFields,
  instanceId: since(7, instanceId),
  retentionMs: inVersions(2, 4, preset(int64, -1)),
  topics: topicsOf(struct({ index: int32, offset: int64, leaderEpoch: since(6, leaderEpoch), metadata })),
});

export const OFFSET_COMMIT = kafkaApi({
  key: 8,
  name: 'OffsetCommit',
  versions: [2, 8],
  flexibleSince: 8,
  request: commitRequest,
  response: struct({
    throttleTime: since(3, throttleTime),
    topics: topicsOf(struct({ index: int32, error: int16 })),
  }),
  async serve({ caller }, request) {
    const topics = await mapPartitions(caller, request.topics, async (log, { index, offset }) => {
      try {
        requirePartition(log, index);
        const position = positionNameOf(request.group);
        await commit(caller, request, position, log, offset);
        caller.front.positionIndex.noteCommit(position, log);
        return { index, error: KafkaCode.NONE };
      } catch (error) {
        return { index, error: caller.report(error, GROUP_BUSY, log).code };
      }
    });
    return { topics };
  },
});

async function commit(
  caller: KafkaCaller,
  request: ValueOf<typeof commitRequest>,
  position: string,
  log: string,
  given: number,
): Promise<void> {
  if (given > Number.MAX_SAFE_INTEGER) throw new KafkaError(KafkaCode.OFFSET_OUT_OF_RANGE);
  // Any other negative offset means that the group has none.
  const offset =
    given === EARLIEST ? (await caller.logs.confirmedState({ log })).logStart : Math.max(NONE, given);
  if (request.generation < 0)
    return commitWithoutMember(caller, position, log, offset, KafkaCode.UNKNOWN_MEMBER_ID);
  const subscription = requireMember(caller, request).subscriptions.get(log);
  if (subscription === undefined)
    return commitWithoutMember(caller, position, log, offset, KafkaCode.ILLEGAL_GENERATION);
  await subscription.commit(caller.logs, offset);
}

/**
 * Commits for a tool, for a consumer that assigns its own partitions, or for a member that does not subscribe to
 * the log. Fails with `heldCode` while a member holds the log.
 */
export async function commitWithoutMember(
  caller: KafkaCaller,
  group: string,
  log: string,
  offset: number,
  heldCode: KafkaCode,
): Promise<void> {
  const nobody = { memberId: '', clientId: '', clientHost: '', leaseMs: 0 };
  try {
    await caller.logs.invoke(KAFKA_COMMIT, { ...nobody, ...NO_LEASE, log, group, offset });
  } catch (error) {
    throw hasCode(error, ErrorCode.FENCED) ? new KafkaError(heldCode) : error;
  }
}

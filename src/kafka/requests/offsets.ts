// OffsetCommit and OffsetFetch. A committed offset is the log's position with the group's name.
import { ErrorCode, hasCode } from '../../wire/errors.ts';
import { isNameText } from '../../wire/layout.ts';
import { NONE } from '../../wire/limits.ts';
import type { KafkaCaller } from '../connection/caller.ts';
import { NO_LEASE } from '../groups/subscription.ts';
import { KAFKA_COMMIT } from '../leader/operations.ts';
import { KafkaCode, KafkaError } from '../protocol/errors.ts';
import {
  array,
  int16,
  int32,
  int64,
  inVersions,
  leaderEpoch,
  nullableArray,
  nullableString,
  preset,
  since,
  string,
  struct,
  throttleTime,
  topicsOf,
  type ValueOf,
} from '../protocol/schema.ts';
import { type KafkaCall, kafkaApi, mapPartitions, requirePartition } from './api.ts';
import { EARLIEST } from './list-offsets.ts';
import { GROUP_BUSY, instanceId, memberFields, requireGroupName, requireMember } from './membership.ts';
import { visibleLogs } from './metadata.ts';

/** A position has no metadata. Some clients always send some, so it is dropped instead of refused. */
const metadata = preset(nullableString, '');
/** OffsetFetch has an error for the whole request from this version on. */
const GROUP_ERROR_VERSION = 2;

const commitRequest = struct({
  ...memberFields,
  instanceId: since(7, instanceId),
  retentionMs: inVersions(2, 4, preset(int64, -1)),
  topics: topicsOf(struct({ index: int32, offset: int64, leaderEpoch: since(6, leaderEpoch), metadata })),
});

export const OFFSET_COMMIT = kafkaApi({
  key: 8,
  name: 'OffsetCommit',
  versions: [2, 7],
  request: commitRequest,
  response: struct({
    throttleTime: since(3, throttleTime),
    topics: topicsOf(struct({ index: int32, error: int16 })),
  }),
  async serve({ caller }, request) {
    const topics = await mapPartitions(caller, request.topics, async (log, { index, offset }) => {
      try {
        requirePartition(log, index);
        await commit(caller, request, log, offset);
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
  log: string,
  given: number,
): Promise<void> {
  requireGroupName(request.group);
  if (given > Number.MAX_SAFE_INTEGER) throw new KafkaError(KafkaCode.OFFSET_OUT_OF_RANGE);
  // Any other negative offset means that the group has none.
  const offset =
    given === EARLIEST ? (await caller.logs.confirmedState({ log })).logStart : Math.max(NONE, given);
  if (request.generation < 0)
    return commitWithoutMember(caller, request.group, log, offset, KafkaCode.UNKNOWN_MEMBER_ID);
  const subscription = requireMember(caller, request).subscriptions.get(log);
  if (subscription === undefined)
    return commitWithoutMember(caller, request.group, log, offset, KafkaCode.ILLEGAL_GENERATION);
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

const fetchRequest = struct({
  group: string,
  /** Null asks for all topics in which the group has an offset. */
  topics: nullableArray(struct({ name: string, partitions: array(int32) })),
});

const fetchResponse = struct({
  throttleTime: since(3, throttleTime),
  topics: topicsOf(
    struct({ index: int32, offset: int64, leaderEpoch: since(5, leaderEpoch), metadata, error: int16 }),
  ),
  error: since(GROUP_ERROR_VERSION, int16),
});

export const OFFSET_FETCH = kafkaApi({
  key: 9,
  name: 'OffsetFetch',
  versions: [1, 5],
  request: fetchRequest,
  response: fetchResponse,
  isListing: true,
  serve: fetchOffsets,
});

async function fetchOffsets(
  { caller, version }: KafkaCall,
  { group, topics: named }: ValueOf<typeof fetchRequest>,
): Promise<ValueOf<typeof fetchResponse>> {
  const asked = named ?? visibleLogs(caller, 'consume').map((name) => ({ name, partitions: [0] }));
  const topics = await mapPartitions(caller, asked, async (log, index) => {
    try {
      requireGroupName(group);
      caller.places.forget(log);
      return { index, offset: await positionOf(caller, group, log, index), error: KafkaCode.NONE };
    } catch (error) {
      return { index, offset: NONE, error: caller.report(error, GROUP_BUSY, log).code };
    }
  });
  // Clients expect these codes only for the whole request. Some would take the offset −1 for "never committed".
  const groupError = topics
    .flatMap(({ partitions }) => partitions)
    .find(({ error }) => error === GROUP_BUSY || error === KafkaCode.INVALID_GROUP_ID);
  if (groupError !== undefined && version >= GROUP_ERROR_VERSION)
    return { topics: [], error: groupError.error };
  const found = named === null ? topics.filter(({ partitions }) => partitions[0]!.offset !== NONE) : topics;
  return { topics: found, error: KafkaCode.NONE };
}

/** As in Kafka, a partition that does not exist has no offset and causes no error. */
async function positionOf({ logs }: KafkaCaller, group: string, log: string, index: number): Promise<number> {
  if (index !== 0 || !isNameText(log)) return NONE;
  try {
    return await logs.position({ log }, group);
  } catch (error) {
    if (hasCode(error, ErrorCode.POSITION_NOT_FOUND) || hasCode(error, ErrorCode.LOG_NOT_FOUND)) return NONE;
    throw error;
  }
}

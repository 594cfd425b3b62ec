// OffsetCommit. A committed offset is the log's position with the group's name.
import { ErrorCode, hasCode } from '../../wire/errors.ts';
import { NONE } from '../../wire/limits.ts';
import type { KafkaCaller } from '../connection/caller.ts';
import { hasCoordinator } from '../groups/coordinator-calls.ts';
import { requireLeasedMember, usesLeases } from '../leases/leased-join.ts';
import { positionNameOf } from '../groups/names.ts';
import { NON_MEMBER, type OffsetCommit } from '../groups/stamped-commits.ts';
import { NO_CLAIM } from '../groups/subscription.ts';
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
import { confirmedLogOfPartition } from '../topics/partitions.ts';
import { arrangeLike, kafkaApi, mapLimited } from './api.ts';
import { EARLIEST } from './list-offsets.ts';
import { GROUP_BUSY, instanceId, memberFields } from './membership.ts';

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
  versions: [2, 9],
  flexibleSince: 8,
  request: commitRequest,
  response: struct({
    throttleTime: since(3, throttleTime),
    topics: topicsOf(struct({ index: int32, error: int16 })),
  }),
  async serve({ caller }, request) {
    const asked = request.topics.flatMap(({ name, partitions }) =>
      partitions.map(({ index, offset }) => ({ topic: name, index, offset })),
    );
    const codes = await commitOffsets(caller, request, asked);
    return {
      topics: arrangeLike(
        request.topics,
        asked.map(({ index }, i) => ({ index, error: codes[i]! })),
      ),
    };
  },
});

type Committer = Pick<ValueOf<typeof commitRequest>, 'group' | 'generation' | 'memberId' | 'instanceId'>;

/**
 * Returns Kafka's code for each commit. A client that is not a member has a generation below 0, and gets
 * UNKNOWN_MEMBER_ID for a topic that a member reads.
 */
export async function commitOffsets(
  caller: KafkaCaller,
  committer: Committer,
  asked: readonly Omit<OffsetCommit, 'log'>[],
): Promise<KafkaCode[]> {
  const { generation, memberId, instanceId = null } = committer;
  const codeOf = (error: unknown, log = ''): KafkaCode =>
    error === null ? KafkaCode.NONE : caller.report(error, GROUP_BUSY, log).code;
  try {
    const group = positionNameOf(committer.group);
    const isLeased = generation < 0 ? !hasCoordinator(caller) : await usesLeases(caller, committer);
    const results = await mapLimited(caller, asked, async (one): Promise<OffsetCommit | KafkaCode> => {
      try {
        const commit = await resolve(caller, one);
        if (!isLeased) return commit;
        await commitWithLease(caller, committer, group, commit);
        caller.front.noteCommit(group, commit.log, commit.offset);
        return KafkaCode.NONE;
      } catch (error) {
        return codeOf(error, one.topic);
      }
    });
    const commits = results.filter((result) => typeof result !== 'number');
    const sender = generation < 0 ? NON_MEMBER : { generation, memberId, instanceId };
    const outcomes =
      commits.length === 0 ? [] : await caller.front.commits.commit(caller, group, sender, commits);
    let next = 0;
    return results.map((result) =>
      typeof result === 'number' ? result : codeOf(outcomes[next++], result.log),
    );
  } catch (error) {
    return new Array<KafkaCode>(asked.length).fill(codeOf(error, asked[0]?.topic));
  }
}

async function resolve(
  caller: KafkaCaller,
  { topic, index, offset }: Omit<OffsetCommit, 'log'>,
): Promise<OffsetCommit> {
  const log = await confirmedLogOfPartition(caller, topic, index);
  if (offset > Number.MAX_SAFE_INTEGER) throw new KafkaError(KafkaCode.OFFSET_OUT_OF_RANGE);
  if (offset === EARLIEST)
    return { topic, index, log, offset: (await caller.logs.confirmedState({ log })).logStart };
  // Any other negative offset means that the group has none.
  return { topic, index, log, offset: Math.max(NONE, offset) };
}

/** A client that has no lease on the log may commit while nobody else has one. */
async function commitWithLease(
  caller: KafkaCaller,
  committer: Committer,
  group: string,
  { log, offset }: OffsetCommit,
): Promise<void> {
  const isMember = committer.generation >= 0;
  const subscription = isMember ? requireLeasedMember(caller, committer).subscriptions.get(log) : undefined;
  if (subscription !== undefined) return subscription.commit(caller.logs, offset);
  try {
    await caller.logs.invoke(KAFKA_COMMIT, { ...NO_CLAIM, log, group, offset });
  } catch (error) {
    if (!hasCode(error, ErrorCode.FENCED)) throw error;
    throw new KafkaError(isMember ? KafkaCode.ILLEGAL_GENERATION : KafkaCode.UNKNOWN_MEMBER_ID);
  }
}

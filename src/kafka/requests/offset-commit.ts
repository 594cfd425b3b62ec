// OffsetCommit. A committed offset is the log's position with the group's name.
import { METADATA_SIZE_MAX } from '../../replica/commit-details.ts';
import { NONE } from '../../wire/limits.ts';
import type { KafkaCaller } from '../connection/caller.ts';
import { CommitRun, type OffsetCommit } from '../groups/commit-run.ts';
import { within } from '../groups/coordinator-calls.ts';
import { fanOut } from '../groups/fan-out.ts';
import { positionNameOf } from '../groups/names.ts';
import { PartitionFinder } from '../groups/partition-finder.ts';
import { NON_MEMBER } from '../groups/stamped-commits.ts';
import { KafkaCode, KafkaError, KafkaRefusal } from '../../kafka-wire/errors.ts';
import {
  int16,
  int32,
  int64,
  inVersions,
  leaderEpoch,
  nullableText,
  preset,
  since,
  struct,
  throttleTime,
  topicsOf,
  type ValueOf,
} from '../../kafka-wire/schema.ts';
import { arrangeLike, kafkaApi } from './api.ts';
import { EARLIEST } from './list-offsets.ts';
import { GROUP_BUSY, instanceId, memberFields } from './membership.ts';

export const metadata = preset(nullableText, '');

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
      partitions.map(({ index, offset, metadata }) => ({
        topic: name,
        index,
        offset,
        metadata: metadata ?? '',
      })),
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
  const codeOf = (error: unknown, log = ''): KafkaCode => caller.report(error, GROUP_BUSY, log).code;
  const codes: KafkaCode[] = [];
  try {
    const group = positionNameOf(committer.group);
    const sender = generation < 0 ? NON_MEMBER : { generation, memberId, instanceId };
    const run = new CommitRun(caller, group, sender);
    const finder = new PartitionFinder(caller);
    const committing = fanOut(caller, [...asked.entries()], async ([i, one]) => {
      if (codes[i] !== undefined) return;
      try {
        await run.commit(await resolve(caller, one, await finder.logOf(one.topic, one.index)));
        codes[i] ??= KafkaCode.NONE;
      } catch (error) {
        codes[i] ??= codeOf(error, one.topic);
      }
    });
    await within(caller, run.dueMs, committing);
  } catch (error) {
    // After a timeout, the partitions that have finished keep their codes.
    const code = codeOf(error, asked[0]?.topic);
    for (const i of asked.keys()) codes[i] ??= code;
  }
  return codes;
}

async function resolve(
  caller: KafkaCaller,
  asked: Omit<OffsetCommit, 'log'>,
  log: string,
): Promise<OffsetCommit> {
  const { topic, index, offset } = asked;
  if (offset > Number.MAX_SAFE_INTEGER) throw new KafkaError(KafkaCode.OFFSET_OUT_OF_RANGE);
  const commit = { topic, index, log, metadata: checkedMetadata(asked.metadata ?? '') };
  if (offset === EARLIEST) {
    const state = await caller.logs.confirmedState({ log });
    return { ...commit, offset: (state.kafkaRange ?? state).logStart };
  }
  // Any other negative offset means that the group has none.
  return { ...commit, offset: Math.max(NONE, offset) };
}

/** @throws KafkaError if the metadata is too large */
function checkedMetadata(text: string): string {
  if (Buffer.byteLength(text) <= METADATA_SIZE_MAX) return text;
  const message = `commit metadata must have at most ${METADATA_SIZE_MAX} bytes`;
  throw new KafkaRefusal(KafkaCode.OFFSET_METADATA_TOO_LARGE, message);
}

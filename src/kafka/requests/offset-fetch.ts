// OffsetFetch: the committed offsets of groups, in the given topics or in all of them.
import { ErrorCode, hasCode } from '../../wire/errors.ts';
import { NONE } from '../../wire/limits.ts';
import type { KafkaCaller } from '../connection/caller.ts';
import type { CallResponse } from '../coordinator/messages.ts';
import { byTopic } from '../groups/consumer-protocol.ts';
import { askCoordinator, within } from '../groups/coordinator-calls.ts';
import { fanOut } from '../groups/fan-out.ts';
import { positionNameOf } from '../groups/names.ts';
import { PartitionFinder } from '../groups/partition-finder.ts';
import { FINDINGS_MAX } from '../groups/position-index.ts';
import type { CommittedOffset } from '../groups/stamped-commits.ts';
import { KafkaCode, KafkaError, KafkaRefusal } from '../../kafka-wire/errors.ts';
import {
  array,
  boolean,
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
  type Topics,
  topicsOf,
  until,
  type ValueOf,
} from '../../kafka-wire/schema.ts';
import { partitionOf } from '../topics/partitions.ts';
import { arrangeLike, type KafkaCall, kafkaApi, mapLimited } from './api.ts';
import { GROUP_BUSY } from './membership.ts';
import { requireKnownLogs } from './metadata.ts';
import { metadata } from './offset-commit.ts';

/** From these versions on, a group has an error of its own, and a request has several groups. */
const GROUP_ERROR_VERSION = 2;
const BATCH_VERSION = 8;
/** A request can name one partition many times, so the limit per log does not bound a response. */
const RESPONSE_METADATA_SIZE_MAX = 16 * 1024 * 1024;
/** Clients expect these codes only for the whole group. Some would take the offset −1 for "never committed". */
const GROUP_CODES: readonly number[] = [GROUP_BUSY, KafkaCode.INVALID_GROUP_ID, KafkaCode.POLICY_VIOLATION];
const NO_OFFSET: CommittedOffset = { offset: NONE };

/** Null asks for all topics in which the group has an offset. */
const askedTopics = nullableArray(struct({ name: string, partitions: array(int32) }));
const foundTopics = topicsOf(
  struct({ index: int32, offset: int64, leaderEpoch: since(5, leaderEpoch), metadata, error: int16 }),
);

/** A member's epoch is not checked, because a stale member cannot commit what it reads. */
const askedGroup = struct({
  group: string,
  memberId: since(9, preset(nullableString, null)),
  memberEpoch: since(9, preset(int32, -1)),
  topics: askedTopics,
});

const request = struct({
  group: until(BATCH_VERSION - 1, preset(string, '')),
  topics: until(BATCH_VERSION - 1, preset(askedTopics, null)),
  groups: since(BATCH_VERSION, preset(array(askedGroup), [])),
  requiresStable: since(7, preset(boolean, false)),
});

const response = struct({
  throttleTime: since(3, throttleTime),
  topics: until(BATCH_VERSION - 1, foundTopics),
  error: inVersions(GROUP_ERROR_VERSION, BATCH_VERSION - 1, int16),
  groups: since(BATCH_VERSION, array(struct({ group: string, topics: foundTopics, error: int16 }))),
});

export const OFFSET_FETCH = kafkaApi({
  key: 9,
  name: 'OffsetFetch',
  versions: [1, 9],
  flexibleSince: 6,
  request,
  response,
  isListing: true,
  async serve(call, { group = '', topics = null, groups }) {
    const run = new OffsetFetchRun(call);
    if (groups === undefined) return { ...(await run.fetch(group, topics)), groups: [] };
    const results = await mapLimited(call.caller, groups, async (one) => {
      return { group: one.group, ...(await run.fetch(one.group, one.topics)) };
    });
    return { topics: [], error: KafkaCode.NONE, groups: results };
  },
});

interface GroupOffsets {
  readonly topics: ValueOf<typeof foundTopics>;
  readonly error: KafkaCode;
}

/** The groups of one request. */
class OffsetFetchRun {
  readonly #caller: KafkaCaller;
  readonly #finder: PartitionFinder;
  readonly #version: number;
  readonly #dueMs: number;
  /** The number of topics that the request has not named itself. */
  #foundCount = 0;
  #metadataSize = 0;
  /** By group. The partitions of a group share one call to the coordinator. */
  readonly #fences = new Map<string, Promise<CallResponse<'fence'> | null>>();

  constructor({ caller, version }: KafkaCall) {
    this.#caller = caller;
    this.#finder = new PartitionFinder(caller);
    this.#version = version;
    this.#dueMs = caller.front.commits.dueMsOf(caller);
  }

  async fetch(group: string, named: Topics<number> | null): Promise<GroupOffsets> {
    let asked: Topics<number>;
    try {
      asked = named ?? (await this.#topicsOf(group));
    } catch (error) {
      return { topics: [], error: this.#caller.report(error, GROUP_BUSY).code };
    }
    const all = asked.flatMap(({ name, partitions }) => partitions.map((index) => ({ topic: name, index })));
    const results = await fanOut(this.#caller, all, async ({ topic, index }) => {
      try {
        const found = await this.#positionOf(positionNameOf(group), topic, index, named !== null);
        this.#countMetadata(found);
        return { index, ...found, error: KafkaCode.NONE };
      } catch (error) {
        return { index, offset: NONE, error: this.#caller.report(error, GROUP_BUSY, topic).code };
      }
    });
    const topics = arrangeLike(asked, results);
    const groupError = results.find(({ error }) => GROUP_CODES.includes(error));
    if (groupError !== undefined && this.#version >= GROUP_ERROR_VERSION)
      return { topics: [], error: groupError.error };
    if (named !== null) return { topics, error: KafkaCode.NONE };
    const found = topics
      .map(({ name, partitions }) => ({
        name,
        partitions: partitions.filter(({ offset }) => offset !== NONE),
      }))
      .filter(({ partitions }) => partitions.length > 0);
    return { topics: found, error: KafkaCode.NONE };
  }

  #countMetadata(found: CommittedOffset): void {
    this.#metadataSize += Buffer.byteLength(found.metadata ?? '');
    if (this.#metadataSize <= RESPONSE_METADATA_SIZE_MAX) return;
    const message = `a request must ask for at most ${RESPONSE_METADATA_SIZE_MAX} bytes of commit metadata`;
    throw new KafkaRefusal(KafkaCode.POLICY_VIOLATION, message);
  }

  async #topicsOf(group: string): Promise<Topics<number>> {
    requireKnownLogs(this.#caller);
    if (this.#foundCount > FINDINGS_MAX)
      throw new KafkaRefusal(
        KafkaCode.POLICY_VIOLATION,
        `a request can list at most ${FINDINGS_MAX} offsets`,
      );
    const logs = await this.#caller.front.positionIndex.logsOf(this.#caller, positionNameOf(group));
    this.#foundCount += logs.length;
    const { directory } = this.#caller.front.service.parts;
    return byTopic(logs.flatMap((log) => partitionOf(directory, log) ?? []));
  }

  /** As in Kafka, a partition that does not exist has no offset and causes no error. */
  async #positionOf(group: string, topic: string, index: number, isNamed: boolean): Promise<CommittedOffset> {
    const caller = this.#caller;
    try {
      const log = await this.#finder.logOf(topic, index);
      caller.places.forget(log);
      if (!isNamed) return await this.#readUnfenced(group, log);
      if (caller.front.nowMs >= this.#dueMs) throw new KafkaError(GROUP_BUSY);
      return await within(caller, this.#dueMs, this.#readFenced(group, topic, log));
    } catch (error) {
      if (error instanceof KafkaError && error.code === KafkaCode.UNKNOWN_TOPIC_OR_PARTITION)
        return NO_OFFSET;
      if (hasCode(error, ErrorCode.POSITION_NOT_FOUND) || hasCode(error, ErrorCode.LOG_NOT_FOUND))
        return NO_OFFSET;
      throw error;
    }
  }

  async #readUnfenced(group: string, log: string): Promise<CommittedOffset> {
    const { front, logs } = this.#caller;
    try {
      return await front.commits.read(this.#caller, group, log);
    } catch (error) {
      // A log that accepts no writes still shows its offsets to a monitor.
      if (!hasCode(error, ErrorCode.LOG_STOPPED) && !hasCode(error, ErrorCode.STORAGE_FULL)) throw error;
    }
    return { offset: await logs.position({ log }, group) };
  }

  /** The asker may be the partition's next reader, which a delayed commit of the previous one must not overtake. */
  async #readFenced(group: string, topic: string, log: string): Promise<CommittedOffset> {
    const caller = this.#caller;
    if (!this.#fences.has(group)) this.#fences.set(group, askCoordinator(caller, group, 'fence'));
    const fence = await this.#fences.get(group);
    return caller.front.commits.read(
      caller,
      group,
      log,
      fence?.topics.includes(topic) ? fence.stamp : undefined,
    );
  }
}

// OffsetFetch: the committed offsets of groups, in the given topics or in all of them.
import { ErrorCode, hasCode } from '../../wire/errors.ts';
import { NONE } from '../../wire/limits.ts';
import type { KafkaCaller } from '../connection/caller.ts';
import type { CallResponse } from '../coordinator/messages.ts';
import { byTopic } from '../groups/consumer-protocol.ts';
import { askCoordinator, hasCoordinator, within } from '../groups/coordinator-calls.ts';
import { positionNameOf } from '../groups/names.ts';
import { FINDINGS_MAX } from '../groups/survey.ts';
import { KafkaCode, KafkaError, KafkaRefusal } from '../protocol/errors.ts';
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
} from '../protocol/schema.ts';
import { confirmedLogOfPartition, partitionOf } from '../topics/partitions.ts';
import { type KafkaCall, kafkaApi, mapLimited, mapPartitions } from './api.ts';
import { GROUP_BUSY } from './membership.ts';
import { requireKnownLogs } from './metadata.ts';
import { metadata } from './offset-commit.ts';

/** From these versions on, a group has an error of its own, and a request has several groups. */
const GROUP_ERROR_VERSION = 2;
const BATCH_VERSION = 8;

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
  readonly #version: number;
  readonly #dueMs: number;
  /** The number of topics that the request has not named itself. */
  #foundCount = 0;
  /** By group. The partitions of a group share one call to the coordinator. */
  readonly #fences = new Map<string, Promise<CallResponse<'fence'> | null>>();

  constructor({ caller, version }: KafkaCall) {
    this.#caller = caller;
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
    const topics = await mapPartitions(this.#caller, asked, async (topic, index) => {
      try {
        const offset = await this.#positionOf(positionNameOf(group), topic, index, named !== null);
        return { index, offset, error: KafkaCode.NONE };
      } catch (error) {
        return { index, offset: NONE, error: this.#caller.report(error, GROUP_BUSY, topic).code };
      }
    });
    // Clients expect these codes only for the whole group. Some would take the offset −1 for "never committed".
    const groupError = topics
      .flatMap(({ partitions }) => partitions)
      .find(({ error }) => error === GROUP_BUSY || error === KafkaCode.INVALID_GROUP_ID);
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

  /**
   * As in Kafka, a partition that does not exist has no offset and causes no error. A consumer names its partitions,
   * and must not begin to read one while a member from before the upgrade still has its lease.
   */
  async #positionOf(group: string, topic: string, index: number, isNamed: boolean): Promise<number> {
    const caller = this.#caller;
    try {
      const log = await confirmedLogOfPartition(caller, topic, index);
      caller.places.forget(log);
      if (!isNamed || !hasCoordinator(caller)) return await caller.logs.position({ log }, group);
      if (caller.front.nowMs >= this.#dueMs) throw new KafkaError(GROUP_BUSY);
      return await within(caller, this.#dueMs, this.#readFenced(group, topic, log));
    } catch (error) {
      if (error instanceof KafkaError && error.code === KafkaCode.UNKNOWN_TOPIC_OR_PARTITION) return NONE;
      if (hasCode(error, ErrorCode.POSITION_NOT_FOUND) || hasCode(error, ErrorCode.LOG_NOT_FOUND))
        return NONE;
      throw error;
    }
  }

  /** The asker may be the partition's next reader, which a delayed commit of the previous one must not overtake. */
  async #readFenced(group: string, topic: string, log: string): Promise<number> {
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

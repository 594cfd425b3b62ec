// OffsetFetch: the committed offsets of groups, in the given topics or in all of them.
import { ErrorCode, hasCode } from '../../wire/errors.ts';
import { isNameText } from '../../wire/layout.ts';
import { NONE } from '../../wire/limits.ts';
import type { KafkaCaller } from '../connection/caller.ts';
import { positionNameOf } from '../groups/names.ts';
import { FINDINGS_MAX } from '../groups/survey.ts';
import { KafkaCode, KafkaRefusal } from '../protocol/errors.ts';
import {
  array,
  boolean,
  int16,
  int32,
  int64,
  inVersions,
  leaderEpoch,
  nullableArray,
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

const request = struct({
  group: until(BATCH_VERSION - 1, preset(string, '')),
  topics: until(BATCH_VERSION - 1, preset(askedTopics, null)),
  groups: since(BATCH_VERSION, preset(array(struct({ group: string, topics: askedTopics })), [])),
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
  versions: [1, 8],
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
  /** The number of topics that the request has not named itself. */
  #foundCount = 0;

  constructor({ caller, version }: KafkaCall) {
    this.#caller = caller;
    this.#version = version;
  }

  async fetch(group: string, named: Topics<number> | null): Promise<GroupOffsets> {
    let asked: Topics<number>;
    try {
      asked = named ?? (await this.#topicsOf(group));
    } catch (error) {
      return { topics: [], error: this.#caller.report(error, GROUP_BUSY).code };
    }
    const topics = await mapPartitions(this.#caller, asked, async (log, index) => {
      try {
        this.#caller.places.forget(log);
        const offset = await positionOf(this.#caller, positionNameOf(group), log, index);
        return { index, offset, error: KafkaCode.NONE };
      } catch (error) {
        return { index, offset: NONE, error: this.#caller.report(error, GROUP_BUSY, log).code };
      }
    });
    // Clients expect these codes only for the whole group. Some would take the offset −1 for "never committed".
    const groupError = topics
      .flatMap(({ partitions }) => partitions)
      .find(({ error }) => error === GROUP_BUSY || error === KafkaCode.INVALID_GROUP_ID);
    if (groupError !== undefined && this.#version >= GROUP_ERROR_VERSION)
      return { topics: [], error: groupError.error };
    const found = named === null ? topics.filter(({ partitions }) => partitions[0]!.offset !== NONE) : topics;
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
    return logs.map((name) => ({ name, partitions: [0] }));
  }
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

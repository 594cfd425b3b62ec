// The declaration of one kind of Kafka request, and the steps that several handlers share.
import { ErrorCode } from '../../wire/errors.ts';
import type { Op } from '../../wire/ops.ts';
import { ITEM_COST_BYTES } from '../connection/pace.ts';
import type { KafkaCaller } from '../connection/caller.ts';
import { KafkaCode, KafkaError } from '../../kafka-wire/errors.ts';
import type { Schema, Topics } from '../../kafka-wire/schema.ts';

/** The number of logs on which one request works at a time. */
const CONCURRENCY = 8;
/** The work on this many topics or partitions of a request never waits for a later turn. */
export const UNPACED_ITEMS = 64;

export interface KafkaCall {
  readonly caller: KafkaCaller;
  readonly version: number;
  /** Lets the next Produce request start. The handler must not use the request's bytes afterwards. */
  allowNext(): void;
}

export interface KafkaApi<Request, Response> {
  readonly key: number;
  readonly name: string;
  readonly versions: readonly [first: number, last: number];
  /** The first version that has the flexible encoding. */
  readonly flexibleSince?: number;
  readonly request: Schema<Request>;
  readonly response: Schema<Response>;
  /** Whether the response can be much larger than the request. It is built again if it has to wait for memory. */
  readonly isListing?: boolean;
  /** Returns null if the request has no response. */
  serve(call: KafkaCall, request: NoInfer<Request>): NoInfer<Response> | Promise<NoInfer<Response> | null>;
}

/** Infers the types of the request and the response from their schemas. */
export function kafkaApi<Request, Response>(api: KafkaApi<Request, Response>): KafkaApi<Request, Response> {
  return api;
}

export function isFlexible(
  { flexibleSince = Infinity }: KafkaApi<unknown, unknown>,
  version: number,
): boolean {
  return version >= flexibleSince;
}

/** Checks the permission for a request that may end without calling the service. A refusal is audited as `op`. */
export function requireAdmin(caller: KafkaCaller, op: Op, log: string): void {
  if (caller.may('manage', log)) return;
  const { identity, front } = caller;
  front.service.parts.judged(identity, op, log, false);
  front.service.parts.context.counters.error(ErrorCode.FORBIDDEN);
  throw new KafkaError(KafkaCode.TOPIC_AUTHORIZATION_FAILED, `"${identity.name}" needs admin for ${log}`);
}

/** Like `Promise.all` over `items.map(work)`, but with a limited number of calls in progress and in each turn. */
export async function mapLimited<Item, Result>(
  { front: { pace } }: KafkaCaller,
  items: readonly Item[],
  work: (item: Item) => Promise<Result>,
  concurrency: number = CONCURRENCY,
): Promise<Result[]> {
  const results = new Array<Result>(items.length);
  let next = 0;
  const run = async (): Promise<void> => {
    const worker = {};
    for (let i = next++; i < items.length; i = next++) {
      if (i >= UNPACED_ITEMS) {
        while (!pace.hasRoom) await pace.wait(worker);
        pace.add(worker, ITEM_COST_BYTES);
      }
      results[i] = await work(items[i]!);
    }
  };
  await Promise.all(Array.from({ length: Math.min(concurrency, items.length) }, run));
  return results;
}

/** Runs `work` for every partition of a request, and arranges the results like the request. */
export async function mapPartitions<Partition, Result>(
  caller: KafkaCaller,
  topics: Topics<Partition>,
  work: (topic: string, partition: Partition) => Promise<Result>,
): Promise<Topics<Result>> {
  const all = topics.flatMap(({ name, partitions }) => partitions.map((partition) => ({ name, partition })));
  return arrangeLike(topics, await mapLimited(caller, all, ({ name, partition }) => work(name, partition)));
}

/** Groups one result per partition by the topics of the request. */
export function arrangeLike<Result>(topics: Topics<unknown>, results: readonly Result[]): Topics<Result> {
  let next = 0;
  return topics.map(({ name, partitions }) => ({ name, partitions: partitions.map(() => results[next++]!) }));
}

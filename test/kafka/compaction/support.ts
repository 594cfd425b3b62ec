// One simulated node with a compacted topic, driven through Kafka's protocol.
import * as assert from 'uvu/assert';
import { FETCH } from '../../../src/kafka/requests/fetch.ts';
import { LIST_OFFSETS } from '../../../src/kafka/requests/list-offsets.ts';
import { RECORD_ORDER, type RecordOrder } from '../../../src/replica/modules/kafka/record-order.ts';
import type { LogReplica } from '../../../src/replica/replica.ts';
import { UNCOMPRESSED_ONLY } from '../../../src/wire/keys.ts';
import { DEFAULT_SETTINGS } from '../../../src/wire/session/logs.ts';
import type { World, WorldOptions } from '../../replica/support.ts';
import { type DecodedRecord, decodeCompacted, type RecordInput } from '../support/batches.ts';
import { type FetchOptions, fetchRequest, type KafkaClient } from '../support/client.ts';
import { SimulatedNode } from '../support/node.ts';
import { createTopic } from '../support/server.ts';

export const TOPIC = 'table';
export const RETAIN_MS = 40_000;
export const [LATEST, EARLIEST, NEWEST] = [-1, -2, -3];

export const compactedFor = (retainMs: number): { name: string; value: string }[] => [
  { name: 'cleanup.policy', value: 'compact' },
  { name: 'delete.retention.ms', value: String(retainMs) },
];

/** Without Kafka's mark, passes trim the log and do not keep its order, as all passes did at active version 7. */
export async function createUnmarkedTable(
  { logs }: SimulatedNode,
  log: string,
  retainMs: number,
): Promise<void> {
  await logs.create(log, { ...DEFAULT_SETTINGS, compressions: UNCOMPRESSED_ONLY });
  await logs.alter({ log }, { compact: true, retainMs });
}

/** `a=1` sets a key, and `a` is a tombstone. */
export function recordsOf(texts: readonly string[]): RecordInput[] {
  return texts.map((text) => text.split('=')).map(([key, value = null]) => ({ key: key!, value }));
}

/** Returns the records as `0:a=1 1:a`, without the padding of their values. */
export function textOf(records: readonly DecodedRecord[]): string {
  return records
    .map(({ offset, key, value }) => `${offset}:${key}${value === null ? '' : `=${value}`}`.trimEnd())
    .join(' ');
}

export async function fetchCompacted(client: KafkaClient, offset: number, options: FetchOptions = {}) {
  const result = (await client.call(FETCH, fetchRequest({ [TOPIC]: offset }, options))).topics[0]!
    .partitions[0]!;
  return { ...result, size: result.records.length, nextOffset: offset, ...decodeCompacted(result.records) };
}

export class Table {
  node: SimulatedNode;
  client: KafkaClient;

  static async start(options: WorldOptions = {}, partitionCount = 1): Promise<Table> {
    const table = new Table(await SimulatedNode.start({ cacheBytes: 0, ...options }));
    const topic = { name: TOPIC, partitionCount, configs: compactedFor(RETAIN_MS) };
    assert.is((await table.node.finish(createTopic(table.client, topic))).error, 0);
    return table;
  }

  static async startUnmarked(): Promise<Table> {
    const table = new Table(await SimulatedNode.start({ cacheBytes: 0 }));
    await table.node.finish(createUnmarkedTable(table.node, TOPIC, RETAIN_MS));
    return table;
  }

  constructor(node: SimulatedNode) {
    this.node = node;
    this.client = node.connect().client;
  }

  get order(): RecordOrder {
    return this.replica().state.modules.of(RECORD_ORDER);
  }

  replica(log = TOPIC): LogReplica {
    return this.node.world.service.find(log, null)!.here!.replica!;
  }

  async continueIn(next: (world: World) => Promise<World>, pauseMs = 2_000): Promise<void> {
    await this.node.closeAll();
    this.node = new SimulatedNode(await next(this.node.world));
    this.client = this.node.connect().client;
    await this.pass(pauseMs);
  }

  /** The client reconnects, because the server closes an idle connection. */
  async pass(ms: number): Promise<void> {
    await this.node.advance(ms, 1_000);
    if (this.client.socket.destroyed) this.client = this.node.connect().client;
  }

  async until(holds: () => boolean): Promise<void> {
    for (let ms = 0; !holds(); ms += 1_000) {
      assert.ok(ms < 12 * RETAIN_MS, `still false: ${holds}`);
      await this.pass(1_000);
    }
  }

  /** Waits until passes have trimmed every record that the log has now. */
  compact(log = TOPIC): Promise<void> {
    const { committedEnd } = this.replica(log);
    return this.until(() => this.replica(log).logStart >= committedEnd);
  }

  /** Appends one batch, and returns its offset. */
  async write(...texts: string[]): Promise<number> {
    const { error, offset } = await this.node.finish(this.client.produce(TOPIC, recordsOf(texts)));
    assert.is(error, 0);
    return offset;
  }

  fetch(offset: number, options: FetchOptions = {}): ReturnType<typeof fetchCompacted> {
    return this.node.finish(fetchCompacted(this.client, offset, options));
  }

  /** Reads up to `end`, which by default is the current end. */
  async load(end?: number): Promise<string> {
    const until = end ?? (await this.offsetAt(LATEST));
    let all: DecodedRecord[] = [];
    for (let offset = 0; offset < until;) {
      const { error, records, nextOffset } = await this.fetch(offset);
      assert.ok(error === 0 && nextOffset > offset, `error ${error} at offset ${offset}`);
      all = all.concat(records);
      offset = nextOffset;
    }
    return textOf(all.filter(({ offset }) => offset < until));
  }

  async offsetAt(timestamp: number): Promise<number> {
    const topics = [{ name: TOPIC, partitions: [{ index: 0, timestamp }] }];
    const { error, offset } = (await this.node.finish(this.client.call(LIST_OFFSETS, { topics }))).topics[0]!
      .partitions[0]!;
    assert.is(error, 0);
    return offset;
  }

  /** Returns the files that contain the text, with its last position in each. */
  findOnDisk(text: string): [path: string, position: number][] {
    const { disk } = this.node.world;
    return [...disk.media.files()]
      .map(([path]): [string, number] => [path, disk.contents(path).lastIndexOf(text)])
      .filter(([, position]) => position >= 0);
  }
}

// Kafka's consumers of the compacted log: one follows it, one loads it repeatedly, and one searches by time.
import { KafkaCode } from '../../../src/kafka-wire/errors.ts';
import { FETCH } from '../../../src/kafka/requests/fetch.ts';
import { LIST_OFFSETS } from '../../../src/kafka/requests/list-offsets.ts';
import { ProtocolError } from '../../../src/wire/errors.ts';
import { KAFKA_TOPIC } from '../../../src/wire/operations/compaction.ts';
import { decodeCompacted } from '../../kafka/support/batches.ts';
import { fetchRequest } from '../../kafka/support/client.ts';
import { demand } from '../core/failure.ts';
import { ADMIN, type Stage } from '../delivery/stage.ts';
import { type Broker, startBroker } from '../kafka/broker.ts';
import { type ClientWorld, KafkaLink } from '../kafka/link.ts';
import type { SimNode } from '../node/sim-node.ts';
import type { Context } from './context.ts';
import { KafkaView } from './kafka-view.ts';
import { describe, type Stored } from './model.ts';
import { LOG } from './plan.ts';

const RETRIABLE = [KafkaCode.NOT_LEADER_OR_FOLLOWER, KafkaCode.UNKNOWN_TOPIC_OR_PARTITION];
const LATEST = -1;
const HIGHEST_TIMESTAMP = -3;

const timestampOf = ({ clientTime, appendTime }: Stored): number => clientTime || appendTime;

export class KafkaReaders implements ClientWorld {
  readonly stage: Stage;
  readonly hasRollbackSince = (): boolean => false;
  readonly mayLosePosition = (): boolean => false;
  readonly #context: Context;
  readonly #view: KafkaView;
  readonly #brokers = new Map<SimNode, Broker>();

  constructor(context: Context) {
    this.stage = context.stage;
    this.#context = context;
    this.#view = new KafkaView(context);
    context.observer.onEntry = (leader) => this.#view.noteHaste(leader);
  }

  get isFaulty(): boolean {
    return this.#context.isFaulty;
  }

  brokers(): Broker[] {
    return [...this.#brokers].flatMap(([node, broker]) =>
      node.listening && broker.process.alive ? broker : [],
    );
  }

  startBroker(node: SimNode): void {
    this.#brokers.set(node, startBroker(node, 65_536));
  }

  /** In some runs, the log gets its mark only after unordered passes. */
  async start(): Promise<void> {
    const context = this.#context;
    const { prng } = this.stage;
    await this.stage.sleep(prng.pick([1, 1, 1, 10_000]));
    while (!(await this.#mark(prng.pick(context.site.nodes)))) await this.stage.sleep(100);
    const follower = new KafkaLink(this, 'kafka-follower');
    const loader = new KafkaLink(this, 'kafka-loader');
    const seeker = new KafkaLink(this, 'kafka-seeker');
    let offset = 0;
    context.repeat(prng.pick([200, 8_000]), async () => {
      offset = await this.#fetch(follower, offset, []);
    });
    context.repeat(700, () => this.#load(loader));
    context.repeat(700, () => this.#search(seeker));
  }

  /** The log must have been quiet for longer than its retention time. */
  async checkTable(): Promise<void> {
    const { model, plan } = this.#context;
    const records = await this.#load(new KafkaLink(this, 'kafka-last'));
    const table = new Map(records.map(({ write }) => [write.key, write]));
    for (const [key, write] of table) {
      const isLatest = key === null || model.lastOf(key)!.write === write;
      demand(isLatest, 'key revived', () => `a load ends with ${describe(write.stored!)}`);
    }
    const lost = model.tableAt().find(({ write }) => !table.has(write.key));
    demand(!lost, 'key lost', () => `a load lacks ${describe(lost)}`);
    const last = model.records[this.#view.end - 1];
    const kept = records.find((one) => one !== last && one.write.key !== null && one.write.value === null);
    demand(!kept || plan.hasClockFaults, 'tombstone', () => `${describe(kept)} has not expired`);
  }

  /** A node that crashes never responds, so each attempt has a time limit. */
  async #mark({ service, listening }: SimNode): Promise<boolean> {
    if (service === null || !listening) return false;
    const logs = service.open(ADMIN);
    try {
      const marking = logs.invoke(KAFKA_TOPIC, { log: LOG, setsMark: 1 }).finally(() => logs.end());
      return (await Promise.race([marking, this.stage.sleep(1_000)])) !== undefined;
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      return false;
    }
  }

  async #load(link: KafkaLink): Promise<Stored[]> {
    const endMin = this.#view.end;
    const { offset: end } = await this.#listOffset(link, LATEST);
    demand(end >= endMin, 'kafka offsets', () => `the end is ${end}, although it was ${endMin}`);
    this.#view.checkBounds(0, end);
    const records: Stored[] = [];
    for (let offset = 0; offset < end; await this.stage.sleep(20))
      offset = await this.#fetch(link, offset, records);
    return records;
  }

  /** Adds the records to `found`, and returns the consumer's next offset. */
  async #fetch(link: KafkaLink, from: number, found: Stored[]): Promise<number> {
    const limits = {
      partitionMaxBytes: link.prng.pick([1, 2_000, 1 << 20]),
      maxWaitMs: link.prng.pick([0, 300]),
    };
    const result = (await link.call(FETCH, fetchRequest({ [LOG]: from }, limits)))?.topics[0]?.partitions[0];
    link.expect('Fetch', result?.error ?? null, RETRIABLE, `${from}`);
    if (result?.error !== KafkaCode.NONE) return from;
    const view = this.#view;
    const { records, nextOffset = from } = decodeCompacted(result.records);
    view.checkBounds(result.logStart, result.highWatermark);
    const isStuck = nextOffset === from && from < result.highWatermark;
    demand(!isStuck, 'kafka offsets', () => `a Fetch at ${from} gets nothing before ${result.highWatermark}`);
    let offset = from;
    for (const record of records) {
      demand(
        record.offset >= offset,
        'kafka order',
        () => `offset ${record.offset} came after ${offset - 1}`,
      );
      found.push(view.checkRecord(record));
      view.checkGap(offset, record.offset);
      offset = record.offset + 1;
    }
    view.checkGap(offset, nextOffset);
    if (nextOffset > offset) link.note('empty batch');
    this.stage.counters.recordsRead += records.length;
    return nextOffset;
  }

  async #search(link: KafkaLink): Promise<void> {
    const { records, end } = this.#context.model;
    const isForHighest = link.prng.chance(0.25);
    const wantedMs = isForHighest ? HIGHEST_TIMESTAMP : timestampOf(link.prng.pick(records));
    const { offset, timestamp } = await this.#listOffset(link, wantedMs);
    const found = this.#context.model.records[offset];
    const isValid =
      offset < 0 || (found !== undefined && timestamp === timestampOf(found) && timestamp >= wantedMs);
    demand(isValid, 'kafka time', () => `a search for ${wantedMs} found ${describe(found)} at ${timestamp}`);
    // Compaction must have removed each record that would be a better result.
    for (const record of records.slice(0, end)) {
      const isEarlier = offset < 0 || record.offset < offset;
      const isBetter = isForHighest
        ? timestampOf(record) >= timestamp + Number(!isEarlier)
        : isEarlier && timestampOf(record) >= wantedMs;
      if (isBetter) this.#view.checkGap(record.offset, record.offset + 1);
    }
  }

  async #listOffset(link: KafkaLink, timestamp: number): Promise<{ offset: number; timestamp: number }> {
    for (; ; await this.stage.sleep(100)) {
      const response = await link.call(LIST_OFFSETS, {
        topics: [{ name: LOG, partitions: [{ index: 0, timestamp }] }],
      });
      const result = response?.topics[0]?.partitions[0];
      link.expect('ListOffsets', result?.error ?? null, RETRIABLE);
      if (result?.error === KafkaCode.NONE) return result;
    }
  }
}

// An edge on a simulated disk and clock that forwards to the model of Kafka.
import * as assert from 'uvu/assert';
import { kafkaUpstream } from '../../../../src/features/forwards/kafka-target/upstream.ts';
import { buildBatch } from '../../../../src/wire/batch.ts';
import {
  KAFKA_DEFAULTS,
  type KafkaRecord,
  LOST_RESPONSE,
  ModelClient,
  ModelKafka,
  responseOf,
} from '../../../sim/kafka-forward/model.ts';
import { Edge, forwardTo } from '../edge.ts';

export class KafkaSite {
  edge: Edge;
  /** How far Kafka's clock is ahead of the edge's. */
  kafkaAheadMs = 0;
  readonly kafka = new ModelKafka(3, () => this.nowMs + this.kafkaAheadMs);
  readonly client = new ModelClient(this.kafka);
  /** The values that have been produced. Each is its own offset. */
  readonly produced: string[] = [];

  static async start(settings = {}, options = {}): Promise<KafkaSite> {
    const site = new KafkaSite();
    site.edge = await Edge.start(site.forwards(settings), options);
    return site;
  }

  get nowMs(): number {
    return this.edge.world.node.context.clock.latestMs();
  }

  forwards({ stamps = false, ...kafka } = {}) {
    return [forwardTo(kafkaUpstream(this.client), { stamps, kafka: { ...KAFKA_DEFAULTS, ...kafka } })];
  }

  /** Appends one batch with seven keys. `change` returns other fields for a record. */
  async produce(count: number, change = (_offset: number) => ({})): Promise<void> {
    const records = Array.from({ length: count }, () => {
      const offset = this.produced.push(String(this.produced.length)) - 1;
      return { key: `k${offset % 7}`, value: String(offset), ...change(offset) };
    });
    await this.edge.produceBatch(buildBatch(records));
  }

  /** Kafka stores each batch, but the responses of these partitions are lost. */
  loseResponses(isLost = (_partition: number) => true): void {
    this.client.respond = ({ partition }, append) => {
      const code = append();
      return isLost(partition) ? LOST_RESPONSE : responseOf(code);
    };
  }

  /** Ends all faults, and waits until the forward has sent everything. */
  async drain() {
    this.client.isDown = false;
    this.loseResponses(() => false);
    for (let seconds = 0; seconds < 120; seconds++) {
      const status = await this.edge.status();
      if (status.state === 'idle') return status;
      await this.edge.advance(1000);
    }
    throw new Error(`the forward did not drain: ${JSON.stringify(await this.edge.status())}`);
  }

  /** Checks that Kafka has the records in order for each key, and returns the number of duplicates. */
  duplicates(missing: readonly number[] = [], records: readonly KafkaRecord[] = this.kafka.records): number {
    const offsets = records.map(({ value }) => Number.parseInt(value!, 10));
    const firsts = [...new Set(offsets)];
    const expected = this.produced.map(Number).filter((offset) => !missing.includes(offset));
    assert.equal(
      firsts.toSorted((a, b) => a - b),
      expected,
    );
    const last = new Map<string | null, number>();
    for (const offset of firsts) {
      const { key } = records[offsets.indexOf(offset)]!;
      assert.ok(offset > (last.get(key) ?? -1), `offset ${offset} arrived after ${last.get(key)}`);
      last.set(key, offset);
    }
    return offsets.length - firsts.length;
  }

  get producerIds(): (string | undefined)[] {
    return [...new Set(this.client.attempts.map(({ producer }) => producer?.id))];
  }
}

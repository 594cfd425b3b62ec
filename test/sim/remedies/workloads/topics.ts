// A table with ordered compaction. Kafka's consumers must reach its end, and find each key at its original offset.
import { KafkaCode } from '../../../../src/kafka-wire/errors.ts';
import { FETCH } from '../../../../src/kafka/requests/fetch.ts';
import { ControlType } from '../../../../src/replica/control.ts';
import { COMPACTION_LAG } from '../../../../src/replica/modules/kafka/compaction-lag.ts';
import { KAFKA_TOPIC_MARK } from '../../../../src/replica/modules/kafka/kafka-topic.ts';
import { RECORD_ORDER } from '../../../../src/replica/modules/kafka/record-order.ts';
import { KAFKA_TOPIC } from '../../../../src/wire/operations/compaction.ts';
import { decodeCompacted, type DecodedRecord } from '../../../kafka/support/batches.ts';
import { fetchRequest } from '../../../kafka/support/client.ts';
import type { Footprint } from '../loss.ts';
import type { Recorder } from '../recorder.ts';
import { askKafka, latestValue, stateOf } from '../requests.ts';
import type { Client, RemedySite } from '../site.ts';
import type { Branch } from '../workload.ts';
import { TABLE_KEYS, TableWorkload } from './tables.ts';

export class TopicWorkload extends TableWorkload {
  override readonly log = 'changelog';
  override readonly modules = [KAFKA_TOPIC_MARK, RECORD_ORDER, COMPACTION_LAG];
  #definition: Footprint = new Map();

  override async resume(branch: Branch): Promise<void> {
    const { client, facts, loss } = branch;
    const { isMarked, lags } = await client.invoke(KAFKA_TOPIC, { log: this.log, setsMark: 0 });
    facts.add("Kafka's mark", isMarked, { definitions: loss.erases(this.#definition) });
    facts.add('the minimum lag', lags?.minLagMs ?? 0, { definitions: loss.erases(this.#definition) });
    await this.#mark(client);
    await super.resume(branch);
  }

  protected override async define(recorder: Recorder): Promise<void> {
    await super.define(recorder);
    this.#definition = await recorder.track(() => this.#mark(recorder.client));
  }

  protected override async observe(branch: Branch, moment: string): Promise<void> {
    await super.observe(branch, moment);
    const { site, facts, loss } = branch;
    const records = await this.#fetchAll(site);
    // A manifest decodes as an ignored entry.
    const lacksOrder =
      loss.hitsModule(RECORD_ORDER) ||
      loss.destroyed.some(
        ({ control, records }) => control?.type === ControlType.IGNORED || records[0]?.copy,
      );
    facts.add(`Kafka's probe after ${moment}`, latestValue(records, 'probe'));
    for (const key of TABLE_KEYS) {
      const value = latestValue(records, key);
      const keys = loss.revertsKey(key, value);
      const offset = value === null ? null : records.findLast((record) => String(record.key) === key)!.offset;
      facts.add(`Kafka's ${key} after ${moment}`, value, { keys });
      facts.add(`Kafka's offset of ${key} after ${moment}`, offset, { keys, 'Kafka order': lacksOrder });
    }
  }

  #mark(client: Client): Promise<unknown> {
    return client.invoke(KAFKA_TOPIC, { log: this.log, setsMark: 1, lags: { minLagMs: 100, maxLagMs: 0 } });
  }

  /** The consumer skips each offset that is reported as corrupt or deleted. */
  async #fetchAll(site: RemedySite): Promise<DecodedRecord[]> {
    const found: DecodedRecord[] = [];
    let [offset, code] = [0, 0];
    await site.until(
      () => `Kafka's Fetch gets past offset ${offset} (error ${code})`,
      async () => {
        const end = (await stateOf(site.client, this.log)).nextOffset;
        while (offset < end) {
          const result = (await askKafka(site, FETCH, fetchRequest({ [this.log]: offset }))).topics[0]!
            .partitions[0]!;
          code = result.error;
          const skips = code === KafkaCode.CORRUPT_MESSAGE || code === KafkaCode.OFFSET_OUT_OF_RANGE;
          const { records, nextOffset = offset + Number(skips) } = decodeCompacted(result.records);
          if (nextOffset === offset) return code === KafkaCode.NONE && offset >= result.highWatermark;
          found.push(...records.filter((record) => record.offset >= offset));
          offset = nextOffset;
        }
        return true;
      },
    );
    return found;
  }
}

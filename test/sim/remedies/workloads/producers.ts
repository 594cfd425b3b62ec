// Four senders that rely on deduplication: a named producer, Kafka's producer, idempotency keys and an origin cursor.
// After the remedy they resend their records. A record must be stored again only if it was cut from the log's end.
import { KafkaCode } from '../../../../src/kafka-wire/errors.ts';
import { PRODUCE } from '../../../../src/kafka/requests/produce.ts';
import { ORIGINS } from '../../../../src/replica/modules/forwards/origins.ts';
import { SENDERS } from '../../../../src/replica/modules/forwards/senders.ts';
import { KEYS } from '../../../../src/replica/modules/idempotency/keys.ts';
import { GROWTH_LOCK } from '../../../../src/replica/modules/kafka/growth.ts';
import { KAFKA_PRODUCERS } from '../../../../src/replica/modules/kafka/kafka-producers.ts';
import { buildBatch } from '../../../../src/wire/batch.ts';
import { ANY_REQUEST, digestOf } from '../../../../src/wire/idempotency.ts';
import { NONE } from '../../../../src/wire/limits.ts';
import { CHECK_GROWTH, GrowthStep } from '../../../../src/wire/operations/topics.ts';
import { encodeBatch } from '../../../kafka/support/batches.ts';
import { produceRequest } from '../../../kafka/support/client.ts';
import { demand } from '../../core/failure.ts';
import type { Label } from '../facts.ts';
import type { Footprint, Version } from '../loss.ts';
import type { Recorder } from '../recorder.ts';
import {
  append,
  askKafka,
  countOf,
  create,
  INIT_PRODUCER,
  outcomeOf,
  readValues,
  stateOf,
} from '../requests.ts';
import type { RemedySite } from '../site.ts';
import type { Branch, Workload } from '../workload.ts';

const LOG = 'orders';
const ORIGIN = 'shop';

interface Sender {
  readonly label: Label;
  readonly sent: Version<string>[];
  /** Sends its record with this sequence number, and resolves with 'OK' or the reason for a refusal. */
  send(site: RemedySite, sequence: number, value: string): Promise<string>;
}

export class ProducerWorkload implements Workload {
  readonly log = LOG;
  readonly modules = [KEYS, ORIGINS, SENDERS, KAFKA_PRODUCERS, GROWTH_LOCK];
  #producer = { producerId: 0, epoch: 0 };
  #registration: Footprint = new Map();
  readonly #senders: readonly Sender[] = [
    {
      label: 'producers',
      sent: [],
      send: ({ client }, seq, value) => outcomeOf(append(client, LOG, { value }, { ...this.#producer, seq })),
    },
    { label: 'Kafka', sent: [], send: sendThroughKafka },
    { label: 'idempotency keys', sent: [], send: sendWithKey },
    { label: 'origin cursors', sent: [], send: sendWithCursor },
  ];

  async build(recorder: Recorder): Promise<void> {
    const { site, client } = recorder;
    await create(client, LOG);
    await recorder.track(() => client.invoke(CHECK_GROWTH, { log: LOG, step: GrowthStep.BEGIN }));
    this.#registration = await recorder.track(async () => {
      this.#producer = await client.invoke(INIT_PRODUCER, { log: LOG, name: 'checkout' });
    });
    const steps = this.#senders.map(({ sent, send, label }) => async () => {
      const value = recorder.newValue();
      const footprint = await recorder.track(async () => {
        const outcome = await send(site, sent.length, value);
        demand(outcome === 'OK', 'unavailable', () => `${label}: ${outcome}`);
      });
      sent.push({ value, footprint });
    });
    // Kafka's deduplication covers five batches.
    await recorder.shuffle(3, 5, steps);
  }

  async resume({ site, client, loss, facts }: Branch): Promise<void> {
    const { nextOffset } = await stateOf(client, LOG);
    for (const { label, sent, send } of this.#senders) {
      for (const [sequence, { value }] of sent.entries()) await send(site, sequence, value);
      const next = await send(site, sent.length, `<next of ${label}>`);
      const isUnknown = label === 'producers' && loss.erasesReceipt(this.#registration) && next !== 'OK';
      facts.add(`the next append with ${label}`, next, { producers: isUnknown });
      const values = await readValues(client, LOG);
      facts.add(`the next record with ${label}`, countOf(values, `<next of ${label}>`), {
        producers: isUnknown,
      });
      for (const [i, { value }] of sent.entries()) {
        const count = countOf(values, value);
        // Any later sequence number also proves that the log has this record.
        const receipts = sent.slice(i, label === 'idempotency keys' ? i + 1 : Infinity);
        facts.add(`the count of ${value}, resent with ${label},`, count, {
          records: count === 0 && loss.hasRecord(value, isUnknown ? Infinity : nextOffset),
          [label]: count === 2 && receipts.every(({ footprint }) => loss.erasesReceipt(footprint)),
        });
      }
    }
  }

  async probe({ site, client, facts }: Branch, value: string): Promise<void> {
    const { producerId, epoch, nextSeq } = await client.invoke(INIT_PRODUCER, { log: LOG, name: 'checkout' });
    for (let attempt = 0; attempt < 2; attempt++) {
      await append(client, LOG, { value }, { producerId, epoch, seq: nextSeq });
      await sendWithKey(site, 0, value);
    }
    for (const { label, sent, send } of this.#senders) await send(site, sent.length, `<next of ${label}>`);
    const values = await readValues(client, LOG);
    facts.add(`the count of ${value}`, countOf(values, value));
    const repeated = this.#senders.filter(({ label }) => countOf(values, `<next of ${label}>`) > 1);
    facts.add(
      `the repeated senders at ${value}`,
      repeated.map(({ label }) => label),
    );
  }
}

async function sendThroughKafka(site: RemedySite, sequence: number, value: string): Promise<string> {
  const request = produceRequest(LOG, encodeBatch([value], { producerId: 7, sequence }));
  let code: number = KafkaCode.NONE;
  await site.until("Kafka's Produce finds a leader", async () => {
    code = (await askKafka(site, PRODUCE, request))!.topics[0]!.partitions[0]!.error;
    return code !== KafkaCode.NOT_LEADER_OR_FOLLOWER;
  });
  return code === KafkaCode.NONE ? 'OK' : `Kafka's error ${code}`;
}

function sendWithKey({ client }: RemedySite, _sequence: number, value: string): Promise<string> {
  const keyed = { idempotencyKey: digestOf(value), fingerprint: ANY_REQUEST, batch: buildBatch([{ value }]) };
  return outcomeOf(client.call((logs) => logs.appendOnce({ log: LOG }, [keyed])));
}

function sendWithCursor({ client }: RemedySite, sequence: number, value: string): Promise<string> {
  const move = { origin: ORIGIN, expected: sequence || NONE, next: sequence + 1, check: Buffer.alloc(0) };
  return outcomeOf(
    client.call((logs) => logs.appendOrigin({ log: LOG }, { ...move, batch: buildBatch([{ value }]) })),
  );
}

// Resends dead letters to Kafka, each as a batch of its own, with a producer id that the rounds do not use.
//
// Invariants: as for a round, the batch is committed before it is sent, and a stored producer id only retries its stored
// batch. The digest ties that batch to one dead letter and its content.
import { type LetterBatch, Partitioner } from '../../../replica/modules/forwards/kafka-rounds.ts';
import type { Chunk } from '../../../replica/records/chunk.ts';
import { assert } from '../../../wire/assert.ts';
import { Writer } from '../../../wire/bytes.ts';
import { digestOf } from '../../../wire/idempotency.ts';
import { encodeRecord } from '../../../wire/record.ts';
import type { OwnLetter } from '../dead-letters/letter-format.ts';
import { DELIVERED, type Outcome, unanswered } from '../http-target/http-outcome.ts';
import type { LetterSender } from '../redrive/senders.ts';
import { ForwardError } from '../retries.ts';
import type { BatchResponse } from './client.ts';
import { isSameDestination, partitionOf, placementAt } from './placement.ts';
import type { Producer } from './producer.ts';
import { attemptOf, RecordRange } from './records.ts';
import { failureOf, rejectionOf, verdictOf } from './responses.ts';
import type { KafkaSession, Topic } from './session.ts';

export class KafkaLetterSender implements LetterSender {
  readonly parallel = 1;
  readonly #session: KafkaSession;
  /** Set only while Kafka has acknowledged every batch of this producer. */
  #producer: Producer | null = null;
  /** Whether Kafka may have the stored batch, and it has not been counted as repeated since. */
  #isInDoubt = true;

  constructor(session: KafkaSession) {
    this.#session = session;
  }

  get unfinished(): number | undefined {
    return this.#session.stored.letter?.letter;
  }

  /** Kafka cannot be asked which records it has, but it recognizes the retry of the stored batch. */
  lastSent(): Promise<null> {
    return Promise.resolve(null);
  }

  async send(letter: OwnLetter): Promise<Outcome> {
    try {
      return await this.#send(letter);
    } catch (error) {
      if (!(error instanceof ForwardError)) throw error;
      return unanswered(error);
    }
  }

  async #send(letter: OwnLetter): Promise<Outcome> {
    const session = this.#session;
    const topic = await session.topic();
    const { records, digest } = rangeOf(letter);
    const stored = session.stored.letter;
    const isStored = stored?.digest === digest;
    // A skipped record may have been in a batch that Kafka has stored.
    const mayBeInKafka = isStored ? this.#isInDoubt : letter.reason === 'skipped';
    const isRetry = isStored && this.#canRetry(stored, topic);
    const producer = isRetry ? null : await this.#open(letter.letter, digest, records, topic, mayBeInKafka);
    const batch = session.stored.letter!;
    if (this.#isInDoubt && !session.recognizesRetry(batch, records.timeMs)) this.#countRepeat();
    await session.commit();
    assert(session.committed.letter?.digest === digest, 'a dead letter is committed before it is sent');
    const encoding = session.encodingFor(topic, batch);
    const { retimed, ...encoded } = records.encode([records.start], 0, encoding);
    const { destination, partition, sequence } = batch;
    const [response] = await session.produce(destination, batch.producer, [
      { ...encoded, partition, sequence },
    ]);
    if (verdictOf(response!) === 'acknowledged') this.#producer = producer;
    const isLowered = session.lowersAfter(response!, encoded.maxTimestamp - encoding.nowMs, topic);
    return this.#settle(partition, response!, retimed, isLowered);
  }

  #canRetry({ destination, partition, producer }: LetterBatch, topic: Topic): boolean {
    const isIdUsable = producer === null || this.#session.settings.isIdempotent;
    return (
      isIdUsable && partition < topic.hasLeader.length && isSameDestination(destination, topic.destination)
    );
  }

  /** Stores a new batch, and returns its producer. */
  async #open(
    letter: number,
    digest: string,
    records: RecordRange,
    topic: Topic,
    mayBeInKafka: boolean,
  ): Promise<Producer> {
    const session = this.#session;
    const { destination, hasLeader } = topic;
    const known = this.#producer;
    this.#producer = null;
    const producer = known?.canSendTo(destination) ? known : await session.newProducer(destination);
    const placement = placementAt(records.start, Partitioner[session.settings.partitioner], hasLeader);
    const partition = partitionOf(records.reader, placement);
    const sequence = producer.take(partition, 1);
    const attempt = { ...attemptOf(session.encodingFor(topic)), producer: producer.id };
    const batch = { letter, digest, destination, ...attempt, partition, sequence };
    session.store({ letter: batch, possiblyRepeated: Number(mayBeInKafka) });
    this.#isInDoubt = false;
    return producer;
  }

  #countRepeat(): void {
    this.#session.store({ possiblyRepeated: 1 });
    this.#isInDoubt = false;
  }

  #settle(partition: number, response: BatchResponse, retimed: number, isLowered: boolean): Outcome {
    const verdict = verdictOf(response);
    // An acknowledged dead letter is sent again if the queue's commit fails, so its batch stays stored.
    this.#isInDoubt ||= verdict === 'unknown' || verdict === 'acknowledged';
    if (verdict === 'acknowledged') {
      if (retimed > 0) this.#session.store({ retimed });
      return DELIVERED;
    }
    if (verdict === 'refused' || verdict === 'unsequenced')
      this.#session.store({ letter: null, possiblyRepeated: Number(this.#isInDoubt) });
    if (verdict === 'refused' && !isLowered && response.kind === 'response')
      return { kind: 'rejected', rejection: rejectionOf(response) };
    return { kind: 'failed', failure: failureOf(partition, response), status: null, isOverload: false };
  }
}

/** Returns a range in which the dead letter's record is selected. */
function rangeOf({ letter, deadAt, record }: OwnLetter): { records: RecordRange; digest: string } {
  const { offset, appendTime, key, value, headers, clientTime } = record;
  const w = new Writer();
  encodeRecord(w, { key, value, headers, clientTime });
  const body = w.view();
  const stored = { appendTime, term: 0, body, start: 0, end: body.length, fault: '' };
  const chunk: Chunk = { first: offset, end: offset + 1, bytes: body.length, fault: '', at: () => stored };
  const records = new RecordRange(offset, offset + 1, [chunk]);
  records.seek(offset);
  return { records, digest: digestOf(`${letter} ${deadAt} ${offset}`, body).toString('hex') };
}

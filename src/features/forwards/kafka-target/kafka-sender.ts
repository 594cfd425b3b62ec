// Sends a log's records to a topic of Kafka, one round at a time (rounds.ts).
//
// Invariants:
// - A stored producer id only finishes its stored round. New rounds use an id that this sender has requested.
// - After a round in which any batch was not acknowledged, that id is dropped.
// - A record becomes a dead letter only if Kafka has refused it alone, while it was at the position.
import { isDeepStrictEqual } from 'node:util';
import { KafkaCode } from '../../../kafka-wire/errors.ts';
import type { ForwardRow } from '../../../replica/modules/forwards/forwards.ts';
import { Partitioner, recordsAhead, type Span } from '../../../replica/modules/forwards/kafka-rounds.ts';
import { LogRecords } from '../../../replica/records/log-records.ts';
import { UnreadableError } from '../../../replica/records/unpack.ts';
import { assert } from '../../../wire/assert.ts';
import { ignoreError, ProtocolError } from '../../../wire/errors.ts';
import { ForwardError } from '../retries.ts';
import type { Idle, Sender, SenderParts } from '../sender.ts';
import { TRIMMED } from '../source.ts';
import { placementAt } from './placement.ts';
import type { Producer } from './producer.ts';
import { type RecordRange, readRange } from './records.ts';
import { failureOf, hasKafkaCode, rejectionOf } from './responses.ts';
import {
  abandonRound,
  type Batch,
  closeRound,
  type Flight,
  openRound,
  type Remainder,
  resumeRound,
  roundApplies,
  spanApplies,
} from './rounds.ts';
import type { KafkaSession, Topic } from './session.ts';
import type { RoundSizing } from './sizing.ts';

/** A round keeps its own records, so the cache only needs the chunk in which the next round begins. */
const CHUNKS_MAX = 2;

export class KafkaSender implements Sender {
  /** Always false, because `step` awaits its requests. */
  readonly isBusy = false;
  readonly #parts: SenderParts;
  readonly #session: KafkaSession;
  readonly #sizing: RoundSizing;
  readonly #log: LogRecords;
  #producer: Producer | null = null;
  /** The stored round, once its records have been read. */
  #flight: Flight | null = null;
  #hasWarnedOfRetention = false;

  constructor(parts: SenderParts, session: KafkaSession, sizing: RoundSizing) {
    this.#parts = parts;
    this.#session = session;
    this.#sizing = sizing;
    this.#log = new LogRecords(parts.replica, { chunksMax: CHUNKS_MAX });
  }

  /** Called once, before the first step. */
  begin({ name: forward, position, formerOrigins: [former] }: ForwardRow): void {
    const { span } = this.#session.stored;
    if (span?.round != null) this.#session.noteProducer(span.destination, span.round.producer);
    // The original of a restored log may have sent its backlog. That cannot be known, so these records are not counted.
    if (former === undefined || position >= former.end) return;
    const { context, name: log } = this.#parts.replica;
    context.logEvent('warn', 'forward may repeat records', { forward, log, records: former.end - position });
  }

  async step(row: ForwardRow): Promise<Idle | null> {
    const { replica, backoff, position, maySend } = this.#parts;
    if (row.position < replica.logStart) throw new UnreadableError(replica.logStart, TRIMMED);
    if (backoff.isPausing) return { untilMs: backoff.untilMs, wantsRecords: false };
    try {
      const topic = await this.#session.topic();
      return position.isAt(row) ? await this.#work(row, topic) : null;
    } catch (error) {
      if (!(error instanceof ForwardError)) throw error;
      if (maySend()) backoff.failed(error);
      return null;
    }
  }

  async #work(row: ForwardRow, topic: Topic): Promise<Idle | null> {
    const { replica, backoff } = this.#parts;
    const { span } = this.#session.stored;
    if (span !== null && !spanApplies(span, row, topic)) this.#discard(row, span);
    else if (span?.round != null && !this.#canFinish(span, row, topic)) this.#abandon(row, span);
    else if (this.#flight !== null) await this.#send(row, topic, this.#flight);
    else if (span?.round != null) await this.#resume(row, topic, span);
    else if (row.position < replica.committedEnd) await this.#open(row, topic, span);
    else {
      backoff.succeeded();
      return { untilMs: topic.untilMs, wantsRecords: true };
    }
    return null;
  }

  #canFinish(span: Span, row: ForwardRow, topic: Topic): boolean {
    // A service without idempotence may reject the stored id forever.
    const isIdUsable = span.round!.producer === null || this.#session.settings.isIdempotent;
    return isIdUsable && roundApplies(span, row, topic);
  }

  /** Forgets the round, its producer id and the marks, so that every record from the position on is sent. */
  #discard(row: ForwardRow, span: Span): void {
    const possiblyRepeated = recordsAhead(span, Math.max(span.start, row.position));
    this.#session.store({ span: null, possiblyRepeated });
    this.#flight = null;
    this.#producer = null;
  }

  /** Ends a round that cannot be finished, and keeps the marks. */
  #abandon(row: ForwardRow, span: Span): void {
    const flight = this.#flight;
    this.#producer = null;
    this.#commit(
      row,
      flight === null ? abandonRound(span, span.round!, row.position) : closeRound(flight, row.position),
    );
  }

  async #resume(row: ForwardRow, topic: Topic, span: Span): Promise<void> {
    const round = span.round!;
    assert(this.#producer === null, 'a sender that has opened a round never resumes one');
    assert(round.end <= this.#parts.replica.committedEnd, 'a round has only committed records');
    const records = await readRange(this.#log, span.start, round.end, Infinity);
    if (!this.#parts.position.isAt(row)) return;
    this.#flight = resumeRound(span, round, records, this.#session.encodingFor(topic, round));
    if (this.#flight === null) this.#abandon(row, span);
  }

  async #open(row: ForwardRow, topic: Topic, span: Span | null): Promise<void> {
    if (this.#producer?.canSendTo(topic.destination) !== true) {
      this.#producer = null;
      this.#producer = await this.#session.newProducer(topic.destination);
    }
    const records = await this.#read(row.position, span, topic);
    if (!this.#parts.position.isAt(row) || !this.#parts.maySend()) return;
    const flight = this.#plan(row, topic, span, records);
    this.#commit(row, { position: row.position, span, possiblyRepeated: 0, retimed: 0 }, flight);
  }

  #read(start: number, span: Span | null, topic: Topic): Promise<RecordRange> {
    const end = Math.min(span?.end ?? Infinity, this.#parts.replica.committedEnd);
    const { roundSizeMax, batchSizeMax } = this.#sizing.limits(topic.batchSizeMax);
    return readRange(this.#log, start, end, Math.min(roundSizeMax, batchSizeMax * topic.hasLeader.length));
  }

  /** Plans a round at the start of `records`: inside `rest` if there is one, and otherwise with a new placement. */
  #plan({ origin }: ForwardRow, topic: Topic, rest: Span | null, records: RecordRange): Flight {
    const { start } = records;
    const { destination, hasLeader, batchSizeMax } = topic;
    const span = rest ?? {
      origin,
      destination,
      start,
      end: Infinity,
      placement: placementAt(start, Partitioner[this.#session.settings.partitioner], hasLeader),
      marks: [],
      round: null,
    };
    const encoding = this.#session.encodingFor(topic);
    return openRound(
      { ...span, destination, start },
      records,
      this.#producer!,
      this.#sizing.limits(batchSizeMax),
      encoding,
    );
  }

  /** Advances the position and stores the next round, in one entry. */
  #commit(
    row: ForwardRow,
    { position: next, span, ...counts }: Remainder,
    flight: Flight | null = null,
  ): void {
    const { position, replica } = this.#parts;
    assert(position.isAt(row) && next >= row.position, 'a round ends at or after the current position');
    // If the log refuses the change, the sequence numbers that the new round has taken stay unused.
    const producer = this.#producer;
    this.#producer = null;
    replica.modules.flushNow();
    const opened = flight && {
      span: flight.span,
      topic: { destination: flight.span.destination, partitionCount: flight.span.placement.partitionCount },
    };
    this.#session.store({ span, ...counts, ...opened });
    if (next > row.position) position.advance(row, next);
    this.#producer = producer;
    this.#flight = flight;
  }

  async #send(row: ForwardRow, topic: Topic, flight: Flight): Promise<void> {
    const { position, backoff, clockMs } = this.#parts;
    const pending = flight.batches.filter(({ isPending }) => isPending);
    this.#countRepeats(flight, pending);
    await this.#session.commit();
    // The description may have become stale during a long wait for the commit.
    if (!position.isAt(row) || clockMs() >= topic.untilMs) return;
    const startMs = clockMs();
    if (pending.length > 0) await this.#attempt(topic, flight, pending);
    const failed = flight.batches.find(({ isPending }) => isPending);
    if (failed !== undefined) return this.#fail(failed);
    if (flight.batches.some(({ verdict }) => verdict !== 'acknowledged'))
      return this.#split(row, topic, flight);
    backoff.succeeded();
    if (flight.batches.length > 0) this.#parts.refusals.accepted();
    this.#sizing.delivered(
      flight.batches,
      flight.span.round.end,
      Math.max(clockMs(), backoff.askedUntilMs) - startMs,
    );
    await this.#continue(row, topic, flight);
  }

  /** Counts the records of the retries that Kafka may store a second time. The count commits before they are sent. */
  #countRepeats({ span }: Flight, pending: readonly Batch[]): void {
    const session = this.#session;
    const repeats = pending.filter(
      (batch) => batch.isInDoubt && !session.recognizesRetry(span.round, batch.newestMs),
    );
    if (repeats.length === 0) return;
    session.store({ possiblyRepeated: repeats.reduce((sum, { offsets }) => sum + offsets.length, 0) });
    for (const batch of repeats) batch.isInDoubt = false;
  }

  async #attempt(topic: Topic, { span, records }: Flight, pending: readonly Batch[]): Promise<void> {
    const session = this.#session;
    assert(isDeepStrictEqual(session.committed.span, span), 'a round is committed before it is sent');
    const encoding = session.encodingFor(topic, span.round);
    const outgoing = pending.map((batch) => {
      const { retimed, ...encoded } = records.encode(batch.offsets, batch.size, encoding);
      batch.retimed = retimed;
      batch.aheadMs = encoded.maxTimestamp - encoding.nowMs;
      return { ...encoded, partition: batch.partition, sequence: batch.sequence };
    });
    if (pending.some(({ retimed }) => retimed > 0)) this.#warnOfRetention(topic);
    const responses = await session.produce(span.destination, span.round.producer, outgoing);
    for (const [at, batch] of pending.entries()) batch.receive(responses[at]!);
    const gap = pending.find(
      ({ response, sequence, wasInDoubt }) =>
        sequence > 0 && !wasInDoubt && hasKafkaCode(response, KafkaCode.OUT_OF_ORDER_SEQUENCE_NUMBER),
    );
    if (gap !== undefined) this.#warnOfGap(topic, gap);
  }

  #fail({ partition, response }: Batch): void {
    if (this.#parts.maySend()) this.#parts.backoff.failed(failureOf(partition, response!));
  }

  /** Ends an acknowledged round, and opens the next one with the same commit if it can. */
  async #continue(row: ForwardRow, topic: Topic, flight: Flight): Promise<void> {
    const { position, replica, maySend } = this.#parts;
    const rest = closeRound(flight, row.position);
    const canOpen =
      rest.position < replica.committedEnd && this.#producer?.canSendTo(topic.destination) === true;
    // After a failed read, the next step reads again and reports the problem.
    const records = canOpen
      ? await this.#read(rest.position, rest.span, topic).catch(
          ignoreError([UnreadableError, ProtocolError], null),
        )
      : null;
    if (!position.isAt(row)) return;
    const isReady = records !== null && maySend() && records.seek(records.start) === '';
    this.#commit(row, rest, isReady ? this.#plan(row, topic, rest.span, records) : null);
  }

  /** Ends a round in which every batch has a final response, but not all were acknowledged. */
  #split(row: ForwardRow, topic: Topic, flight: Flight): void {
    const { position, refusals, backoff } = this.#parts;
    this.#producer = null;
    if (!position.isAt(row)) return;
    const rest = closeRound(flight, row.position);
    const first = flight.batches.find(({ verdict }) => verdict !== 'acknowledged')!;
    const { offsets, response } = first;
    assert(offsets[0] === rest.position, 'the position stops at the first record that was not acknowledged');
    this.#commit(row, rest);
    if (first.verdict !== 'refused' || response?.kind !== 'response') {
      this.#fail(first);
      return;
    }
    backoff.succeeded();
    if (this.#session.lowersAfter(response, first.aheadMs, topic)) return;
    this.#sizing.refused(first);
    if (offsets.length > 1) return;
    const rejection = rejectionOf(response);
    refusals.count(rejection);
    position.giveUp(position.row, { next: rest.position + 1, ...rejection });
  }

  /** The partition had acknowledged every earlier sequence number of this producer, and now expects one of them. */
  #warnOfGap({ destination }: Topic, { partition }: Batch): void {
    this.#parts.failures.warn(
      'Kafka has lost records of a forward',
      `partition ${partition} of ${destination.topic} lacks records that it has acknowledged, as after an unclean leader election`,
      this.#session.resendAdvice,
    );
  }

  #warnOfRetention({ rules, destination }: Topic): void {
    if (!rules.isRetentionAssumed || this.#hasWarnedOfRetention) return;
    this.#hasWarnedOfRetention = true;
    this.#parts.failures.warn(
      'forward cannot read the retention of its topic',
      `the forward assumes that ${destination.topic} keeps records for only ten minutes, so it raises the timestamps of older records`,
      "Grant the forward's user DescribeConfigs on the topic",
    );
  }
}

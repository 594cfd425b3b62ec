// The rules of rounds: which records go into the next one, and what remains when it ends. Pure.
//
// Invariants:
// - A round is committed before it is sent, and a retry has exactly the committed batches.
// - The position passes a record only after the record's partition has acknowledged it.
// - A mark refers to the placement of its span, so that placement does not change while the span exists.
import type { ForwardRow } from '../../../replica/modules/forwards/forwards.ts';
import type { Mark, Round, Span } from '../../../replica/modules/forwards/kafka-rounds.ts';
import { UnreadableError } from '../../../replica/records/unpack.ts';
import { assert } from '../../../wire/assert.ts';
import type { BatchResponse, TopicDescription } from './client.ts';
import { isSameDestination, partitionOf } from './placement.ts';
import type { Producer } from './producer.ts';
import { attemptOf, type Encoding, type RecordRange } from './records.ts';
import { type Verdict, verdictOf } from './responses.ts';

/** This keeps a span within the size of one change. */
const ROUND_PARTITIONS_MAX = 512;

/** A round always gets its first record, and a batch too, whatever their sizes. */
export interface RoundLimits {
  readonly roundSizeMax: number;
  readonly batchSizeMax: number;
  readonly batchRecordsMax: number;
}

const NO_LIMITS: RoundLimits = { roundSizeMax: Infinity, batchSizeMax: Infinity, batchRecordsMax: Infinity };

/** The records of a round that go to one partition, and what is known about their delivery. */
export class Batch {
  readonly partition: number;
  readonly offsets: number[] = [];
  sequence = 0;
  /** The estimated size in Kafka's encoding. */
  size = 0;
  /** The highest original timestamp. */
  newestMs = 0;
  /** The response to the last attempt. */
  response: BatchResponse | null = null;
  /** True if an attempt may have stored the batch, and its records have not been counted as repeated since. */
  isInDoubt = false;
  /** Like `isInDoubt`, but never reset. */
  wasInDoubt = false;
  /** How far the highest timestamp of the last attempt was ahead. */
  aheadMs = 0;
  /** The number of timestamps that the last attempt replaced. */
  retimed = 0;

  constructor(partition: number) {
    this.partition = partition;
  }

  get verdict(): Verdict | null {
    return this.response && verdictOf(this.response);
  }

  /** Whether the batch must be sent, or sent again, under its round's producer id. */
  get isPending(): boolean {
    const { verdict } = this;
    return verdict === null || verdict === 'not stored' || verdict === 'unknown';
  }

  receive(response: BatchResponse): void {
    assert(this.isPending, 'a batch is not sent again after a final response');
    this.response = response;
    if (this.verdict === 'unknown') this.doubt();
  }

  doubt(): void {
    this.isInDoubt = true;
    this.wasInDoubt = true;
  }
}

/** A round with its records. The batches are sorted by their first offsets. */
export interface Flight {
  readonly span: Span & { readonly round: Round };
  readonly records: RecordRange;
  readonly batches: readonly Batch[];
}

/** What is left of a span after its round. */
export interface Remainder {
  /** Kafka has acknowledged the records from the forward's position up to here. */
  readonly position: number;
  /** Has no round. Null if the position has reached the span's end. */
  readonly span: Span | null;
  /** The records that will be sent under another producer id although Kafka may have them. */
  readonly possiblyRepeated: number;
  readonly retimed: number;
}

/**
 * Whether the placement and marks of a span still hold. They survive a move forward, which changes neither the record at
 * an offset nor what Kafka has acknowledged. A move back, a restore and a lost end of the log all change the origin.
 */
export function spanApplies(span: Span, row: ForwardRow, topic: TopicDescription): boolean {
  const isInside = span.origin === row.origin && row.position >= span.start && row.position < span.end;
  const hasPartitions = span.placement.partitionCount <= topic.hasLeader.length;
  return isInside && hasPartitions && isSameDestination(span.destination, topic.destination);
}

/** Whether the stored round can be finished. After any move, its batches would have other boundaries. */
export function roundApplies(span: Span, row: ForwardRow, topic: TopicDescription): boolean {
  return row.position === span.start && spanApplies(span, row, topic);
}

/** Takes records until a limit is reached, and leaves out those that a mark covers. @throws UnreadableError */
function assign(
  span: Span,
  records: RecordRange,
  limits: RoundLimits,
  encoding: Encoding,
): { end: number; batches: Batch[] } {
  assert(records.start === span.start, 'a round begins at the position');
  const doneUntil = new Map(span.marks.map(({ partition, end }) => [partition, end]));
  const batches = new Map<number, Batch>();
  const last = Math.min(span.end, records.end);
  let end = span.start;
  for (let roundSize = 0; end < last && roundSize < limits.roundSizeMax; end++) {
    const fault = records.seek(end);
    if (fault !== '' && end === span.start) throw new UnreadableError(end + 1, fault);
    if (fault !== '') break;
    const partition = partitionOf(records.reader, span.placement);
    if (end < (doneUntil.get(partition) ?? 0)) continue;
    const size = records.encodedSize(encoding);
    let batch = batches.get(partition);
    if (batch === undefined) {
      if (batches.size === ROUND_PARTITIONS_MAX) break;
      batch = new Batch(partition);
      batches.set(partition, batch);
    } else if (batch.size + size > limits.batchSizeMax || batch.offsets.length >= limits.batchRecordsMax)
      break;
    batch.offsets.push(end);
    batch.size += size;
    batch.newestMs = Math.max(batch.newestMs, records.timeMs);
    roundSize += size;
  }
  return { end, batches: [...batches.values()] };
}

/**
 * Plans the next round, and takes its sequence numbers. A new span has the end Infinity, and gets that of the round.
 * @throws UnreadableError if the record at the position cannot be read
 */
export function openRound(
  span: Span,
  records: RecordRange,
  producer: Producer,
  limits: RoundLimits,
  encoding: Encoding,
): Flight {
  assert(span.round === null, 'one round is in flight');
  assert(producer.canSendTo(span.destination), 'a producer id is used only where it was assigned');
  const { end, batches } = assign(span, records, limits, encoding);
  assert(end > span.start, 'a round has a record');
  for (const batch of batches) batch.sequence = producer.take(batch.partition, batch.offsets.length);
  const stored = batches.map(({ partition, sequence, offsets }) => ({
    partition,
    sequence,
    count: offsets.length,
  }));
  const round = { end, ...attemptOf(encoding), producer: producer.id, batches: stored };
  return { span: { ...span, end: span.end === Infinity ? end : span.end, round }, records, batches };
}

/**
 * Rebuilds a round that an earlier leader or process has stored. Returns null if the records no longer yield the same
 * batches, because some have become unreadable. @throws UnreadableError as `openRound` does
 */
export function resumeRound(
  span: Span,
  round: Round,
  records: RecordRange,
  encoding: Encoding,
): Flight | null {
  const { end, batches } = assign({ ...span, end: round.end }, records, NO_LIMITS, encoding);
  const matches = ({ partition, count }: Round['batches'][number], at: number): boolean =>
    batches[at]!.partition === partition && batches[at]!.offsets.length === count;
  if (end !== round.end || batches.length !== round.batches.length || !round.batches.every(matches))
    return null;
  for (const [at, batch] of batches.entries()) {
    batch.sequence = round.batches[at]!.sequence;
    batch.doubt();
  }
  return { span: { ...span, round }, records, batches };
}

/**
 * Ends a round. The acknowledged partitions get marks, and the other records remain for later rounds. `position` is the
 * forward's, for which the span must apply.
 */
export function closeRound({ span, batches }: Flight, position: number): Remainder {
  assert(position >= span.start && position < span.end, 'the position is inside the span');
  const { round } = span;
  const marks = new Map(span.marks.map(({ partition, end }) => [partition, end]));
  let next = Math.max(position, round.end);
  let possiblyRepeated = 0;
  let retimed = 0;
  for (const batch of batches) {
    if (batch.verdict === 'acknowledged') {
      marks.set(batch.partition, round.end);
      retimed += batch.retimed;
      continue;
    }
    const left = batch.offsets.filter((offset) => offset >= position);
    next = Math.min(next, left[0] ?? next);
    if (batch.isInDoubt) possiblyRepeated += left.length;
  }
  const kept = Array.from(marks, ([partition, end]): Mark => ({ partition, end })).filter(
    ({ end }) => end > next,
  );
  const rest = next < span.end ? { ...span, start: next, marks: kept, round: null } : null;
  return { position: next, span: rest, possiblyRepeated, retimed };
}

/** Ends a stored round whose responses are unknown, and which cannot be finished. Its span must apply. */
export function abandonRound(span: Span, round: Round, position: number): Remainder {
  const count = round.batches.reduce((sum, batch) => sum + batch.count, 0);
  const possiblyRepeated = Math.min(count, Math.max(0, round.end - position));
  return { position, span: { ...span, start: position, round: null }, possiblyRepeated, retimed: 0 };
}

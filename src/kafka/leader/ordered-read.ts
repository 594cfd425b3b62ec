// Handles KAFKA_READ: returns a compacted topic's records in Kafka's format, or finds a record of any log by its
// timestamp.
import { kafkaRangeOf } from '../../replica/modules/kafka/record-order.ts';
import { readErrorOptions } from '../../replica/read.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { CONFIRM_MS } from '../../serve/reads/fetch.ts';
import { LinearizableRead } from '../../serve/reads/reads.ts';
import type { RequestFor } from '../../serve/request.ts';
import { appendTime } from '../../wire/batch.ts';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import { NONE } from '../../wire/limits.ts';
import type { FieldsOf, ResponseOf } from '../../wire/operation.ts';
import { type KAFKA_READ, Seek } from '../../wire/operations/kafka-offsets.ts';
import { NO_BYTES } from '../../kafka-wire/schema.ts';
import { encodeBatches, encodeSurvivors, type Survivor } from '../records/encode.ts';
import { offsetAfterBatch } from '../../kafka-wire/format.ts';
import type { Selection } from '../records/selection.ts';
import { OrderedWalk, originalEndOf, PART_SIZE_MIN, type RecordSink } from './ordered-walk.ts';
import { searchTimestamps } from './timestamp-search.ts';

type Response = ResponseOf<typeof KAFKA_READ>;
type Result = Pick<Response, 'offset' | 'timeMs' | 'nextOffset' | 'records'>;

/** One batch in Kafka's format, with the offset and the append time of its first record. */
interface Part {
  readonly batch: Buffer;
  readonly offset: number;
  readonly timeMs: number;
}

/** Like a FETCH, the read first asks the leader if this replica's end could mislead the consumer. */
export async function readInOrder(
  request: RequestFor<typeof KAFKA_READ>,
  replica: LogReplica,
): Promise<undefined> {
  const { service, client, op, id, fields } = request;
  const { group, condition, mayLackAcked, committedEnd } = replica;
  const respond = (): void => request.respond(read(request, replica));
  const mayBeStale = client.session.isForwarded || (mayLackAcked && !group.isCutOff);
  const isAtDoubtfulEnd =
    fields.value > committedEnd || (fields.value >= originalEndOf(replica) && !group.isInTouch);
  if (condition.stateReads !== 0)
    throw new ProtocolError(condition.stateReads, { message: condition.message });
  if (!mayBeStale && !isAtDoubtfulEnd) respond();
  else new LinearizableRead(client, replica, op, id, service.clockMs + CONFIRM_MS, respond).advance();
}

async function read(
  { service, fields }: RequestFor<typeof KAFKA_READ>,
  replica: LogReplica,
): Promise<Response> {
  const { seek, value } = fields;
  let result: Result;
  if (seek === Seek.OFFSET || seek === Seek.TIME) {
    result = await readRecords(replica, fields);
  } else {
    const { offset, timestamp } = await searchTimestamps(
      service,
      replica,
      seek === Seek.TIMESTAMP ? value : null,
    );
    result = { offset, timeMs: timestamp, nextOffset: Math.max(0, offset), records: NO_BYTES };
  }
  const { logStart } = kafkaRangeOf(replica.state) ?? replica;
  return { logStart, end: originalEndOf(replica), logEnd: replica.committedEnd, ...result };
}

async function readRecords(
  replica: LogReplica,
  { seek, value, maxBytes }: FieldsOf<typeof KAFKA_READ>,
): Promise<Result> {
  if (seek === Seek.OFFSET && value > replica.committedEnd)
    throw new ProtocolError(
      ErrorCode.OFFSET_OUT_OF_RANGE,
      readErrorOptions(replica, ErrorCode.OFFSET_OUT_OF_RANGE),
    );
  const sink = new BatchSink(Math.max(1, maxBytes));
  await new OrderedWalk(replica, sink).run(value, seek === Seek.TIME);
  const batches = sink.parts.map(({ batch }) => batch);
  const records = Buffer.concat(batches);
  replica.countRead(records.length);
  const { offset = NONE, timeMs = NONE } = sink.parts[0] ?? {};
  const nextOffset = batches.length === 0 ? value : offsetAfterBatch(batches.at(-1)!);
  return { offset, timeMs, nextOffset, records };
}

class BatchSink implements RecordSink {
  readonly parts: Part[] = [];
  roomBytes: number;

  constructor(roomBytes: number) {
    this.roomBytes = roomBytes;
  }

  get hasRecords(): boolean {
    return this.parts.length > 0;
  }

  addOriginals({ batches, size }: Selection, offset: number): number {
    const { buffer, at } = batches[0]!;
    return this.#add({ batch: encodeBatches(batches, offset, size), offset, timeMs: appendTime(buffer, at) });
  }

  addSurvivors(survivors: readonly Survivor[]): number {
    return this.#add({ ...survivors[0]!, batch: encodeSurvivors(survivors) });
  }

  /** As in Kafka, only the first batch may exceed the limit. */
  #add(part: Part): number {
    this.roomBytes -= part.batch.length;
    if (this.roomBytes >= 0 || this.parts.length === 0) this.parts.push(part);
    if (this.roomBytes < PART_SIZE_MIN) this.roomBytes = 0;
    return offsetAfterBatch(part.batch);
  }
}

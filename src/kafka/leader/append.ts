// Handles KAFKA_APPEND on a log's leader.
//
// The parts of a split batch are admitted together and appended in one turn, so they are adjacent. A new leader may
// still have only the first parts. The producer's cursor therefore counts the stored records, and a retry appends
// the rest.
//
// Invariants: a retry is recognized before any check of the log's state or space. A batch that is stored in part
// never gets a code that means "not stored".
import { requireValidBatch, requireWritable, stateError, writeError } from '../../replica/admission.ts';
import { admitsBatch } from '../../replica/tombstone-room.ts';
import { KAFKA_PRODUCERS, type ProducerBatch } from '../../replica/modules/kafka/kafka-producers.ts';
import { kafkaRangeOf } from '../../replica/modules/kafka/record-order.ts';
import { recordEnd } from '../../replica/records/unpack.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { LogState } from '../../segment/log-options.ts';
import { BatchBuilder, batchCount } from '../../wire/batch.ts';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import { BATCH_HEADER_SIZE, NONE } from '../../wire/limits.ts';
import { Durability } from '../../wire/ops.ts';
import { KafkaCode, KafkaError, toProduceError } from '../../kafka-wire/errors.ts';
import type { AppendRequest, AppendResponse, AppendResult, ConvertedBatch } from './operations.ts';
import { findOriginal } from './sequences.ts';
import { MIRROR_REFUSAL } from '../../wire/error-sentences.ts';
import { lacksRequiredKey } from '../../replica/modules/compaction/keyless.ts';

/** The disk space for the entry that moves a cursor. */
const CURSOR_ENTRY_SIZE = 128;

export async function appendBatches(
  replica: LogReplica,
  { batches, beginsWithOldest }: AppendRequest,
  deadlineMs: number,
): Promise<AppendResponse> {
  requireWritable(replica);
  const run = new AppendRun(replica);
  const results = batches.map((batch, i) => run.append(batch, i === 0 && beginsWithOldest === true));
  const hasRefusal = results.some(({ code }) => code !== KafkaCode.NONE);
  try {
    await (hasRefusal ? replica.modules.confirmed(deadlineMs) : replica.modules.committed(deadlineMs));
  } catch (error) {
    const isCertain = error instanceof ProtocolError && !error.outcomeUnknown;
    throw isCertain && run.mayBeStored ? new ProtocolError(ErrorCode.LEADERSHIP_LOST) : error;
  }
  const needsSync = replica.descriptor.settings.durability !== Durability.FSYNC;
  if (needsSync && batches.some(({ producerId }) => producerId !== NONE)) await sync(replica);
  return { logStart: (kafkaRangeOf(replica.state) ?? replica).logStart, results };
}

/** A producer could not continue after a power cut that took back its cursor, so the cursor is always synced. */
async function sync({ log }: LogReplica): Promise<void> {
  await log.sync();
  if (log.state !== LogState.OPEN && log.state !== LogState.CLOSED)
    throw new ProtocolError(ErrorCode.LEADERSHIP_LOST);
}

/** The batches of one request. */
class AppendRun {
  /** Whether the log has records of any of the batches, from this request or an earlier one. */
  mayBeStored = false;
  readonly #replica: LogReplica;
  /** Set after the first batch without room, so that a smaller batch cannot overtake it. */
  #isFull = false;

  constructor(replica: LogReplica) {
    this.#replica = replica;
  }

  append(batch: ConvertedBatch, isOldest: boolean): AppendResult {
    try {
      const offset =
        batch.producerId === NONE ? this.#appendPlain(batch) : this.#appendIdempotent(batch, isOldest);
      return { code: KafkaCode.NONE, message: '', offset };
    } catch (error) {
      const { code, message } = toProduceError(error);
      return { code, message, offset: NONE };
    }
  }

  #appendPlain({ parts }: ConvertedBatch): number {
    const replica = this.#replica;
    this.#admit(parts);
    const { nextOffset } = replica.overlay;
    for (const part of parts) replica.appendRecords(part, 0, part.length, replica.nextAppendTime);
    return nextOffset;
  }

  #appendIdempotent(
    { producerId, epoch, sequence, checksum, parts }: ConvertedBatch,
    isOldest: boolean,
  ): number {
    const { modules, overlay } = this.#replica;
    const count = parts.reduce((sum, part) => sum + batchCount(part, 0), 0);
    const batch = {
      producerId,
      epoch,
      sequence,
      count,
      checksum,
      storedCount: 0,
      offset: overlay.nextOffset,
    };
    const original = findOriginal(modules.view(KAFKA_PRODUCERS).batchesOf(producerId), batch, isOldest);
    if (original !== null) return this.#repeat(original, parts);
    this.#admit(parts);
    return this.#store(batch, parts);
  }

  /** Handles a retry, and appends the records that an earlier leader did not replicate. */
  #repeat(original: ProducerBatch, parts: readonly Buffer[]): number {
    this.mayBeStored = true;
    const { count, storedCount, offset } = original;
    if (storedCount === count) return offset;
    const missing = withoutFirstRecords(parts, storedCount);
    try {
      this.#admit(missing);
    } catch (error) {
      const message = `${storedCount} of the ${count} records are stored: ${toProduceError(error).message}`;
      throw new KafkaError(KafkaCode.REQUEST_TIMED_OUT, message);
    }
    const isAdjacent = offset !== NONE && offset + storedCount === this.#replica.overlay.nextOffset;
    return this.#store({ ...original, offset: isAdjacent ? offset : NONE }, missing);
  }

  #store(batch: ProducerBatch, parts: readonly Buffer[]): number {
    let { storedCount } = batch;
    for (const part of parts) {
      storedCount += batchCount(part, 0);
      this.#replica.modules.appendWith(KAFKA_PRODUCERS, { ...batch, storedCount }, part);
    }
    return batch.offset;
  }

  /** Throws unless the log accepts all of the parts. */
  #admit(parts: readonly Buffer[]): void {
    const replica = this.#replica;
    for (const part of parts) requireValidBatch(replica, part);
    if (parts.some((part) => lacksRequiredKey(replica.state, part, 0)))
      throw new KafkaError(KafkaCode.INVALID_RECORD, 'every record of a compacted topic must have a key');
    if (replica.overlay.isMirror) throw new KafkaError(KafkaCode.POLICY_VIOLATION, MIRROR_REFUSAL);
    if (stateError(replica, 0) !== null) {
      const reason = replica.overlay.stream.closed
        ? 'is closed'
        : 'accepts only writers with its fence token';
      throw new KafkaError(KafkaCode.POLICY_VIOLATION, `the log ${replica.name} ${reason}`);
    }
    const size = parts.reduce((sum, part) => sum + part.length + CURSOR_ENTRY_SIZE, 0);
    this.#isFull ||= !parts.every((part) => admitsBatch(replica, part, 0, size));
    if (this.#isFull) throw writeError(replica, ErrorCode.STORAGE_FULL);
    this.mayBeStored = true;
  }
}

/** The node that received the first attempt may have split the batch elsewhere, so this can cut a part. */
function withoutFirstRecords(parts: readonly Buffer[], count: number): Buffer[] {
  let first = 0;
  let left = count;
  while (left >= batchCount(parts[first]!, 0)) left -= batchCount(parts[first++]!, 0);
  if (left === 0) return parts.slice(first);
  const cut = parts[first]!;
  const builder = new BatchBuilder(cut.length);
  for (let at = BATCH_HEADER_SIZE; at < cut.length; at = recordEnd(cut, at)) {
    if (left-- <= 0) builder.addEncoded(cut, at, recordEnd(cut, at));
  }
  return [builder.finish(), ...parts.slice(first + 1)];
}

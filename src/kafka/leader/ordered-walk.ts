// Passes over a log's records as Kafka's consumers see them, with each surviving record once and at its original
// offset. In a compacted topic, offsets below the log's start are in blocks, and the later ones are originals between
// copies.
//
// Invariant: a walk keeps nothing between its steps except an original offset, so a pass may trim at any time.
import { type ManifestRow, readManifest } from '../../replica/modules/kafka/block-manifest.ts';
import {
  type Block,
  blockIndexFrom,
  RECORD_ORDER,
  type RecordOrder,
} from '../../replica/modules/kafka/record-order.ts';
import { offsetOfTime } from '../../replica/read.ts';
import { skipAcceptedGaps } from '../../replica/records/accepted-gaps.ts';
import { readBatches } from '../../replica/records/log-records.ts';
import { recordEnd, UnreadableError, unpack, unpackedSize } from '../../replica/records/unpack.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { baseOffset, batchSize, isCopy } from '../../wire/batch.ts';
import { ErrorCode, optionsOf, ProtocolError } from '../../wire/errors.ts';
import { NONE } from '../../wire/limits.ts';
import { KafkaError } from '../../kafka-wire/errors.ts';
import type { StoredBatch, Survivor } from '../records/encode.ts';
import { BatchSelector, offsetAfter, type Selection } from '../records/selection.ts';

/** The offset delta of a Kafka record has 31 bits. */
const OFFSET_DELTA_END = 2 ** 31;
/** Each step reads a whole batch of copies, so a smaller part would repeat most of that work. */
export const PART_SIZE_MIN = 32 * 1024;
/** A walk that has found records ends once it has read this much without using it. */
const UNUSED_BYTES_MAX = 4 * 1024 * 1024;

/** Receives a walk's records. Its methods return the offset at which the walk continues. */
export interface RecordSink {
  /** The walk ends when this is 0. */
  roomBytes: number;
  readonly hasRecords: boolean;
  /** The first batch may begin before `offset`. */
  addOriginals(selection: Selection, offset: number): number;
  addSurvivors(survivors: readonly Survivor[]): number;
}

/** Returns the offset after the last record that Kafka's consumers can see. */
export function originalEndOf({ state, committedEnd }: LogReplica): number {
  return state.modules.of(RECORD_ORDER).originalEnd(committedEnd);
}

export class OrderedWalk {
  readonly #replica: LogReplica;
  readonly #sink: RecordSink;
  readonly #order: RecordOrder;
  /** The next original offset to examine. */
  #offset = 0;
  #unusedBytes = 0;

  constructor(replica: LogReplica, sink: RecordSink) {
    this.#replica = replica;
    this.#sink = sink;
    this.#order = replica.state.modules.of(RECORD_ORDER);
  }

  /**
   * Begins at an offset or an append time, and resolves with the offset at which it has stopped. Rejects with
   * ProtocolError unless the sink has records.
   */
  async run(start: number, isTime = false): Promise<number> {
    this.#offset = isTime ? NONE : start;
    while (this.#sink.roomBytes > 0 && this.#offset < originalEndOf(this.#replica)) await this.#step(start);
    return this.#offset;
  }

  async #step(timeMs: number): Promise<void> {
    const replica = this.#replica;
    const { served } = this.#order;
    const { logStart, condition } = replica;
    if (condition.reads !== 0) throw new ProtocolError(condition.reads, { message: condition.message });
    replica.pin();
    try {
      if (this.#offset === NONE) this.#offset = await this.#findTime(timeMs);
      else if (this.#offset >= logStart) await this.#readOriginals();
      else await this.#readBlock(served[blockIndexFrom(served, this.#offset)], logStart);
    } catch (error) {
      // After a trim or an expiry, the next step looks for the records again.
      if (served !== this.#order.served || logStart !== replica.logStart) return;
      if (!this.#sink.hasRecords) throw this.#failure(error);
      // The next walk begins at the unreadable record, and gets the error.
      this.#sink.roomBytes = 0;
    } finally {
      replica.unpin();
    }
  }

  async #findTime(timeMs: number): Promise<number> {
    const replica = this.#replica;
    const inLog = await replica.log.ask(() => offsetOfTime(replica, timeMs));
    const block = this.#order.served.find(({ lastMs }) => lastMs >= timeMs);
    const rows = block === undefined ? [] : await this.#rowsOf(block);
    return Math.min(inLog, rows.find((row) => row.timeMs >= timeMs)?.offset ?? block?.last ?? inLog);
  }

  async #readOriginals(): Promise<void> {
    const offset = this.#offset;
    const copyCount = this.#order.byStart.get(offset)?.count ?? 0;
    this.#offset = skipAcceptedGaps(this.#replica.state, offset + copyCount);
    if (this.#offset > offset) return;
    // Originals between blocks are usually few, so the reads become small after the first copy.
    const sizeMax = Math.min(this.#sink.roomBytes, this.#unusedBytes > 0 ? 2 * PART_SIZE_MIN : Infinity);
    const runs = await readBatches(this.#replica, offset, sizeMax);
    const { batches: all, size: readBytes } = new BatchSelector(sizeMax).select(runs, Infinity);
    const isHidden = ({ buffer, at }: StoredBatch): boolean =>
      isCopy(buffer, at) && this.#order.isOrderedCopy(baseOffset(buffer, at));
    const first = all[0]!;
    const count = all.findIndex((batch) => isHidden(batch) !== isHidden(first));
    const batches = count < 0 ? all : all.slice(0, count);
    const size = batches.reduce((sum, { buffer, at }) => sum + unpackedSize(buffer, at), 0);
    const selection = { batches, size };
    this.#offset = isHidden(first)
      ? offsetAfter(selection, offset)
      : this.#sink.addOriginals(selection, offset);
    this.#unusedBytes += Math.max(readBytes, sizeMax) - (isHidden(first) ? 0 : size);
    if (this.#unusedBytes >= UNUSED_BYTES_MAX && this.#sink.hasRecords) this.#sink.roomBytes = 0;
  }

  /** The originals from `logStart` on may include records that the block lacks, so the block ends there. */
  async #readBlock(block: Block | undefined, logStart: number): Promise<void> {
    const all = block === undefined || block.first >= logStart ? [] : await this.#rowsOf(block);
    const rows = all.filter(({ offset }) => offset >= this.#offset && offset < logStart);
    if (rows.length === 0) {
      this.#offset = Math.min(logStart, (block?.last ?? Infinity) + 1);
      return;
    }
    const copies = await this.#copiesOf(block!, rows);
    const survivors: Survivor[] = [];
    let size = 0;
    for (const { offset, timeMs, tombstone } of rows) {
      const record = tombstone ?? copies.next().value;
      if (record === undefined || offset - rows[0]!.offset >= OFFSET_DELTA_END) break;
      size += record.length;
      if (size > Math.max(this.#sink.roomBytes, PART_SIZE_MIN) && survivors.length > 0) break;
      survivors.push({ offset, timeMs, record });
    }
    this.#offset = this.#sink.addSurvivors(survivors);
  }

  /** Returns the records of the first values among `rows`: at least one, unless all rows are tombstones. */
  async #copiesOf(block: Block, rows: readonly ManifestRow[]): Promise<Iterator<Buffer, undefined>> {
    const from = rows.find(({ tombstone }) => tombstone === null)?.copyOffset;
    if (from === undefined) return [].values();
    try {
      return recordsFrom(
        await readBatches(this.#replica, from, Math.min(this.#sink.roomBytes, 2 * block.size)),
        from,
      );
    } catch (error) {
      if (!(error instanceof UnreadableError)) throw error;
      if (rows[0]!.tombstone !== null) return [].values();
      const next = rows.find(({ copyOffset }) => copyOffset >= error.next || copyOffset === NONE);
      throw new UnreadableError(next?.offset ?? rows.at(-1)!.offset + 1, error.message);
    }
  }

  async #rowsOf(block: Block): Promise<ManifestRow[]> {
    const rows = await readManifest(this.#replica, block).catch((error: unknown) => {
      const failure = this.#order.served.includes(block) ? this.#failure(error) : null;
      if (failure?.status === ErrorCode.DATA_LOSS) throw new UnreadableError(block.last + 1, failure.message);
      throw failure ?? error;
    });
    const { tombstoneStart } = this.#order.bounds!;
    return rows.filter(({ offset, tombstone }) => tombstone === null || offset >= tombstoneStart);
  }

  #failure(error: unknown): ProtocolError {
    if (error instanceof KafkaError)
      return new ProtocolError(ErrorCode.DATA_LOSS, { message: error.message });
    if (error instanceof UnreadableError) {
      const message = `the records before offset ${error.next} cannot be read (${error.message}): move the consumer there`;
      return new ProtocolError(ErrorCode.DATA_LOSS, { message });
    }
    const { code, options } =
      error instanceof ProtocolError
        ? { code: error.status, options: optionsOf(error) }
        : this.#replica.readFailure(error);
    // A replica that has just started may not know yet why it has deleted a segment. The offset is still valid.
    return new ProtocolError(
      code === ErrorCode.OFFSET_OUT_OF_RANGE ? ErrorCode.BEHIND : (code as ErrorCode),
      options,
    );
  }
}

function* recordsFrom(runs: readonly Buffer[], from: number): Generator<Buffer, undefined> {
  for (const run of runs) {
    for (let at = 0; at < run.length; at += batchSize(run, at)) {
      const records = unpack(run, at);
      for (
        let start = 0, offset = baseOffset(run, at);
        start < records.length;
        start = recordEnd(records, start)
      ) {
        if (offset++ >= from) yield records.subarray(start, recordEnd(records, start));
      }
    }
  }
}

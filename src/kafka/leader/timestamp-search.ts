// Searches a replica's records by the timestamps that Kafka's consumers see, with one TimestampIndex for each log.
import { kafkaRangeOf } from '../../replica/modules/kafka/record-order.ts';
import { clientTimeAt, recordEnd, unpackOrEmpty } from '../../replica/records/unpack.ts';
import type { LogReplica } from '../../replica/replica.ts';
import type { NodeService } from '../../serve/service.ts';
import { appendTime, baseOffset } from '../../wire/batch.ts';
import { ErrorCode, ignoreError, ProtocolError } from '../../wire/errors.ts';
import { NONE } from '../../wire/limits.ts';
import { Durability } from '../../wire/ops.ts';
import { RecordReader } from '../../wire/record.ts';
import type { Survivor } from '../records/encode.ts';
import { timestampOf } from '../../kafka-wire/null-headers.ts';
import { offsetAfter, type Selection } from '../records/selection.ts';
import { OrderedWalk, originalEndOf, type RecordSink } from './ordered-walk.ts';
import {
  CHUNK_SIZE,
  NO_RECORD,
  type Scan,
  type Stamped,
  TimestampIndex,
  type TimestampSource,
} from './timestamp-index.ts';

/** A search ends before its request's timeout of 30 s. The client's retry finds a longer index. */
const SEARCH_MS = 20_000;

interface IndexedLog {
  readonly uid: Buffer;
  readonly index: TimestampIndex;
  /** Whether the index is being completed for a search that has timed out. */
  isCompleting: boolean;
}

const INDEXED_LOGS = new WeakMap<object, IndexedLog>();
const reader = new RecordReader();

/**
 * Resolves with the first record that has at least the wanted timestamp, or for null the highest one. Rejects with
 * ProtocolError.
 */
export function searchTimestamps(
  service: NodeService,
  replica: LogReplica,
  wanted: number | null,
): Promise<Stamped> {
  const log = indexedLogOf(service, replica);
  const deadlineMs = service.clockMs + SEARCH_MS;
  const source = sourceOf(replica, () => {
    if (service.clockMs < deadlineMs) return;
    void complete(log, replica);
    const message = `the first search by timestamp is still reading ${replica.name}: repeat the request`;
    throw new ProtocolError(ErrorCode.OVERLOADED, { message, retryAfterMs: 1 });
  });
  return wanted === null ? log.index.findHighest(source) : log.index.findFirst(source, wanted);
}

/** An index outlives the closing of an idle log, unless that log can lose committed records and reuse their offsets. */
function indexedLogOf(service: NodeService, replica: LogReplica): IndexedLog {
  const isDurable = replica.descriptor.settings.durability === Durability.FSYNC;
  const owner = (isDurable ? service.find(replica.name, null)?.here : null) ?? replica;
  if (INDEXED_LOGS.get(owner)?.uid.equals(replica.uid) !== true)
    INDEXED_LOGS.set(owner, { uid: replica.uid, index: new TimestampIndex(), isCompleting: false });
  return INDEXED_LOGS.get(owner)!;
}

/** A later search repeats a read that fails here, and reports its error. */
async function complete(log: IndexedLog, replica: LogReplica): Promise<void> {
  if (log.isCompleting) return;
  log.isCompleting = true;
  const source = sourceOf(replica, () => {});
  await log.index.extend(source, Infinity).catch(ignoreError(ProtocolError, null));
  log.isCompleting = false;
}

function sourceOf(replica: LogReplica, checkDeadline: () => void): TimestampSource {
  return {
    start: (kafkaRangeOf(replica.state) ?? replica).logStart,
    end: originalEndOf(replica),
    sizeBytes: replica.log.sizeBytes,
    checkDeadline,
    async scan(start: number, end: number, wanted: number): Promise<Scan> {
      // A node with many logs closes the unused ones.
      replica.activity++;
      const sink = new TimestampSink(end, wanted);
      const reached = Math.min(await new OrderedWalk(replica, sink).run(start), originalEndOf(replica));
      if (reached <= start) throw new ProtocolError(ErrorCode.BEHIND);
      return { end: reached, size: sink.size, highest: sink.highest, match: sink.match };
    },
  };
}

/** Omits the records that cannot be decoded, because no consumer can get them either. */
class TimestampSink implements RecordSink {
  roomBytes: number = CHUNK_SIZE;
  hasRecords = false;
  size = 0;
  match: Stamped = NO_RECORD;
  #highestOffset: number = NONE;
  #highestTimestamp: number = NONE;
  readonly #end: number;
  readonly #wanted: number;

  constructor(end: number, wanted: number) {
    this.#end = end;
    this.#wanted = wanted;
  }

  get highest(): Stamped {
    return { offset: this.#highestOffset, timestamp: this.#highestTimestamp };
  }

  addOriginals(selection: Selection, start: number): number {
    for (const { buffer, at } of selection.batches) {
      const records = unpackOrEmpty(buffer, at);
      const appendedMs = appendTime(buffer, at);
      for (let from = 0, offset = baseOffset(buffer, at); from < records.length; offset++) {
        const to = recordEnd(records, from);
        // Most records need no parsing, because their timestamp is at most this.
        const mayBeHighest = (clientTimeAt(records, from) || appendedMs) > this.#highestTimestamp;
        if (mayBeHighest && offset >= start && reader.reset(records, from, to).next())
          this.#note(offset, appendedMs);
        from = to;
      }
    }
    return this.#advance(selection.size, offsetAfter(selection, start));
  }

  addSurvivors(survivors: readonly Survivor[]): number {
    let size = 0;
    for (const { offset, timeMs, record } of survivors) {
      if (reader.reset(record, 0, record.length).next()) this.#note(offset, timeMs);
      size += record.length;
    }
    return this.#advance(size, survivors.at(-1)!.offset + 1);
  }

  #note(offset: number, appendedMs: number): void {
    const timestamp = timestampOf(reader, appendedMs);
    // The first match exceeds all earlier timestamps.
    if (timestamp <= this.#highestTimestamp || offset >= this.#end) return;
    this.#highestOffset = offset;
    this.#highestTimestamp = timestamp;
    if (timestamp >= this.#wanted && this.match === NO_RECORD) this.match = { offset, timestamp };
  }

  #advance(size: number, nextOffset: number): number {
    this.hasRecords = true;
    this.size += size;
    const isDone = this.match !== NO_RECORD || nextOffset >= this.#end || this.size >= 0.75 * CHUNK_SIZE;
    this.roomBytes = isDone ? 0 : CHUNK_SIZE - this.size;
    return nextOffset;
  }
}

// Reads the committed records of a forwarded log for its senders.
import type { StoredRecord } from '../../replica/records/chunk.ts';
import { LogRecords, READ_AHEAD_SIZE, readBatches } from '../../replica/records/log-records.ts';
import { UnreadableError } from '../../replica/records/unpack.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { RecordReader } from '../../wire/record.ts';
import { SourceBatch } from './sidelog-target/batches.ts';
import type { SourceRecord } from './upstream.ts';

export const TRIMMED = 'retention or a trim deleted the records before they were sent';

/** A small cache is enough: a forward reads sequentially, and goes back only to retry a request. */
const CHUNKS_MAX = 2;

const reader = new RecordReader();

export class ForwardSource {
  readonly #records: LogRecords;

  constructor(replica: LogReplica) {
    this.#records = new LogRecords(replica, { chunksMax: CHUNKS_MAX });
  }

  /** Null unless the record is in memory and can be read. */
  peek(offset: number): SourceRecord | null {
    const stored = this.#records.peek(offset, READ_AHEAD_SIZE);
    return stored?.fault === '' ? new RecordView(offset, stored) : null;
  }

  /** Rejects with UnreadableError, or with ProtocolError if a retry may succeed. */
  async load(offset: number, readSize = READ_AHEAD_SIZE): Promise<SourceRecord> {
    const chunk = await this.#records.loadChunk(offset, readSize);
    const stored = chunk.at(offset);
    if (stored.fault === '') return new RecordView(offset, stored);
    throw new UnreadableError(chunk.fault === '' ? offset + 1 : chunk.end, stored.fault);
  }
}

/** A record whose fields are parsed on access, because a pending request may hold 10,000 records. */
export class RecordView implements SourceRecord {
  readonly offset: number;
  readonly appendTime: number;
  readonly #body: Buffer;
  readonly #start: number;

  constructor(offset: number, { appendTime, body, start }: StoredRecord) {
    this.offset = offset;
    this.appendTime = appendTime;
    this.#body = body;
    this.#start = start;
  }

  get clientTime(): number {
    return this.#parsed().clientTime;
  }

  get key(): Buffer | null {
    return this.#parsed().key();
  }

  get value(): Buffer | null {
    return this.#parsed().value();
  }

  get headers(): [string, Buffer][] {
    return this.#parsed().headers();
  }

  #parsed(): RecordReader {
    reader.reset(this.#body, this.#start, this.#body.length).next();
    return reader;
  }
}

/** The batch that holds a committed record; null if it is gone. Rejects with ProtocolError. */
export async function batchAt(replica: LogReplica, offset: number): Promise<SourceBatch | null> {
  try {
    const [run] = await readBatches(replica, offset, 1);
    return new SourceBatch(run!, 0);
  } catch (error) {
    if (error instanceof UnreadableError) return null;
    throw error;
  }
}

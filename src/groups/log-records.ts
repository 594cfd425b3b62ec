// The records of a log, by offset, for its leader. It sees the uncommitted ones too: a claim's entry comes
// after its records, so it cannot be committed without them, and both can share one sync.
//
// Invariant: it is used within one term of leadership, in which no entry is replaced.
import { indexToRead, lostBelow, readCachedData, readStoredData } from '../replica/read.ts';
import type { LogReplica } from '../replica/replica.ts';
import { DamageError } from '../segment/damage.ts';
import { ColdError } from '../segment/lookup.ts';
import { ErrorCode, ProtocolError } from '../wire/errors.ts';
import type { Chunk, StoredRecord } from './records.ts';
import { ChunkCache, chunkOf, unreadable, unreadableChunk } from './records.ts';

/** Bytes of one read: where the records after it are wanted next, and where they may not be. */
export const READ_AHEAD_SIZE = 256 * 1024;
export const READ_ONE_SIZE = 16 * 1024;

/** Entries of one read. The last records of a log can be followed by millions of claims. */
const ENTRIES_MAX = 2_048;

export class LogRecords {
  readonly cache = new ChunkCache();
  readonly #replica: LogReplica;

  constructor(replica: LogReplica) {
    this.#replica = replica;
  }

  /** Null unless it is in memory. The offset is below the end of the leader's log. */
  peek(offset: number, readSize: number): StoredRecord | null {
    const replica = this.#replica;
    if (offset < replica.logStart) return unreadable('it was trimmed');
    const known = this.cache.get(offset);
    if (known !== null || offset < lostBelow(replica)) return known;
    const { log } = replica;
    try {
      const index = indexToRead(log, offset);
      const run = readCachedData(log, index, readSize, Math.min(index + ENTRIES_MAX, log.lastIndex));
      if (run === null || run.bytes === 0) return null;
      this.cache.add(chunkOf(run.buffers));
    } catch (error) {
      // `load` waits for the files, or says what is wrong.
      if (![ColdError, DamageError, ProtocolError].some((kind) => error instanceof kind)) throw error;
    }
    return this.cache.get(offset);
  }

  /** Rejects with ProtocolError where a later try may succeed. */
  async load(offset: number, readSize: number): Promise<StoredRecord> {
    const known = this.peek(offset, readSize);
    if (known !== null) return known;
    const replica = this.#replica;
    const { readGate } = replica.context;
    replica.pin();
    await readGate.enter();
    try {
      const chunk = await this.#read(offset, readSize).catch((error) => this.#giveUp(offset, error));
      this.cache.add(chunk);
      return chunk.at(offset);
    } finally {
      readGate.leave();
      replica.unpin();
    }
  }

  async #read(offset: number, readSize: number): Promise<Chunk> {
    const replica = this.#replica;
    const { log, group, condition } = replica;
    if (condition.reads !== 0) throw new ProtocolError(condition.reads);
    if (offset < lostBelow(replica)) {
      if (!group.core.isSoleVoter) throw notNow('this replica lacks their segment files');
      return unreadableChunk(offset, lostBelow(replica), 'its segment file is missing');
    }
    const index = await log.ask(() => indexToRead(log, offset));
    const run = await readStoredData(
      log,
      index,
      readSize,
      Math.min(index + ENTRIES_MAX, replica.commitIndex),
    );
    const chunk = run.bytes === 0 ? null : chunkOf(run.buffers);
    if (chunk === null || offset < chunk.first || offset >= chunk.end) throw notNow('they are not committed');
    return chunk;
  }

  /** Damage is final only where no other replica can repair it. */
  #giveUp(offset: number, error: unknown): Chunk {
    const replica = this.#replica;
    if (error instanceof ProtocolError) throw error;
    if (offset < replica.logStart) return unreadableChunk(offset, offset + 1, 'it was trimmed');
    if (replica.condition.reads !== 0) throw new ProtocolError(replica.condition.reads);
    const { code, options } = replica.readFailure(error);
    if (code !== ErrorCode.DATA_LOSS || !(error instanceof DamageError))
      throw new ProtocolError(code, options);
    const end = Math.max(offset + 1, Math.min(error.lastOffset + 1, replica.committedEnd));
    return unreadableChunk(offset, end, 'it is damaged on disk');
  }
}

function notNow(message: string): ProtocolError {
  return new ProtocolError(ErrorCode.OVERLOADED, { message });
}

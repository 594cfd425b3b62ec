// Reads a log's records by offset, for the server's own work on the leader. Reads go to the replica and not
// to the service, so they do not count as a client: they have no quota and do not keep an idle sidecar alive.
import { DamageError } from '../../segment/damage.ts';
import { ColdError } from '../../segment/lookup.ts';
import { baseOffset, batchCount } from '../../wire/batch.ts';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import { indexToRead, lostBelow, readCachedData, readStoredData } from '../read.ts';
import type { LogReplica } from '../replica.ts';
import { isStartAccepted } from '../salvage/losses.ts';
import { ChunkCache } from './cache.ts';
import type { Chunk, StoredRecord } from './chunk.ts';
import { chunkOf, unreadable, unreadableChunk } from './chunk.ts';
import { UnreadableError } from './unpack.ts';

/** Read sizes in bytes, for sequential access and for reading a single record. */
export const READ_AHEAD_SIZE = 256 * 1024;
export const READ_ONE_SIZE = 16 * 1024;

export const TRIMMED = 'retention or a trim deleted the records';
const DAMAGED = 'the records are damaged on disk';

/**
 * The maximum entries read for one chunk. The last records of a log can be followed by millions of claim
 * entries.
 */
const ENTRIES_MAX = 2_048;

interface LogRecordsOptions {
  /**
   * Waits until all appended records are committed. With it, the reader also sees the uncommitted records in
   * memory. A claim's entry follows its records, so it cannot be committed without them, and both can share
   * one sync. Such a reader must be used within one term of leadership, during which no entry is replaced.
   */
  readonly waitForCommit?: () => Promise<void>;
  readonly chunksMax?: number;
}

export class LogRecords {
  readonly #replica: LogReplica;
  readonly #cache: ChunkCache;
  readonly #waitForCommit: LogRecordsOptions['waitForCommit'];

  constructor(replica: LogReplica, { waitForCommit, chunksMax }: LogRecordsOptions) {
    this.#replica = replica;
    this.#cache = new ChunkCache(replica.context.recordBudget, chunksMax);
    this.#waitForCommit = waitForCommit;
  }

  /**
   * Returns the record, or null if it is not in memory. `offset` must be below the end that this reader sees.
   */
  peek(offset: number, readSize: number): StoredRecord | null {
    if (offset < this.#replica.logStart) return unreadable(TRIMMED);
    return this.#peekChunk(offset, readSize)?.at(offset) ?? null;
  }

  /** Like `peek`, but returns the record's whole chunk. */
  peekChunk(offset: number, readSize: number): Chunk | null {
    const { logStart } = this.#replica;
    return offset < logStart ? unreadableChunk(offset, logStart, TRIMMED) : this.#peekChunk(offset, readSize);
  }

  /** Reads a record. Rejects with ProtocolError if a retry may succeed. */
  async load(offset: number, readSize: number): Promise<StoredRecord> {
    return (await this.loadChunk(offset, readSize)).at(offset);
  }

  /**
   * Like `load`, but returns the record's whole chunk. A chunk that the caller retains is outside the node's
   * budget.
   */
  async loadChunk(offset: number, readSize: number): Promise<Chunk> {
    let chunk = this.#peekChunk(offset, readSize);
    if (chunk !== null) return chunk;
    // Only committed records are read from disk, where a new leader may have uncommitted ones.
    if (offset >= this.#replica.committedEnd) await this.#waitForCommit?.();
    try {
      chunk = chunkOf(await readBatches(this.#replica, offset, readSize, ENTRIES_MAX));
    } catch (error) {
      if (!(error instanceof UnreadableError)) throw error;
      chunk = unreadableChunk(offset, error.next, error.message);
    }
    this.#cache.add(chunk);
    return chunk;
  }

  #peekChunk(offset: number, readSize: number): Chunk | null {
    const replica = this.#replica;
    if (offset < replica.logStart) return null;
    const known = this.#cache.chunkAt(offset);
    if (known !== null || offset < lostBelow(replica)) return known;
    const { log } = replica;
    try {
      const index = indexToRead(log, offset);
      const lastIndex = this.#waitForCommit === undefined ? replica.commitIndex : log.lastIndex;
      const run = readCachedData(log, index, readSize, Math.min(index + ENTRIES_MAX, lastIndex));
      if (run === null || run.bytes === 0) return null;
      this.#cache.add(chunkOf(run.buffers));
    } catch (error) {
      // Ignore these errors here: `load` waits for the files or reports the problem.
      if (![ColdError, DamageError, ProtocolError].some((kind) => error instanceof kind)) throw error;
    }
    return this.#cache.chunkAt(offset);
  }
}

/**
 * Reads runs of complete, committed batches, the first of which contains `offset`. Rejects with
 * UnreadableError, or with ProtocolError if a retry may succeed. Damage is permanent only if no other replica
 * can repair it.
 */
export async function readBatches(
  replica: LogReplica,
  offset: number,
  sizeMax: number,
  entriesMax = Infinity,
): Promise<Buffer[]> {
  checkReadable(replica, offset);
  const { log, context } = replica;
  replica.pin();
  await context.readGate.enter();
  try {
    const index = await log.ask(() => indexToRead(log, offset));
    // Cap the index for a committed record, because the lookup skips lost batches and may overshoot.
    const first = offset < replica.committedEnd ? Math.min(index, replica.commitIndex) : index;
    const run = await readStoredData(log, first, sizeMax, Math.min(first + entriesMax, replica.commitIndex));
    if (run.bytes > 0 && holds(run.buffers[0]!, offset)) return run.buffers;
  } catch (error) {
    checkReadable(replica, offset);
    const { code, options } = replica.readFailure(error);
    const damagedTo = code === ErrorCode.DATA_LOSS ? options.range!.committedEnd : 0;
    if (damagedTo > offset) throw new UnreadableError(damagedTo, DAMAGED);
    throw new ProtocolError(code, options);
  } finally {
    context.readGate.leave();
    replica.unpin();
  }
  checkReadable(replica, offset);
  throw new ProtocolError(ErrorCode.OVERLOADED, { message: `offset ${offset} cannot be read from disk now` });
}

function holds(run: Buffer, offset: number): boolean {
  return baseOffset(run, 0) <= offset && offset < baseOffset(run, 0) + batchCount(run, 0);
}

function checkReadable(replica: LogReplica, offset: number): void {
  const { condition, logStart, group } = replica;
  if (condition.reads !== 0) throw new ProtocolError(condition.reads);
  if (offset < logStart) throw new UnreadableError(logStart, TRIMMED);
  const readable = lostBelow(replica);
  if (offset >= readable) return;
  const message = `the segment files of offsets ${logStart} to ${readable - 1} are missing`;
  const isLost = group.core.isSoleVoter || isStartAccepted(replica.log, replica.state);
  if (isLost) throw new UnreadableError(readable, message);
  // Another replica has the missing records.
  throw new ProtocolError(ErrorCode.BEHIND, { message: `${message} on the leader, until it is repaired` });
}

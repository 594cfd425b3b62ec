// Finds the state of streams in one replica, through its key index and the node's cache.
//
// Invariant: a result is used only if the index proves that the key has no newer record in the range of interest,
// and the log has neither trimmed nor truncated the record.
import type { LogReplica } from '../../replica/replica.ts';
import { baseOffset } from '../../wire/batch.ts';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import { NONE } from '../../wire/limits.ts';
import type { StreamProducer } from '../../wire/streams/stream.ts';
import { indexNotReady, searchFailure } from '../key-index/errors.ts';
import type { Watcher } from '../key-index/follow/watchers.ts';
import type { KeyIndexes } from '../key-index/indexes.ts';
import type { KeyIndex } from '../key-index/key-index.ts';
import { INDEX_WAIT_MS } from '../key-index/limits.ts';
import { IndexNotReadyError, KeySearch, type Match } from '../key-index/search.ts';
import type { Found, HeadCache } from './cache.ts';
import type { Cutoffs } from './cutoffs.ts';
import { decodeDisplaced, decodeHead, isStreamBatch } from './format.ts';
import type { Head } from './state.ts';

/** Asynchronous methods reject with ProtocolError. `end` is the log offset below which records count. */
export class StreamLog {
  readonly replica: LogReplica;
  readonly cutoffs: Cutoffs;
  readonly #indexes: KeyIndexes;
  readonly #cache: HeadCache;
  readonly #prefix: string;

  /** `number` distinguishes this replica's entries in the cache, also from those of an earlier opening. */
  constructor(replica: LogReplica, indexes: KeyIndexes, cache: HeadCache, number: number, cutoffs: Cutoffs) {
    this.replica = replica;
    this.cutoffs = cutoffs;
    this.#indexes = indexes;
    this.#cache = cache;
    this.#prefix = `${number}/`;
  }

  /** Returns a name for a stream that is unique on this node. */
  nameOf(key: Buffer): string {
    return this.#prefix + key.toString('latin1');
  }

  /** Returns the cached head, which may be outdated, or else the assumption that the key has no record. */
  cached(name: string): Found<Head> {
    return this.#cache.get(name) ?? this.nothing();
  }

  nothing(): Found<null> {
    return { value: null, offset: NONE, searchedTo: 0, generation: this.replica.log.generation };
  }

  remember(name: string, found: Found<Head>): void {
    this.#cache.set(name, found);
  }

  /** Whether memory alone proves that `found` describes the key's newest record. */
  isCurrent(key: Buffer, found: Found<unknown>, end: number): boolean {
    if (!this.#isUsable(found, end)) return false;
    const index = this.#indexUpTo(end);
    if (index === null) return false;
    found.searchedTo = Math.max(found.searchedTo, this.replica.logStart);
    if (found.searchedTo < end)
      found.searchedTo = new KeySearch(index, key).absentUntil(found.searchedTo, end);
    return found.searchedTo >= end;
  }

  /** Searches the part of the log that `known` does not cover, and caches the result. */
  async findHead(key: Buffer, known: Found<Head>, end: number): Promise<Found<Head>> {
    const found = await this.#findNewest(key, known, end, (batch) => decodeHead(batch, this.replica.uid));
    const name = this.nameOf(key);
    const cached = this.cached(name);
    // A reader's committed state must not replace the newer state that the next write needs.
    if (cached.generation !== found.generation || cached.offset < end) this.remember(name, found);
    return found;
  }

  /** Any client can append plain records under a producer's key, so the search skips those. */
  findProducer(
    key: Buffer,
    known: Found<StreamProducer | null>,
    end: number,
  ): Promise<Found<StreamProducer | null>> {
    return this.#findNewest(key, known, end, (batch) =>
      isStreamBatch(batch) ? decodeDisplaced(batch) : undefined,
    );
  }

  /**
   * Advances `read` when a record that may have the key is committed at or after `from`, or the log is trimmed.
   * Returns the function that ends the watch, or null if there may be such a record already.
   */
  watch(key: Buffer, from: number, read: Watcher['read']): (() => void) | null {
    const { committedEnd, logStart } = this.replica;
    const index = this.#indexUpTo(committedEnd);
    if (index === null || from < logStart) return null;
    const search = new KeySearch(index, key);
    const absentEnd = search.absentUntil(from, index.endOffset);
    if (absentEnd < committedEnd) return null;
    const watcher = {
      read,
      hash: search.hash,
      from,
      candidate: absentEnd < index.endOffset ? absentEnd : Infinity,
    };
    index.watchers.add(watcher);
    return () => index.watchers.remove(watcher);
  }

  /** Runs `work` once the index covers `end`, and repeats it if a trim or a rebuild of the index interrupts it. */
  async search<T>(key: Buffer, end: number, work: (search: KeySearch) => Promise<T>): Promise<T> {
    const { replica } = this;
    const { clock } = replica.context;
    const deadlineMs = clock.monotonicMs() + INDEX_WAIT_MS;
    for (;;) {
      const { logStart } = replica;
      const index = this.#indexes.indexOf(replica);
      if (index === null || clock.monotonicMs() >= deadlineMs) throw indexNotReady(replica, index);
      if (this.#indexUpTo(end) === null) {
        await index.changed.wait();
        continue;
      }
      try {
        return await work(new KeySearch(index, key));
      } catch (error) {
        const isInterrupted =
          error instanceof IndexNotReadyError || index.isClosed || replica.logStart > logStart;
        if (!isInterrupted) throw searchFailure(replica, error);
      }
    }
  }

  /** `decode` returns undefined for a batch that the search must skip. */
  #findNewest<Value>(
    key: Buffer,
    known: Found<Value | null>,
    end: number,
    decode: (batch: Buffer) => Value | undefined,
  ): Promise<Found<Value | null>> {
    const { log } = this.replica;
    return this.search(key, end, async (search) => {
      const { generation } = log;
      const older = this.#isUsable(known, end) ? known : this.nothing();
      const from = Math.max(older.searchedTo, this.replica.logStart);
      for (let before = end; ;) {
        const match = await this.#lastBefore(search, from, before, generation);
        if (match === null) return { ...older, searchedTo: end };
        const value = decode(match.batch);
        if (value !== undefined) return { value, offset: match.record.offset, searchedTo: end, generation };
        before = baseOffset(match.batch, 0);
      }
    });
  }

  async #lastBefore(search: KeySearch, from: number, end: number, generation: number): Promise<Match | null> {
    try {
      return from < end ? await search.last(from, end) : null;
    } catch (error) {
      // A truncation has removed the uncommitted batch that the search was reading. That is not damage.
      throw this.replica.log.generation === generation ? error : leaderChanged();
    }
  }

  #isUsable({ generation, offset }: Found<unknown>, end: number): boolean {
    const { log, logStart } = this.replica;
    return generation === log.generation && (offset === NONE || (offset >= logStart && offset < end));
  }

  #indexUpTo(end: number): KeyIndex | null {
    const index = this.#indexes.indexOf(this.replica);
    index?.catchUp();
    return index?.parts != null && index.endOffset >= end ? index : null;
  }
}

function leaderChanged(): ProtocolError {
  return new ProtocolError(ErrorCode.NO_LEADER, { message: "the log's leader changed: try again" });
}

// Finds out whether a log holds streams under a key. Only their batches show that, so a log that has ever had a key
// index is read once. A large log needs several requests, and each continues where the previous one stopped.
import { KEY_INDEX } from '../../replica/modules/key-index.ts';
import { type DataRun, indexToRead, readCachedData, readStoredData } from '../../replica/read.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { TrimmedError } from '../../segment/reader.ts';
import { baseOffset, batchSize } from '../../wire/batch.ts';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import { NONE } from '../../wire/limits.ts';
import { isStreamBatch } from '../key-streams/format.ts';

const READ_BYTES = 1024 * 1024;

const searches = new WeakMap<LogReplica, StreamSearch>();

export class StreamSearch {
  readonly #replica: LogReplica;
  readonly #term: number;
  /** The next entry to read, or NONE before the first read. */
  #index = NONE;
  /** The offset of the newest stream batch that was read, or NONE. */
  #streamOffset = NONE;

  private constructor(replica: LogReplica) {
    this.#replica = replica;
    this.#term = replica.group.term;
  }

  /** A search reads uncommitted entries, so it is valid only in one term. */
  static of(replica: LogReplica): StreamSearch {
    const known = searches.get(replica);
    if (known !== undefined && known.#term === replica.group.term) return known;
    const search = new StreamSearch(replica);
    searches.set(replica, search);
    return search;
  }

  /** Reads from memory. After `unknown`, await `read` and call this again. The replica must accept writes. */
  advance(): 'found' | 'none' | 'unknown' {
    const { overlay, log, group } = this.#replica;
    if (group.term !== this.#term) throw new ProtocolError(ErrorCode.NO_LEADER);
    if (!overlay.modules.has(KEY_INDEX) || overlay.logStart === overlay.nextOffset) return 'none';
    if (this.#index >= log.firstIndex) this.#add(readCachedData(log, this.#index, READ_BYTES, log.lastIndex));
    if (this.#streamOffset >= overlay.logStart) return 'found';
    return this.#index > log.lastIndex ? 'none' : 'unknown';
  }

  /** Rejects with ProtocolError. */
  async read(deadlineMs: number): Promise<void> {
    const replica = this.#replica;
    const { log, context } = replica;
    if (context.clock.monotonicMs() >= deadlineMs) {
      const message = `${replica.name} is still being checked for streams: try again`;
      throw new ProtocolError(ErrorCode.OVERLOADED, { retryAfterMs: 100, message });
    }
    replica.pin();
    try {
      if (this.#index < log.firstIndex) this.#index = await log.ask(() => indexToRead(log, replica.logStart));
      this.#add(await readStoredData(log, this.#index, READ_BYTES, log.lastIndex));
      await context.yieldTurn();
    } catch (error) {
      if (error instanceof TrimmedError) return;
      const { code, options } = replica.readFailure(error);
      throw new ProtocolError(code, options);
    } finally {
      replica.unpin();
    }
  }

  #add(run: DataRun | null): void {
    if (run === null) return;
    this.#index = Math.max(this.#index, run.nextIndex);
    for (const bytes of run.buffers) {
      for (let at = 0; at < bytes.length; at += batchSize(bytes, at)) {
        if (isStreamBatch(bytes.subarray(at)))
          this.#streamOffset = Math.max(this.#streamOffset, baseOffset(bytes, at));
      }
    }
  }
}

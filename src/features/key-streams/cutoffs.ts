// Decides whether a stream had expired before its log got a new log_uid from a restore, an undelete or a takeover.
// Such a stream stays absent. Every other stream keeps its expiry, except after an undelete, because the log may
// have been undeleted to recover that stream.
//
// Invariant: the result depends only on the log's entries, so it is the same on every replica and at any later time.
import { ControlType } from '../../replica/control.ts';
import type { ModuleStates } from '../../replica/modules/states.ts';
import { KEEPS_EXPIRY, STREAM_CUTOFFS, tagOf } from '../../replica/modules/stream-cutoffs.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { appendTime, batchCount } from '../../wire/batch.ts';
import { BATCH_HEADER_SIZE } from '../../wire/limits.ts';
import { searchFailure } from '../key-index/errors.ts';
import type { FormerExpiry, StreamState } from './state.ts';

export class Cutoffs {
  readonly #replica: LogReplica;
  /** The last append time under each former log_uid that `load` has read, by tag. */
  readonly #lastAppendTimes = new Map<number, number>();

  constructor(replica: LogReplica) {
    this.#replica = replica;
  }

  /** Makes the next log_uid store a cutoff for the current one. The leader calls this before a stream's batch. */
  registerUid(): void {
    const { modules, uid } = this.#replica;
    const logTag = tagOf(uid);
    if (modules.view(STREAM_CUTOFFS).get(logTag) !== undefined) return;
    modules.stage(STREAM_CUTOFFS, { logTag, cutoff: null });
  }

  /** Returns null if `modules` lacks the cutoff so far, or if the caller must await `load` first. */
  hadExpired({ logTag, atMs }: FormerExpiry, modules: ModuleStates): boolean | null {
    const cutoff = modules.of(STREAM_CUTOFFS).get(logTag);
    if (cutoff === undefined) return false;
    if (cutoff === null) return null;
    // Append times never decrease, so they stay in the future after a wrong date has been corrected.
    if (atMs > cutoff.timeMs % KEEPS_EXPIRY) return false;
    const lastAppendTime = this.#lastAppendTimes.get(logTag);
    return lastAppendTime === undefined ? null : atMs <= lastAppendTime;
  }

  /**
   * Returns the stream with the expiry that it had under a former log_uid, unless an undelete has removed that. A TTL
   * counts from the cutoff, because the lost entries may have renewed it. Call this after `hadExpired`.
   */
  withKeptExpiry(stream: StreamState, modules: ModuleStates): StreamState {
    if (stream.formerExpiry === undefined) return stream;
    const { logTag, ttlSeconds, expiresAtMs } = stream.formerExpiry;
    const rows = [...modules.of(STREAM_CUTOFFS).rows];
    const first = rows.findIndex(([tag]) => tag === logTag);
    const times = first < 0 ? [] : rows.slice(first).flatMap(([, cutoff]) => cutoff?.timeMs ?? []);
    if (times.length === 0 || times.some((timeMs) => timeMs < KEEPS_EXPIRY)) return stream;
    const properties = { ...stream.properties, ttlSeconds, expiresAtMs };
    return { ...stream, properties, usedAtMs: times.at(-1)! - KEEPS_EXPIRY };
  }

  /** Reads the last append time under the expiry's log_uid. Rejects with ProtocolError. */
  async load({ logTag }: FormerExpiry, modules: ModuleStates): Promise<void> {
    const cutoff = modules.of(STREAM_CUTOFFS).get(logTag);
    if (cutoff == null || this.#lastAppendTimes.has(logTag)) return;
    this.#lastAppendTimes.set(logTag, await this.#lastAppendTimeUpTo(cutoff.lastIndex));
  }

  /**
   * Skips Raft's own entries. An election under the new log_uid appends one before the cutoff is stored, and a crash
   * can repeat that election much later. Returns 0 if the entries have been trimmed.
   */
  async #lastAppendTimeUpTo(lastIndex: number): Promise<number> {
    const { log } = this.#replica;
    for (let index = lastIndex; index >= log.firstIndex; index--) {
      try {
        const { buffers } = log.readCached(index, 1, index) ?? (await log.read(index, 1, index));
        if (!isRaftEntry(buffers[0]!)) return appendTime(buffers[0]!, 0);
      } catch (error) {
        if (index >= log.firstIndex) throw searchFailure(this.#replica, error);
      }
    }
    return 0;
  }
}

function isRaftEntry(batch: Buffer): boolean {
  const type = batch[BATCH_HEADER_SIZE];
  return batchCount(batch, 0) === 0 && (type === ControlType.NOOP || type === ControlType.CONFIG);
}

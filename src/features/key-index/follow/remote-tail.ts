// Watches keys of a log that this node cannot serve from a replica. One FETCH reads the log's new records for all
// waiting reads, because a node allows few open requests to another. The other node may run any release.
//
// Invariant: a watched key has no record from the watcher's `from` up to its `candidate` or the tail's `offset`,
// whichever is lower. The records only wake reads and never reach a client.
import { recordEnd } from '../../../replica/records/unpack.ts';
import { fetchBy, POLL_MS, Watch } from '../../../serve/relay/far-fetch.ts';
import { SERVER_IDENTITY } from '../../../serve/permissions/policy.ts';
import type { NodeService } from '../../../serve/service.ts';
import { NOT_QUEUED } from '../../../serve/tasks.ts';
import { baseOffset, batchCompression, batchCount, batchSize } from '../../../wire/batch.ts';
import { ProtocolError } from '../../../wire/errors.ts';
import { BATCH_HEADER_SIZE } from '../../../wire/limits.ts';
import { Compression, From, Op } from '../../../wire/ops.ts';
import { keyedRecordAt } from '../records.ts';

const FETCH_BYTES = 256 * 1024;
/** The pause after a failed FETCH, so that a lasting error causes no busy loop. */
const RETRY_MS = 250;

export interface TailWatcher {
  readonly tail: RemoteTail;
  /** The key's bytes as Latin-1. */
  readonly key: string;
  readonly from: number;
  /** The lowest offset at which the key may have a record, or Infinity. */
  candidate: number;
  wake(): void;
}

export class RemoteTail {
  /** The next record to read. */
  offset: number;
  logStart: number;
  readonly #byKey = new Map<string, Set<TailWatcher>>();

  constructor(offset: number, logStart: number) {
    this.offset = offset;
    this.logStart = logStart;
  }

  add(watcher: TailWatcher): void {
    this.#byKey.set(watcher.key, (this.#byKey.get(watcher.key) ?? new Set<TailWatcher>()).add(watcher));
  }

  remove(watcher: TailWatcher): void {
    const watchers = this.#byKey.get(watcher.key)!;
    watchers.delete(watcher);
    if (watchers.size === 0) this.#byKey.delete(watcher.key);
  }

  /** Reads until no watcher is left or a request fails. No watcher may be added after `onEnd` was called. */
  async run(service: NodeService, log: string, logUid: Buffer, onEnd: () => void): Promise<void> {
    const session = new Watch(service, SERVER_IDENTITY);
    const limits = { minBytes: 1, maxBytes: FETCH_BYTES, maxWaitMs: POLL_MS };
    const request = { log, logUid, from: From.OFFSET, flags: 0, positionName: '', ...limits };
    try {
      while (this.#byKey.size > 0) {
        const { batches, logStart } = await fetchBy(session, Op.FETCH, { ...request, value: this.offset });
        const found = this.#scan(batches);
        const wasTrimmed = logStart > this.logStart;
        this.logStart = logStart;
        for (const watcher of wasTrimmed ? this.#all() : found) watcher.wake();
      }
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      const deadlineMs = service.clockMs + RETRY_MS;
      await new Promise((expire) => service.parts.deadlines.add({ deadlineMs, bucket: NOT_QUEUED, expire }));
    }
    session.end();
    onEnd();
    // Each read repeats its own request, and so gets the error that applies to it.
    for (const watcher of this.#all()) {
      watcher.candidate = Math.min(watcher.candidate, this.offset);
      watcher.wake();
    }
  }

  /** Advances `offset` past the batches, and returns the watchers that have got their first candidate. */
  #scan(batches: Buffer): TailWatcher[] {
    const found: TailWatcher[] = [];
    const mark = (watchers: Iterable<TailWatcher>, first: number, count: number): void => {
      for (const watcher of watchers) {
        if (watcher.candidate !== Infinity || first + count <= watcher.from) continue;
        watcher.candidate = first;
        found.push(watcher);
      }
    };
    for (let at = 0; at < batches.length; at += batchSize(batches, at)) {
      let offset = baseOffset(batches, at);
      this.offset = offset + batchCount(batches, at);
      // A new batch can be compressed only if the index was disabled.
      if (batchCompression(batches, at) !== Compression.NONE) {
        mark(this.#all(), offset, batchCount(batches, at));
        continue;
      }
      const end = at + batchSize(batches, at);
      for (let next = at + BATCH_HEADER_SIZE; next < end; next = recordEnd(batches, next), offset++) {
        const record = keyedRecordAt(batches, next);
        const watchers =
          record && this.#byKey.get(batches.toString('latin1', record.keyStart, record.keyEnd));
        if (watchers) mark(watchers, offset, 1);
      }
    }
    return found;
  }

  #all(): TailWatcher[] {
    return [...this.#byKey.values()].flatMap((watchers) => [...watchers]);
  }
}

// Reads and converts the next page of each log in which one connection's consumer is behind, while the consumer is
// busy with the previous response.
//
// Invariants: a page is read from the local replica, and nothing counts it before it is served. It is served only
// after the service has accepted a read of that log. Any error drops the page, and the ordinary read reports it.
import { readBatches } from '../../replica/records/log-records.ts';
import { UnreadableError } from '../../replica/records/unpack.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { FETCH_BYTES_MAX } from '../../serve/reads/fetch.ts';
import { batchSize } from '../../wire/batch.ts';
import { ProtocolError } from '../../wire/errors.ts';
import { From } from '../../wire/ops.ts';
import { KafkaError } from '../../kafka-wire/errors.ts';
import { encodeBatches } from '../records/encode.ts';
import { BatchSelector, offsetAfter } from '../records/selection.ts';
import type { Page, Reading, Wanted } from '../requests/fetch-pages.ts';
import type { KafkaCaller } from './caller.ts';
import type { CachedPage } from './page-cache.ts';

const LIFETIME_MS = 1_000;
/** Clients rotate their partitions, so a page may have to wait for the response after the next. */
const CONNECTION_BYTES_MAX = 2 * FETCH_BYTES_MAX;

/** A page in Kafka's format. `size` and `nextOffset` are as in Page. */
export interface ConvertedPage {
  readonly replica: LogReplica;
  readonly records: Buffer;
  readonly size: number;
  readonly storedSize: number;
  readonly nextOffset: number;
}

/** The Fetch that is expected for a log before `dueMs`, and its page. */
class NextPage implements CachedPage {
  readonly wanted: Wanted;
  readonly dueMs: number;
  converted: ConvertedPage | null = null;
  /** Null unless the page is being prepared. Never rejects for a failed read. */
  preparation: Promise<void> | null = null;

  constructor(wanted: Wanted, dueMs: number) {
    this.wanted = wanted;
    this.dueMs = dueMs;
  }

  discard(): void {
    this.converted = null;
    this.preparation = null;
  }
}

export class ReadAhead {
  readonly #caller: KafkaCaller;
  readonly #byLog = new Map<string, NextPage>();
  /** A connection prepares one page at a time, so that it takes little of the node's limit on disk reads. */
  #latestPreparation: Promise<void> = Promise.resolve();

  constructor(caller: KafkaCaller) {
    this.#caller = caller;
  }

  /** Whether the page is ready or being prepared. */
  has(wanted: Wanted): boolean {
    const next = this.#expected(wanted);
    return next !== null && this.#caller.front.pageCache.has(next);
  }

  /** Returns the page if the consumer may have it now. The page stays in the cache until `served`. */
  async get(wanted: Wanted, logUid: Buffer): Promise<Page | null> {
    const { front, alarms, logs } = this.#caller;
    const { log, offset } = wanted;
    const next = this.#expected(wanted);
    if (next?.preparation) await alarms.waitUntil(next.dueMs, next.preparation);
    if (!next?.converted) return null;
    const { converted } = next;
    const { replica } = converted;
    // Without a leader, a read at the log's end would wait for one.
    if (replica === this.#replicaOf(log) && replica.group.isInTouch) {
      // This read returns no records, but checks the permissions, the quota, the uid and the state of the node.
      const start = { from: From.OFFSET, value: replica.committedEnd };
      const result = await logs.read({ log, logUid }, start, { maxBytes: 1, waitMs: 0 }).catch(ignoreRefusal);
      if (result !== null && result.kafkaRange === undefined && offset >= result.logStart) {
        const { logStart, committedEnd: end } = result;
        const { size, nextOffset } = converted;
        return { logUid, logStart, end, offset, nextOffset, batches: [], size, converted };
      }
    }
    front.pageCache.delete(next);
    return null;
  }

  /** Counts the pages of a response, and prepares their successors. `sizeMax` is the limit of a response. */
  served(readings: readonly Reading[], sizeMax: number): void {
    const { nowMs, pageCache } = this.#caller.front;
    const successors: [next: NextPage, size: number][] = [];
    for (const { wanted, page } of readings) {
      const { log } = wanted;
      const expected = this.#expected(wanted);
      // The response had no room for this log.
      if (expected !== null && page?.size === 0) continue;
      if (page?.converted) {
        page.converted.replica.countRead(page.converted.storedSize);
        pageCache.servedCount++;
      }
      this.#forget(log);
      if (page === null || page.ordered || page.size === 0 || page.nextOffset >= page.end) continue;
      const next = new NextPage({ ...wanted, offset: page.nextOffset }, nowMs + LIFETIME_MS);
      this.#byLog.set(log, next);
      // A consumer that has just started, has moved or is slow would probably not ask for the page in time.
      if (expected === null) continue;
      if (page.size <= sizeMax && this.#replicaOf(log) !== null) successors.push([next, page.size]);
    }
    let room = CONNECTION_BYTES_MAX;
    for (const [log, next] of this.#byLog) {
      if (nowMs >= next.dueMs) this.#forget(log);
      room -= pageCache.sizeOf(next);
    }
    for (const [next, size] of successors) {
      // A Fetch may name a log twice.
      if (this.#byLog.get(next.wanted.log) !== next) continue;
      if (size > room || !pageCache.hasRoom(size)) break;
      room -= size;
      pageCache.set(next, size);
      this.#latestPreparation = this.#latestPreparation.then(() => this.#prepare(next, sizeMax));
      next.preparation = this.#latestPreparation;
    }
  }

  close(): void {
    for (const log of this.#byLog.keys()) this.#forget(log);
  }

  async #prepare(next: NextPage, sizeMax: number): Promise<void> {
    const { pageCache } = this.#caller.front;
    const converted = await this.#convert(next, sizeMax).catch(ignoreRefusal);
    if (converted === null || !pageCache.has(next)) return pageCache.delete(next);
    next.converted = converted;
    next.preparation = null;
    pageCache.set(next, Math.max(converted.size, converted.records.length));
  }

  async #convert(next: NextPage, sizeMax: number): Promise<ConvertedPage | null> {
    const { pace, pageCache } = this.#caller.front;
    const { log, offset, maxBytes } = next.wanted;
    // The previous response is written first.
    await pace.wait(next);
    const replica = this.#replicaOf(log);
    if (replica === null || !pageCache.has(next)) return null;
    const pageSizeMax = Math.max(1, Math.min(maxBytes, sizeMax));
    const runs = await readBatches(replica, offset, pageSizeMax);
    const selection = new BatchSelector(sizeMax).select(runs, pageSizeMax);
    const { batches, size } = selection;
    const nextOffset = offsetAfter(selection, offset);
    // The log's last page may still grow.
    if (nextOffset >= replica.committedEnd || size > sizeMax) return null;
    while (!pace.hasRoom) await pace.wait(next);
    if (!pageCache.has(next)) return null;
    pace.add(next, size);
    const storedSize = batches.reduce((sum, { buffer, at }) => sum + batchSize(buffer, at), 0);
    return { replica, records: encodeBatches(batches, offset, size), size, storedSize, nextOffset };
  }

  #expected({ log, offset, maxBytes }: Wanted): NextPage | null {
    const next = this.#byLog.get(log);
    if (next === undefined || this.#caller.front.nowMs >= next.dueMs) return null;
    return next.wanted.offset === offset && next.wanted.maxBytes === maxBytes ? next : null;
  }

  #forget(log: string): void {
    const next = this.#byLog.get(log);
    if (next !== undefined) this.#caller.front.pageCache.delete(next);
    this.#byLog.delete(log);
  }

  #replicaOf(log: string): LogReplica | null {
    return this.#caller.front.service.parts.directory.find(log)?.here?.replica ?? null;
  }
}

function ignoreRefusal(error: unknown): null {
  if ([ProtocolError, KafkaError, UnreadableError].some((kind) => error instanceof kind)) return null;
  throw error;
}

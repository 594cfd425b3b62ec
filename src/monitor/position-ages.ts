// The age of each position's oldest unread record, for /metrics.
//
// The append time of that record takes a read, so it is cached until the position moves, and each scrape reads only a
// few. Where it has not been read, as in a closed log, the age counts from the first scrape that saw the record.
//
// Invariant: no log is opened, and an age that is not exact is too low.
import type { LogSlot } from '../node/logs/opener.ts';
import type { Node } from '../node/node.ts';
import { BacklogAge } from '../node/time/steady-ages.ts';
import type { ReaderLag } from '../replica/read.ts';
import { readBatches } from '../replica/records/log-records.ts';
import { UnreadableError } from '../replica/records/unpack.ts';
import type { LogReplica } from '../replica/replica.ts';
import { appendTime } from '../wire/batch.ts';
import { ProtocolError } from '../wire/errors.ts';

export const READS_PER_SCRAPE_MAX = 32;

export interface AgedPosition extends ReaderLag {
  /** 0 without unread records, and null if the age is not known yet. */
  readonly oldestAgeMs: number | null;
}

/** What is known about the oldest unread record of one position. */
interface OldestRecord {
  readonly offset: number;
  /** Unix milliseconds. It is null if the record is unreadable, and undefined until it has been read. */
  appendTime?: number | null;
  /** When the position was first seen at this record, in monotonic milliseconds. */
  readonly sinceMs: number;
  readonly backlog: BacklogAge;
}

type OldestRecords = Map<LogSlot, Map<string, OldestRecord>>;

/** Only the positions of groups and forwards have a colon. Those features report their own ages. */
export const isConsumer = ({ position }: ReaderLag): boolean => !position.includes(':');

export class PositionAges {
  readonly #node: Node;
  #records: OldestRecords = new Map();
  #reading: Promise<void> | null = null;

  constructor(node: Node) {
    this.#node = node;
  }

  /** Adds the ages to `positions`. It waits for its reads only until the promise of `startTimeout` resolves. */
  async of(positions: readonly ReaderLag[], startTimeout: () => Promise<unknown>): Promise<AgedPosition[]> {
    const slots = new Map([...this.#node.replicas.slots()].map((slot) => [slot.name, slot]));
    const current: OldestRecords = new Map();
    const records = positions.map((position) => {
      const slot = slots.get(position.log);
      if (slot === undefined || position.lag === 0 || !isConsumer(position)) return null;
      const record = this.#track(slot, position);
      current.set(slot, (current.get(slot) ?? new Map()).set(position.position, record));
      return record;
    });
    this.#records = current;
    // Scrapes do not queue more reads behind those that wait for a stalled disk.
    if (this.#reading === null) {
      this.#reading = this.#readAppendTimes().finally(() => {
        this.#reading = null;
      });
      await Promise.race([this.#reading, startTimeout()]);
    }
    return positions.map((position, i) => ({ ...position, oldestAgeMs: this.#ageOf(position, records[i]!) }));
  }

  #track(slot: LogSlot, position: ReaderLag): OldestRecord {
    // Compaction may have replaced the record with a copy. The log's first record is then newer than the original.
    const offset = Math.max(position.offset, (slot.replica ?? slot.figures)?.logStart ?? 0);
    const known = this.#records.get(slot)?.get(position.position);
    if (known?.offset === offset) return known;
    const sinceMs = this.#node.context.clock.monotonicMs();
    return { offset, sinceMs, backlog: known?.backlog ?? new BacklogAge() };
  }

  /** Begins with the positions that have stood still for longest. Positions at the same record share one read. */
  async #readAppendTimes(): Promise<void> {
    const unread = [...this.#records].flatMap(([slot, records]) =>
      [...records.values()].filter((one) => one.appendTime === undefined).map((record) => ({ slot, record })),
    );
    unread.sort((a, b) => a.record.sinceMs - b.record.sinceMs);
    let readsLeft = READS_PER_SCRAPE_MAX;
    for (const { slot, record } of unread) {
      const { replica } = slot;
      if (replica === null || record.appendTime !== undefined || record.offset >= replica.committedEnd)
        continue;
      if (readsLeft-- === 0) return;
      const time = await readAppendTime(replica, record.offset);
      for (const other of this.#records.get(slot)?.values() ?? []) {
        if (other.offset === record.offset && time !== undefined) other.appendTime = time;
      }
    }
  }

  #ageOf({ offset, lag }: ReaderLag, record: OldestRecord | null): number | null {
    if (record === null) return lag === 0 ? 0 : null;
    const { clock } = this.#node.context;
    const seenMs = record.backlog.atLeastMs(offset, offset + lag, clock.monotonicMs());
    if (record.appendTime == null) return seenMs === 0 ? null : seenMs;
    return Math.max(seenMs, clock.appendTimeMs() - record.appendTime);
  }
}

/** Resolves with null if the read fails, and with undefined if the replica serves no reads at the moment. */
async function readAppendTime(replica: LogReplica, offset: number): Promise<number | null | undefined> {
  try {
    const [batch] = await readBatches(replica, offset, 1);
    return appendTime(batch!, 0);
  } catch (error) {
    if (error instanceof UnreadableError) return null;
    // A read that found damage or a disk error was logged, and each scrape would log it again.
    if (error instanceof ProtocolError) return replica.condition.reads === 0 ? null : undefined;
    throw error;
  }
}

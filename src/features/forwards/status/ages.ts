// Tracks the age of the record at each forward's position. Finding the age takes a disk read, which a metrics
// scrape must not wait for, so the result is cached and refreshed once a second while the position moves.
import { BacklogAge } from '../../../node/time/steady-ages.ts';
import type { ForwardRow } from '../../../replica/modules/forwards/forwards.ts';
import type { LogReplica } from '../../../replica/replica.ts';
import { ProtocolError } from '../../../wire/errors.ts';
import { batchAt } from '../source.ts';

/** How long a cached append time may still be used after the position has moved past its record. */
const STALE_MS_MAX = 2_500;

interface Reading {
  readonly offset: number;
  /** Unix ms; null = the record cannot be read. */
  readonly appendTime: number | null;
  /** When the entry was cached, in monotonic milliseconds. */
  readonly atMs: number;
  /** It is passed from one reading to the next. */
  readonly backlog: BacklogAge;
}

export class BacklogAges {
  readonly #readings = new WeakMap<LogReplica, Map<string, Reading>>();

  /**
   * Returns the age of the oldest unsent record in ms, or 0 if there is no backlog or the age is not known
   * yet.
   */
  of(replica: LogReplica, row: ForwardRow): number {
    const { clock } = replica.context;
    const offset = oldestOffset(replica, row);
    const reading = this.#readings.get(replica)?.get(row.name);
    if (offset >= replica.committedEnd || reading?.appendTime == null) return 0;
    const isGood = reading.offset === offset || clock.monotonicMs() - reading.atMs < STALE_MS_MAX;
    const seenMs = reading.backlog.atLeastMs(offset, replica.committedEnd, clock.monotonicMs());
    return isGood ? Math.max(seenMs, clock.appendTimeMs() - reading.appendTime) : 0;
  }

  /** Refreshes the cached append time. Never rejects. */
  async renew(replica: LogReplica, row: ForwardRow): Promise<void> {
    const offset = oldestOffset(replica, row);
    const readings = this.#readings.get(replica) ?? new Map<string, Reading>();
    this.#readings.set(replica, readings);
    if (offset >= replica.committedEnd || readings.get(row.name)?.offset === offset) return;
    const batch = await batchAt(replica, offset).catch((error: unknown) => {
      if (error instanceof ProtocolError) return null;
      throw error;
    });
    const atMs = replica.context.clock.monotonicMs();
    const backlog = readings.get(row.name)?.backlog ?? new BacklogAge();
    backlog.atLeastMs(offset, replica.committedEnd, atMs);
    readings.set(row.name, { offset, appendTime: batch?.appendTime ?? null, atMs, backlog });
  }
}

function oldestOffset({ logStart }: LogReplica, { position }: ForwardRow): number {
  return Math.max(position, logStart);
}

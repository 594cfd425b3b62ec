// The numbers behind the metrics: plain fields that hot paths add to and a scrape reads. Names and text of metrics are
// in src/http.
import { ErrorCode } from '../wire/errors.ts';
import type { Op } from '../wire/ops.ts';

/** Upper bounds of the latency buckets, in milliseconds; the last bucket is everything above. */
export const LATENCY_BOUNDS_MS: readonly number[] = [
  0.1, 0.25, 0.5, 1, 2.5, 5, 10, 25, 50, 100, 250, 500, 1000, 2500, 10_000,
];

/** Observations per bucket of {@link LATENCY_BOUNDS_MS}, and their sum. */
class LatencyCounts {
  readonly counts = new Float64Array(LATENCY_BOUNDS_MS.length + 1);
  sumSeconds = 0;

  /** Counts `times` observations of `ms` milliseconds. */
  observe(ms: number, times: number): void {
    let bucket = 0;
    while (bucket < LATENCY_BOUNDS_MS.length && ms > LATENCY_BOUNDS_MS[bucket]!) bucket++;
    this.counts[bucket]! += times;
    this.sumSeconds += (ms / 1000) * times;
  }
}

/** Counters of one node, over all its logs. */
export class Counters {
  /** Requests received, by op number. */
  readonly requests = new Float64Array(256);
  /** Error answers, by error code. */
  readonly errors = new Map<number, number>();
  /** Bytes of the record batches that this node has appended as a leader. */
  produceBytesIn = 0;
  /** Batch bytes handed to sessions by FETCH and DELIVER. */
  readBytesOut = 0;
  recordsProduced = 0;
  /** Appends whose idempotency key was known, and keys that the limit pushed out within their window. */
  keysRepeated = 0;
  keysRefused = 0;
  /** From an append to its commit. Sampled: each log measures one append at a time. */
  readonly produceLatency = new LatencyCounts();
  /** Each fdatasync of a file. */
  readonly syncLatency = new LatencyCounts();
  /** How late the ticks of the event loop were. */
  readonly loopDelay = new LatencyCounts();
  diskBytesWritten = 0;
  diskBytesRead = 0;
  /** How often opening a log, a read or the scrub found damage. */
  damageFound = 0;
  logsOpened = 0;
  logsClosed = 0;
  segmentsTrimmed = 0;
  snapshotsWritten = 0;
  /** How often a replica here caught up by a snapshot of another. */
  snapshotsInstalled = 0;
  /** Damaged ranges that were repaired from a peer. */
  repairs = 0;
  /** How often the node stopped reading from clients because too many bytes waited for the disk. */
  memoryPauses = 0;

  request(op: Op): void {
    this.requests[op]! += 1;
  }

  /** Counts an error answer. A request that its client canceled did not fail. */
  error(code: number): void {
    if (code === ErrorCode.CANCELED) return;
    this.errors.set(code, (this.errors.get(code) ?? 0) + 1);
  }
}

// Rules about a log's settings that concern more than one field. The server applies them while it reads
// a CREATE_LOG, so that an error names the first wrong field, and again to the settings found on disk.
import { Durability } from './ops.ts';

/** From 1 MiB, below which the index costs too much, to 1 GiB, so that positions fit a u32. */
const SEGMENT_BYTES_MIN = 1024 * 1024;
const SEGMENT_BYTES_MAX = 1024 * 1024 * 1024;

/** With a longer interval a crash would lose more than a minute of acked records. */
const INTERVAL_MS_MAX = 60_000;

/** What is wrong, for people, and the bound if there is one. */
export interface RuleFault {
  readonly message: string;
  readonly limit?: number;
}

/** Why no further log is made. There may be more than `logsMax` already, if it was lowered. */
export function tooManyLogs(logsMax: number): RuleFault & { readonly field: string } {
  const message = `at most ${logsMax} logs are allowed: delete some, or raise --max-logs`;
  return { field: 'log', message, limit: logsMax };
}

/** `replication` 0 = the default. */
export function faultOfReplication(replication: number, durability: number): RuleFault | null {
  if (replication !== 0 && replication !== 1 && replication !== 3 && replication !== 5) {
    return { message: `replication must be 1, 3 or 5, not ${replication}` };
  }
  // A replica that lost acked entries must not vote, and without fsync a power cut may lose them.
  if (durability !== Durability.FSYNC && replication > 1) return { message: 'replication above 1 needs durability fsync' };
  return null;
}

export function faultOfInterval(intervalMs: number, durability: number): RuleFault | null {
  if (durability !== Durability.INTERVAL || (intervalMs >= 1 && intervalMs <= INTERVAL_MS_MAX)) return null;
  return { message: `interval_ms must be 1 to ${INTERVAL_MS_MAX}, not ${intervalMs}`, limit: INTERVAL_MS_MAX };
}

/** 0 = the default. */
export function faultOfSegmentBytes(segmentBytes: number): RuleFault | null {
  if (segmentBytes === 0 || (segmentBytes >= SEGMENT_BYTES_MIN && segmentBytes <= SEGMENT_BYTES_MAX)) return null;
  const limit = segmentBytes < SEGMENT_BYTES_MIN ? SEGMENT_BYTES_MIN : SEGMENT_BYTES_MAX;
  return { message: `segment_bytes must be ${SEGMENT_BYTES_MIN} to ${SEGMENT_BYTES_MAX}, not ${segmentBytes}`, limit };
}

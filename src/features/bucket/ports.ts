// The external dependencies and the options of the bucket feature.
import type { Disk } from '../../index/disk.ts';
import type { Clock } from '../../node/time/clock.ts';
import type { LogEvent } from '../../replica/context.ts';
import type { LogDescriptor } from '../../replica/settings.ts';
import type { Requests } from './requests.ts';
import type { ObjectStore } from './store.ts';

export interface StorePorts {
  readonly store: ObjectStore;
  readonly clock: Clock;
  /** Runs `task` after `ms` milliseconds. Returns a function that cancels it. */
  readonly setTimer: (ms: number, task: () => void) => () => void;
  readonly randomBytes: (size: number) => Buffer;
  readonly logEvent: LogEvent;
  /** Called before and after each request, which may allocate large buffers. */
  readonly onTransfer?: () => void;
  /** Overrides DOWNLOADS_MAX. */
  readonly downloadsMax?: number;
}

/** The maximum number of concurrent downloads. Each may hold an entire object in memory. */
export const DOWNLOADS_MAX = 6;

export interface BucketPorts extends StorePorts {
  /** The data directory, which the caller has locked. */
  readonly disk: Disk;
  readonly yieldTurn: () => Promise<void>;
}

/** When an append is acked: once the bucket has it, or once the disk has. */
export type AckKind = 'bucket' | 'disk';

export interface BucketLimits {
  /** The target size of a pack or a run, in bytes. A single batch or snapshot may exceed it. */
  readonly objectSize: number;
  /** A new base is due after `basePacks` packs, or after `baseBytes` bytes of packs. */
  readonly basePacks: number;
  readonly baseBytes: number;
  /** It is also due this long after a pack if a log has a retention time, because only a base has the records' ages. */
  readonly baseAfterMs: number;
  /** How long objects are kept after a base replaces them, so that running restores can finish. */
  readonly keepMs: number;
  /**
   * In ack mode `bucket`, new writes are rejected while an earlier write has waited longer than this plus the
   * upload interval.
   */
  readonly unreachableAfterMs: number;
  /** How often a standby polls. The other periods of standbys and probes are multiples of this one. */
  readonly pollMs: number;
  /** How often the owner checks that no object is missing. */
  readonly auditMs: number;
}

export const BUCKET_LIMITS: BucketLimits = {
  objectSize: 8 * 1024 * 1024,
  basePacks: 256,
  baseBytes: 64 * 1024 * 1024,
  baseAfterMs: 3_600_000,
  keepMs: 600_000,
  unreachableAfterMs: 10_000,
  pollMs: 2_000,
  auditMs: 3_600_000,
};

export interface BucketOptions {
  readonly ack: AckKind;
  /** The minimum time between two uploads. */
  readonly intervalMs: number;
  readonly limits: BucketLimits;
  /** The node is a pool instance, or adopts the prefix of one. It neither stands by nor releases the prefix. */
  readonly isPooled?: boolean;
  /** The node starts as a standby even if its directory could not record that it was fenced. */
  readonly startsAsStandby?: boolean;
  /**
   * Called before the takeover with the logs that the node would serve. Rejects if it could not serve them.
   */
  readonly preflight?: Preflight | undefined;
}

/** `emptyPrefix` is given only if the prefix has no data yet, so that the check can ask the store about it. */
export type Preflight = (
  logs: readonly LogDescriptor[],
  wasDownloaded: boolean,
  emptyPrefix?: Requests,
) => Promise<void>;

/** Returns a random id of 32 hex digits. */
export function newId({ randomBytes }: Pick<StorePorts, 'randomBytes'>): string {
  return randomBytes(16).toString('hex');
}

// The fairness settings and lane statistics of a group in INSPECT_GROUPS (docs/protocol/groups.md#fair-groups). A lane is
// the set of a group's unfinished jobs that have the same key.
import { isUtf8 } from 'node:buffer';
import type { Codec } from '../bytes.ts';
import { flag } from './group-settings.ts';
import { struct, u8, u32, type Values } from '../layout.ts';

/** These two limits keep the lanes within the 4 KiB of an ext block. */
export const LANES_SHOWN_MAX = 10;
export const LANE_KEY_SIZE_MAX = 256;

/** The limit that keeps the leader from sorting more jobs into lanes. */
export const ReadAheadPause = { NONE: 0, LANES: 1, JOBS: 2, MEMORY: 3 } as const;
export type ReadAheadPause = (typeof ReadAheadPause)[keyof typeof ReadAheadPause];

/** The names of the nonzero codes, in order. `other` stands for a code that this build does not know. */
export const READ_AHEAD_PAUSE_NAMES = ['lanes', 'jobs', 'memory', 'other'] as const;
export type ReadAheadPauseName = (typeof READ_AHEAD_PAUSE_NAMES)[number];

export function readAheadPauseName(code: number): ReadAheadPauseName | null {
  return code === ReadAheadPause.NONE ? null : (READ_AHEAD_PAUSE_NAMES[code - 1] ?? 'other');
}

export type FairnessInfo = Values<typeof fairnessInfo>;
export const fairnessInfo = struct({
  fair: flag,
  maxHeldPerKey: u32,
  laneCount: u32,
  /** A `ReadAheadPause`. */
  readAheadPause: u8,
});

export const NO_FAIRNESS: FairnessInfo = {
  fair: false,
  maxHeldPerKey: 0,
  laneCount: 0,
  readAheadPause: ReadAheadPause.NONE,
};

export interface LaneInfo {
  /** Null for the jobs without a key. The codec truncates a long key. */
  readonly key: Buffer | null;
  /** True if `key` is only the beginning of the key. */
  readonly keyTruncated?: boolean;
  readonly waiting: number;
  readonly running: number;
}

const LANE_HAS_KEY = 1;
const LANE_KEY_TRUNCATED = 2;

export const laneInfo: Codec<LaneInfo> = {
  write(w, { key, keyTruncated, waiting, running }) {
    const isLong = key !== null && key.length > LANE_KEY_SIZE_MAX;
    w.u8((key === null ? 0 : LANE_HAS_KEY) | (isLong || keyTruncated ? LANE_KEY_TRUNCATED : 0));
    w.bytes(isLong ? truncate(key) : (key ?? Buffer.alloc(0)));
    w.u64(waiting);
    w.u32(running);
  },
  read(r) {
    const flags = r.u8('flags');
    const key = r.bytes('key');
    return {
      key: (flags & LANE_HAS_KEY) === 0 ? null : key,
      keyTruncated: (flags & LANE_KEY_TRUNCATED) !== 0,
      waiting: r.u64('waiting'),
      running: r.u32('running'),
    };
  },
};

/** Cuts before a UTF-8 character instead of inside it, so that the beginning of a text is still text. */
function truncate(key: Buffer): Buffer {
  let end = LANE_KEY_SIZE_MAX;
  while (end > LANE_KEY_SIZE_MAX - 3 && (key[end]! & 0xc0) === 0x80) end--;
  return key.subarray(0, end);
}

/** The unfinished jobs of one key. */
export interface LaneDescription {
  /** The key as text, with U+FFFD for bytes that are not UTF-8. Null for the jobs without a key. */
  readonly key: string | null;
  /** The bytes of the key. Present only if they are not UTF-8. */
  readonly keyBase64?: string;
  /** True if the key is longer than 256 bytes, and only its beginning is shown. */
  readonly keyTruncated: boolean;
  /** Jobs that wait for a worker or a retry, among those that the leader has read. */
  readonly waiting: number;
  /** Jobs that workers hold. */
  readonly running: number;
}

export function laneOf({ key, keyTruncated = false, waiting, running }: LaneInfo): LaneDescription {
  const exact = key === null || isUtf8(key) ? {} : { keyBase64: key.toString('base64') };
  return { key: key?.toString() ?? null, ...exact, keyTruncated, waiting, running };
}

// The choices that a seed makes for a simulation run with a compacted log.
import type { CompactionLimits } from '../../../src/features/compaction/limits.ts';
import type { IndexLimits } from '../../../src/features/key-index/limits.ts';
import type { Prng } from '../../support/prng.ts';

export const LOG = 'customers';
/** This key is written only at the start, so only copies can keep its value. */
export const CONSTANT_KEY = 'constant';

/** Consecutive seeds take turns, so that a short batch covers every size. */
const NODE_COUNTS = [1, 1, 3, 5, 3];
const RETENTION_TIMES_MS = [1_000, 3_000, 6_000, 10_000];

interface SlowReads {
  /** The fault affects the files whose path contains this text. */
  readonly path: string;
  readonly chance: number;
  readonly delayMsMax: number;
}

const SLOW_READS: readonly SlowReads[] = [
  { path: '', chance: 0, delayMsMax: 1 },
  { path: '', chance: 0.5, delayMsMax: 20 },
  { path: '', chance: 0.03, delayMsMax: 1_000 },
  { path: '/keys/', chance: 0.3, delayMsMax: 2_500 },
];

export interface Plan {
  readonly nodeCount: number;
  /** The log starts with the first of these retention times, and the operator switches between them. */
  readonly retentionTimesMs: readonly number[];
  /** Compaction is enabled after the clients have started. */
  readonly startsPlain: boolean;
  /** The first keys change often, and the last ones so seldom that passes copy them. */
  readonly keys: readonly string[];
  /** Without tombstones, passes run only to reclaim space. */
  readonly tombstoneChance: number;
  /** What refuses appends until a pass has made room. */
  readonly bound: 'none' | 'budget' | 'disk';
  readonly hasClockFaults: boolean;
  readonly indexLimits: Partial<IndexLimits>;
  readonly limits: CompactionLimits;
  /** Slow reads make passes long, and let a pass overtake a read by key. */
  readonly slowReads: SlowReads;
  /** What disturbs the last erasure, after the random faults have ended. */
  readonly lastFault: 'none' | 'stopped node' | 'lost trims';
}

export function drawPlan(seed: number, prng: Prng): Plan {
  const keys = Array.from({ length: prng.pick([12, 40, 150]) }, (_, number) => `k${number}`);
  return {
    nodeCount: NODE_COUNTS[seed % NODE_COUNTS.length]!,
    retentionTimesMs: prng.shuffle([...RETENTION_TIMES_MS]).slice(0, prng.pick([1, 1, 3])),
    startsPlain: prng.chance(0.3),
    keys: [...keys, '', 'long'.repeat(50)],
    tombstoneChance: prng.pick([0, 0.02, 0.1, 0.2]),
    bound: prng.pick(['none', 'none', 'none', 'budget', 'disk'] as const),
    hasClockFaults: prng.chance(0.4),
    indexLimits: {
      hashBits: 8,
      tableRowsMax: prng.pick([8, 32, 200]),
      memoryBytes: prng.pick([16_384, 1 << 20]),
      blockCacheBytes: prng.pick([0, 20_000, 1 << 20]),
      recordCacheBytes: prng.pick([0, 0, 2_000, 1 << 20]),
    },
    limits: {
      tableBytes: prng.pick([1_024, 2_048, 1 << 18]),
      passRecordsMax: prng.pick([60, 1 << 20, 1 << 20]),
      windowBytes: prng.pick([1_024, 8_192, 1 << 18]),
      moveRecordsMin: prng.pick([20, 20, 100, 1 << 20]),
      moveBytesMin: 1 << 24,
    },
    slowReads: prng.pick(SLOW_READS),
    lastFault: prng.pick(['none', 'stopped node', 'lost trims'] as const),
  };
}

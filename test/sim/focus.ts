// Worlds of their own for the coverage marks and the planted bugs that few ordinary seeds reach. Each keeps what
// its seed draws, but has few faults, often, in a setting where they show.
import { Durability } from '../../src/wire/ops.ts';
import type { FaultRates, LogPlan, SimOptions } from './options.ts';
import { FAULT_KINDS } from './options.ts';

export interface Focus {
  readonly name: string;
  /** As `Counters.missing` names it. */
  readonly mark?: string;
  readonly nodeCount: number;
  readonly faults: Partial<FaultRates>;
  readonly changes: Partial<SimOptions>;
  /** The groups of disk operations that stall (node/disk-stalls.ts). */
  readonly stalls?: RegExp;
}

/** Records stay and are read from disk, so damage is met. */
const COLD_READS = { trims: false, cacheBytes: 0 };

/** A commit takes long enough for something to come between. */
const SLOW_NETWORK = {
  delayMinUs: 20_000,
  delayMaxUs: 80_000,
  delayRareUs: 0,
  splitChance: 0,
  windowBytes: 1_048_576,
  lossChance: 0.1,
  repeatChance: 0,
  reorderChance: 0,
};

/** A new leader gets few appends, so its log can be shorter than that of the leader that it replaced. */
const FEW_WRITERS = {
  plain: 2,
  conditional: 0,
  sequenced: 0,
  library: 0,
  fenced: 0,
  fetchers: 1,
  subscribers: 0,
  movers: 0,
  admins: 1,
  rogues: 0,
};

/** With this many logs, each is trimmed about once a second. */
const FOUR_LOGS = ['a', 'b', 'c', 'd'].map(
  (name): LogPlan => ({
    name,
    durability: Durability.FSYNC,
    intervalMs: 0,
    retainBytes: 0,
    retainMs: 0,
    fenced: false,
    replication: 0,
  }),
);

export const FOCUSES: readonly Focus[] = [
  {
    name: 'damaged-read',
    mark: 'fetch or subscribe DATA_LOSS',
    nodeCount: 1,
    faults: { rot: 0.5 },
    // On a lone node only sealed segments rot, and large records seal them soon.
    changes: { ...COLD_READS, seconds: 15, recordBytesMax: 60_000, thinkUs: 40_000 },
  },
  {
    name: 'repair',
    mark: 'repairs',
    nodeCount: 3,
    faults: { rot: 0.5 },
    changes: { ...COLD_READS, seconds: 10, growsFrom1: false },
  },
  {
    name: 'stopped-log',
    mark: 'produce LOG_STOPPED',
    nodeCount: 1,
    faults: { diskErrors: 0.5 },
    changes: { seconds: 10 },
  },
  {
    name: 'cuts',
    nodeCount: 1,
    faults: { diskErrors: 0.5, powerCut: 1 },
    changes: { seconds: 10 },
  },
  {
    // Writers send again as soon as they are answered, so write groups wait for them while the node crashes.
    name: 'prompt-writers',
    mark: 'gatherings',
    nodeCount: 1,
    faults: { kill: 0.5, powerCut: 0.3, stop: 1, reset: 0.5, diskFull: 2 },
    changes: {
      seconds: 2,
      logs: FOUR_LOGS.slice(0, 2),
      clients: { ...FEW_WRITERS, sequenced: 2, fetchers: 0 },
      network: { ...SLOW_NETWORK, delayMinUs: 20, delayMaxUs: 100, lossChance: 0 },
      pace: { syncMinUs: 1000, syncMaxUs: 3000, syncRareChance: 0, syncRareUs: 0 },
      turnMaxUs: 50,
      thinkUs: 100,
      depth: 1,
      recordBytesMax: 400,
    },
  },
  {
    name: 'forgetful',
    nodeCount: 3,
    faults: { rot: 0.5, kill: 1, partition: 2 },
    changes: { ...COLD_READS, seconds: 10, growsFrom1: false },
  },
  {
    // Corrupt replicas are replaced while their logs move, and the replacement is interrupted.
    name: 'corruption',
    nodeCount: 5,
    faults: { rot: 0.3, kill: 2, powerCut: 2, move: 1 },
    changes: { ...COLD_READS, seconds: 12, growsFrom1: false, scratchLogs: 2, thinkUs: 600_000 },
  },
  {
    // A deposed leader truncates its log while it is still syncing the entries that it removes.
    name: 'slow-syncs',
    nodeCount: 3,
    faults: { partition: 1.5 },
    changes: {
      seconds: 40,
      growsFrom1: false,
      recordBytesMax: 400,
      depth: 32,
      turnMaxUs: 3_000,
      clients: FEW_WRITERS,
      pace: { syncMinUs: 2_000, syncMaxUs: 4_000, syncRareChance: 0, syncRareUs: 0 },
    },
  },
  {
    name: 'moves',
    nodeCount: 5,
    faults: { move: 0.5, transfer: 0.3, partition: 1, clog: 1 },
    changes: { seconds: 10, growsFrom1: true, joinsLate: 6, thinkUs: 600_000, network: SLOW_NETWORK },
  },
  {
    name: 'catch-up',
    nodeCount: 3,
    faults: { rot: 0.5, stop: 2, transfer: 1 },
    changes: {
      seconds: 12,
      trims: true,
      growsFrom1: false,
      cacheBytes: 0,
      recordBytesMax: 15_000,
      network: SLOW_NETWORK,
    },
  },
  {
    // A sole voter with several terms in its closed segments gets replicas while its log is trimmed.
    name: 'growth',
    nodeCount: 3,
    faults: { kill: 0.7 },
    changes: {
      logs: FOUR_LOGS,
      trims: true,
      cacheBytes: 0,
      seconds: 14,
      growsFrom1: true,
      joinsLate: 14,
      recordBytesMax: 400,
      thinkUs: 300_000,
      depth: 2,
      scratchLogs: 0,
      clients: { ...FEW_WRITERS, plain: 8, fetchers: 0 },
    },
    stalls: /^read seg header/,
  },
];

export function withFocus(options: SimOptions, { faults: rates, changes }: Focus): SimOptions {
  const faults = { ...options.faults };
  for (const kind of FAULT_KINDS) faults[kind] = rates[kind] ?? 0;
  const logs = options.logs.map((log) => ({ ...log, retainBytes: 0, retainMs: 0 }));
  return { ...options, logs, ...changes, faults };
}

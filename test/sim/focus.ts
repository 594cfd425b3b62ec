// Worlds of their own for the coverage marks that few ordinary seeds reach. Each keeps what its seed draws,
// but has one fault, often, in a setting where it shows.
import type { FaultKind, SimOptions } from './options.ts';
import { FAULT_KINDS } from './options.ts';

export interface Focus {
  readonly name: string;
  /** As `Counters.missing` names it. */
  readonly mark: string;
  readonly nodeCount: number;
  readonly fault: FaultKind;
  readonly everySeconds: number;
  readonly changes: Partial<SimOptions>;
}

/** Records stay and are read from disk, so damage is met. */
const COLD_READS = { trims: false, cacheBytes: 0 };

export const FOCUSES: readonly Focus[] = [
  {
    name: 'damaged-read',
    mark: 'fetch or subscribe DATA_LOSS',
    nodeCount: 1,
    fault: 'rot',
    everySeconds: 0.5,
    // On a lone node only sealed segments rot, and large records seal them soon.
    changes: { ...COLD_READS, seconds: 15, recordBytesMax: 60_000, thinkUs: 40_000 },
  },
  {
    name: 'repair',
    mark: 'repairs',
    nodeCount: 3,
    fault: 'rot',
    everySeconds: 0.5,
    changes: { ...COLD_READS, seconds: 10, growsFrom1: false },
  },
  {
    name: 'stopped-log',
    mark: 'produce LOG_STOPPED',
    nodeCount: 1,
    fault: 'diskErrors',
    everySeconds: 0.5,
    changes: { seconds: 10 },
  },
];

export function withFocus(options: SimOptions, { fault, everySeconds, changes }: Focus): SimOptions {
  const faults = { ...options.faults };
  for (const kind of FAULT_KINDS) faults[kind] = kind === fault ? everySeconds : 0;
  const logs = options.logs.map((log) => ({ ...log, retainBytes: 0, retainMs: 0 }));
  return { ...options, ...changes, faults, logs };
}

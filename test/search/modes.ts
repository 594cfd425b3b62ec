// The modes of the search, and how a seed varies the command of each.
import { FOCUSES } from '../sim/focus.ts';
import { FAULT_KINDS, WORLD_KINDS, type WorldKind } from '../sim/options.ts';
import type { Prng } from '../support/prng.ts';

/** A run of the simulator or the fuzzers starts no new seed after this time. */
const TRIAL_MINUTES = '0.3';

/** These have their own model of the disk, or compare two runs, or promise deadlines that a stall would break. */
const WITHOUT_STALLS: readonly WorldKind[] = ['journal', 'remedies', 'partial', 'saturation'];

export interface Command {
  /** The arguments of `node`. */
  readonly args: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
}

export interface Mode {
  readonly name: string;
  /** Its share of the time, relative to the other modes. */
  readonly weight: number;
  /** It has real deadlines, or rebuilds files, so no other trial runs at the same time. */
  readonly runsAlone: boolean;
  /** A trial uses consecutive seeds from `seed` on. */
  command(seed: number, prng: Prng): Command;
}

function simulation(name: string, weight: number, flags: (prng: Prng) => string[]): Mode {
  const common = ['test/sim/run.mjs', '--built', '--quiet', '--minutes', TRIAL_MINUTES];
  return {
    name,
    weight,
    runsAlone: false,
    command: (seed, prng) => ({ args: [...common, '--seed', `${seed}`, ...flags(prng)] }),
  };
}

function alone(name: string, command: (seed: string, prng: Prng) => Command): Mode {
  return { name, weight: 1, runsAlone: true, command: (seed, prng) => command(`${seed}`, prng) };
}

function sometimes(prng: Prng, chance: number, ...flags: string[]): string[] {
  return prng.chance(chance) ? flags : [];
}

/** Each seed also switches faults and clients on and off by itself (sim/options.ts). */
function worldFlags(prng: Prng): string[] {
  const without = prng.shuffle([...FAULT_KINDS]).slice(0, prng.between(1, FAULT_KINDS.length - 2));
  return [
    ...['--nodes', prng.pick(['1', '3', '3', '5'])],
    ...sometimes(prng, 0.5, '--stalls'),
    ...sometimes(prng, 0.3, '--links'),
    ...sometimes(prng, 0.3, '--without', without.join()),
    ...sometimes(prng, 0.2, '--seconds', `${prng.between(30, 90)}`),
  ];
}

function kindFlags(kind: WorldKind, prng: Prng): string[] {
  return [`--${kind}`, ...sometimes(prng, WITHOUT_STALLS.includes(kind) ? 0 : 0.5, '--stalls')];
}

export const MODES: readonly Mode[] = [
  simulation('worlds', 5, worldFlags),
  simulation('focus', 2, (prng) => ['--focus', prng.pick(FOCUSES).name, ...sometimes(prng, 0.5, '--stalls')]),
  ...WORLD_KINDS.map((kind) => simulation(kind, kind === 'mix' ? 3 : 1, (prng) => kindFlags(kind, prng))),
  alone('pool', (SEED) => ({ args: ['test/run.mjs', 'sim/pool/worlds'], env: { SEED, WORLDS: '400' } })),
  alone('tasks', (SEED) => ({ args: ['test/run.mjs', 'sim/tasks/tasks'], env: { SEED, SEEDS: '1000' } })),
  alone('fuzz', (seed) => ({ args: ['test/fuzz/run.mjs', '--minutes', TRIAL_MINUTES, '--seed', seed] })),
  alone('crash', (seed, prng) => ({
    args: ['test/crash/run.mjs', '--rounds', '10', '--seed', seed, ...sometimes(prng, 0.5, '--logs', '64')],
  })),
  alone('chaos', (seed, prng) => {
    const variant = prng.pick([[], ['--logs', '64'], ['--operator']]);
    return { args: ['test/chaos/run.mjs', '--minutes', '1', '--seed', seed, ...variant] };
  }),
];

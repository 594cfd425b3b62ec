// The modes of the search, and how a seed varies the command of each.
import { FOCUSES } from '../sim/focus.ts';
import { FAULT_KINDS, WORLD_KINDS, type WorldKind } from '../sim/options.ts';
import type { Prng } from '../support/prng.ts';

/** A run of the simulator or the fuzzers starts no new seed after this time. */
const TRIAL_MINUTES = '0.3';

/** These have their own model of the disk, or compare two runs, or promise deadlines that a stall would break. */
const WITHOUT_STALLS: readonly WorldKind[] = ['journal', 'remedies', 'partial', 'saturation'];

/** Tests against a model that repeat the same seeds (support/seeds.ts), and the number of seeds in one trial. */
const MODEL_TESTS = Object.entries({
  'catalog/random-worlds': 200,
  'raft/random-cluster': 300,
  'raft/driver/soak': 80,
  'replica/state/random': 200,
  'replica/salvage/groups': 80,
  'replica/salvage/repeated': 50,
});

/** Simulated scenarios whose timing and faults depend on SEED. A trial runs each once. */
const SCENARIO_TESTS = [
  'sim/outage',
  'sim/kafka-cuts',
  'sim/compaction/bucket',
  'sim/compaction/erasure/erasure',
  'sim/pool/drain',
  'node/backup/order',
];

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

function testFiles(paths: readonly string[], env: Record<string, string>): Command {
  return { args: ['test/run.mjs', ...paths], env };
}

function sometimes(prng: Prng, chance: number, ...flags: string[]): string[] {
  return prng.chance(chance) ? flags : [];
}

/** Each seed also switches faults and clients on and off by itself (sim/options.ts). */
function worldFlags(prng: Prng, sizes = ['1', '3', '3', '5']): string[] {
  const without = prng.shuffle([...FAULT_KINDS]).slice(0, prng.between(1, FAULT_KINDS.length - 2));
  return [
    ...['--nodes', prng.pick(sizes)],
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
  simulation('upgrade', 1, (prng) => ['--upgrade', ...worldFlags(prng, ['3', '3', '5'])]),
  simulation('focus', 2, (prng) => ['--focus', prng.pick(FOCUSES).name, ...sometimes(prng, 0.5, '--stalls')]),
  ...WORLD_KINDS.map((kind) => simulation(kind, kind === 'mix' ? 3 : 1, (prng) => kindFlags(kind, prng))),
  alone('pool', (SEED) => testFiles(['sim/pool/worlds'], { SEED, WORLDS: '400' })),
  alone('tasks', (SEED) => testFiles(['sim/tasks/tasks'], { SEED, SEEDS: '1000' })),
  alone('clocks', (SEED) => testFiles(['sim/clocks'], { SEED, RUNS: '10' })),
  alone('push', (SEED) => testFiles(['sim/push.test'], { SEED, SEEDS: '12' })),
  alone('scenarios', (SEED) => testFiles(SCENARIO_TESTS, { SEED })),
  alone('models', (SEED, prng) => {
    const [path, count] = prng.pick(MODEL_TESTS);
    return testFiles([path], { SEED, SEEDS: `${count}` });
  }),
  alone('fuzz', (seed) => ({ args: ['test/fuzz/run.mjs', '--minutes', TRIAL_MINUTES, '--seed', seed] })),
  alone('crash', (seed, prng) => ({
    args: ['test/crash/run.mjs', '--rounds', '10', '--seed', seed, ...sometimes(prng, 0.5, '--logs', '64')],
  })),
  alone('chaos', (seed, prng) => {
    const variant = prng.pick([[], ['--logs', '64'], ['--operator']]);
    return { args: ['test/chaos/run.mjs', '--minutes', '1', '--seed', seed, ...variant] };
  }),
];

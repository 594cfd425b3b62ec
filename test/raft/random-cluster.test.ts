// Random clusters: the core under loss, reordering, duplication, crashes that lose what was not
// persisted, snapshots, configuration changes, transfers and reads; checked by support/checkers.ts
// (I1–I7) while it runs. Then everything heals, and the cluster must elect, commit and agree.
//
// Replay one world with SEED=n. Every choice comes from the seed.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { seeds } from '../support/seeds.ts';
import { runWorld } from './support/random-world.ts';
import type { WorldReport } from './support/random-world.ts';

const test = suite('raft/random cluster');
const SEEDS = seeds(100);
const STEPS = Number(process.env['STEPS'] ?? 5000);
const GROWTH_STEPS = 300;

function range(from: number, to: number): number[] {
  return Array.from({ length: to - from + 1 }, (_, i) => from + i);
}

function add(a: WorldReport, b: WorldReport): WorldReport {
  return Object.fromEntries(Object.entries(a).map(([key, n]) => [key, n + b[key as keyof WorldReport]])) as unknown as WorldReport;
}

const totals: WorldReport[] = [];

test('worlds of 1, 3 and 5 replicas keep the invariants, and heal', () => {
  for (const seed of SEEDS) {
    try {
      totals.push(runWorld(seed, STEPS));
    } catch (error) {
      console.log(`replay with: SEED=${seed} STEPS=${STEPS} node test/run.mjs raft/random`);
      throw error;
    }
  }
});

test('so do short worlds in which one voter becomes three', () => {
  for (const seed of SEEDS.flatMap((one) => range(one * 5, one * 5 + 4))) {
    try {
      totals.push(runWorld(seed, GROWTH_STEPS, true));
    } catch (error) {
      console.log(`replay with: runWorld(${seed}, ${GROWTH_STEPS}, true)`);
      throw error;
    }
  }
});

test('together they reached everything worth reaching', () => {
  if (process.env['REPORT'] !== undefined) console.log(totals.reduce(add));
  if (SEEDS.length < 20) return;
  const sum = (key: keyof WorldReport): number => totals.reduce((n, report) => n + report[key], 0);
  for (const key of Object.keys(totals[0]!) as (keyof WorldReport)[]) {
    assert.ok(sum(key) > 0, `no world reached: ${key}`);
  }
});

test.run();

import { readdirSync, readFileSync } from 'node:fs';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { parseArguments } from '../sim/arguments.ts';
import { Scheduler } from '../sim/core/scheduler.ts';
import { WORLD_KINDS } from '../sim/options.ts';
import { type Command, MODES } from './modes.ts';
import { type Outcome, search, type Trial } from './search.ts';

const test = suite('search');
const HOUR_MS = 3_600_000;
const PASSED = { hasPassed: true, output: '3 passed, 0 failed\n' };

/** Runs a search in simulated time, in which chaos takes two minutes and every other trial 20 s. */
async function simulate(durationMs: number, modes = MODES, outcome: Outcome = PASSED) {
  const scheduler = new Scheduler();
  const nowMs = () => scheduler.nowUs / 1000;
  const runs: (Command & { fromMs: number; toMs: number })[] = [];
  const trials: Trial[] = [];
  const run = (command: Command) => {
    const ms = command.args[0]!.includes('chaos') ? 120_000 : 20_000;
    runs.push({ ...command, fromMs: nowMs(), toMs: nowMs() + ms });
    return new Promise<Outcome>((resolve) => scheduler.after(ms * 1000, () => resolve(outcome)));
  };
  const ended = (trial: Trial) => void trials.push(trial);
  const done = search({ modes, firstSeed: 5_000, durationMs, jobs: 2, nowMs, run, ended });
  await scheduler.run(Infinity, () => false);
  await done;
  return { runs, trials };
}

async function failuresOf(name: string, output: string) {
  const modes = MODES.filter((mode) => mode.name === name);
  const { trials } = await simulate(1, modes, { hasPassed: false, output });
  return trials[0]!.failures;
}

test('an hour covers every mode with different seeds, and starts no trial late', async () => {
  const { runs, trials } = await simulate(HOUR_MS);
  assert.equal(new Set(trials.map(({ mode }) => mode)), new Set(MODES.map(({ name }) => name)));
  assert.is(new Set(trials.map(({ seed }) => seed)).size, runs.length);
  assert.ok(runs.every(({ fromMs }) => fromMs < HOUR_MS));
  assert.ok(runs.some(({ toMs }) => toMs >= HOUR_MS));
});

test('a slow mode gets fewer trials', async () => {
  const { trials } = await simulate(4 * HOUR_MS);
  const count = (name: string) => trials.filter(({ mode }) => mode === name).length;
  assert.ok(count('fuzz') >= 4 * count('chaos'), `${count('fuzz')} against ${count('chaos')}`);
});

test('simulations share the cores, and real processes run alone', async () => {
  const { runs } = await simulate(HOUR_MS);
  const beside = (run: (typeof runs)[number]) =>
    runs.filter((other) => other !== run && other.fromMs <= run.fromMs && run.fromMs < other.toMs);
  assert.is(Math.max(...runs.map((run) => beside(run).length)), 1);
  for (const run of runs.filter((one) => beside(one).length > 0)) {
    for (const { args } of [run, ...beside(run)]) assert.is(args[0], 'test/sim/run.mjs');
  }
});

test('the simulator accepts every command, and every kind of world is among them', async () => {
  const { runs } = await simulate(4 * HOUR_MS);
  const simulations = runs.filter(({ args }) => args[0] === 'test/sim/run.mjs');
  const parsed = simulations.map(({ args }) => parseArguments(args.slice(2), []));
  assert.equal(new Set(parsed.map(({ kind }) => kind)), new Set([undefined, ...WORLD_KINDS]));
  assert.equal(new Set(parsed.map(({ stalls, links }) => `${stalls} ${links}`)).size, 4);
  assert.ok(parsed.some(({ upgrade, nodeCount }) => upgrade && nodeCount > 1));
});

test('a mode runs each test file of the simulator that takes its seed from SEED', async () => {
  const { runs } = await simulate(HOUR_MS);
  const words = runs.flatMap(({ args: [script, ...rest] }) => (script === 'test/run.mjs' ? rest : []));
  const unreached = readdirSync('test/sim', { recursive: true, encoding: 'utf8' })
    .map((name) => `test/sim/${name}`)
    .filter((path) => path.endsWith('.test.ts') && !words.some((word) => path.includes(word)))
    .filter((path) => /testSeed\(|env(\.|\[')SEED\b/.test(readFileSync(path, 'utf8')));
  // The mode `damage` runs the same simulation.
  assert.equal(unreached, ['test/sim/damage/world.test.ts']);
});

test('each failing seed of a simulation has its own command', async () => {
  const output = [
    'seed 5000 FAILED: I7: a record is missing',
    '  after some damage',
    '  replay: npm run sim -- --seed 5000 --damage --trace',
    'seed 5002 stands still',
    '  replay: npm run sim -- --seed 5002 --damage --trace',
    '0 passed, 1 failed',
  ];
  assert.equal(await failuresOf('damage', output.join('\n')), [
    { message: output[0], repeat: 'npm run sim -- --seed 5000 --damage --trace' },
    { message: output[3], repeat: 'npm run sim -- --seed 5002 --damage --trace' },
  ]);
});

test('a seed that only misses a coverage mark is not a failure', async () => {
  const output = 'seed 5000 FAILED: coverage: no frame\n  replay: first\n2 passed, 1 failed\n';
  assert.equal(await failuresOf('rollouts', output), []);
});

test('another failure is repeated by the command of its trial', async () => {
  assert.equal(await failuresOf('pool', 'FAIL a record is missing\n0 passed, 1 failed\n'), [
    { message: 'FAIL a record is missing', repeat: 'SEED=5000 WORLDS=400 node test/run.mjs sim/pool/worlds' },
  ]);
});

test('a simulator that dies is a failure too, also after a failing seed', async () => {
  const failures = await failuresOf('journal', 'seed 5000 FAILED: I7\n  replay: first\nout of memory\n');
  assert.is(failures.length, 2);
  assert.match(failures[1]!.repeat, /^node test\/sim\/run\.mjs .*--seed 5000 --journal$/);
});

test.run();

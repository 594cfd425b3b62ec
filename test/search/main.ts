// The command line of the search: `npm run search -- --minutes 60`. test/README.md describes it.
import { spawn } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { mkdirSync, writeFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { readOptions } from '../support/run-options.mjs';
import { type Command, MODES } from './modes.ts';
import { type Outcome, search, type Trial } from './search.ts';

const FAILURES_FOLDER = 'build/search/failures';
/** A failure at the start of every world would otherwise print thousands of seeds. */
const SHOWN_PER_TRIAL = 10;
const TRIAL_MAX_MS = 20 * 60_000;
/** Seeds have 32 bits. A fresh one is far from those of the scripts, and leaves room for a long search. */
const FRESH_SEEDS = [1_000_000, 2_000_000_000] as const;

const names = MODES.map(({ name }) => name);
const values = readOptions({
  name: 'search',
  usage: `usage: npm run search -- [--minutes M] [--seed S] [--jobs N] [--only MODE,MODE]\nmodes: ${names.join(' ')}`,
  options: {
    minutes: { type: 'string', default: '10' },
    seed: { type: 'string', default: `${randomInt(...FRESH_SEEDS)}` },
    jobs: { type: 'string', default: `${availableParallelism()}` },
    only: { type: 'string', default: names.join() },
  },
  isValid: ({ minutes, seed, jobs, only }) =>
    Number(minutes) > 0 &&
    /^\d+$/.test(seed) &&
    Number(seed) <= FRESH_SEEDS[1] &&
    /^[1-9]\d*$/.test(jobs) &&
    only.split(',').every((name) => names.includes(name)),
});

const children = new Set<number>();
const totals = new Map<string, { passed: number; failed: number }>();
const repeats: string[] = [];

for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => process.exit(130));
process.on('exit', () => children.forEach(endGroup));

for (const script of ['test/run.mjs', 'test/sim/run.mjs']) {
  const { hasPassed, output } = await run({ args: [script, '--build-only'] });
  if (hasPassed) continue;
  console.error(`${output}\nsearch: the build has failed`);
  process.exit(1);
}
console.log(`search: ${values.minutes} minutes, from seed ${values.seed}, on Node ${process.version}`);
const beganMs = performance.now();
const nextSeed = await search({
  modes: MODES.filter(({ name }) => values.only.split(',').includes(name)),
  firstSeed: Number(values.seed),
  durationMs: Number(values.minutes) * 60_000,
  jobs: Number(values.jobs),
  nowMs: () => performance.now(),
  run,
  ended,
});
summarize();

/** Each trial has a process group, because the programs start others. */
function run({ args, env }: Command): Promise<Outcome> {
  const child = spawn(process.execPath, args, { env: { ...process.env, ...env }, detached: true });
  const pid = child.pid!;
  let output = '';
  const add = (text: string): string => (output += text);
  for (const stream of [child.stdout, child.stderr]) stream.setEncoding('utf8').on('data', add);
  children.add(pid);
  const timer = setTimeout(() => {
    add(`\nFAIL the trial did not end within ${TRIAL_MAX_MS / 60_000} minutes\n`);
    endGroup(pid);
  }, TRIAL_MAX_MS);
  return new Promise((resolve) => {
    child.on('close', (status) => {
      clearTimeout(timer);
      children.delete(pid);
      resolve({ hasPassed: status === 0, output });
    });
  });
}

/** SIGTERM lets a chaos run remove its mounts and namespaces. */
function endGroup(pid: number): void {
  try {
    process.kill(-pid, 'SIGTERM');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error;
  }
}

function ended({ mode, seed, output, passed, failures }: Trial): void {
  const total = totals.get(mode) ?? { passed: 0, failed: 0 };
  totals.set(mode, { passed: total.passed + passed, failed: total.failed + failures.length });
  console.log(`${failures.length === 0 ? 'ok  ' : 'FAIL'} ${mode} from seed ${seed}: ${passed} passed`);
  if (failures.length === 0) return;
  const path = `${FAILURES_FOLDER}/${mode}-${seed}.txt`;
  mkdirSync(FAILURES_FOLDER, { recursive: true });
  writeFileSync(path, output);
  for (const { message, repeat } of failures.slice(0, SHOWN_PER_TRIAL)) {
    console.log(`  ${message}\n    repeat: ${repeat}`);
    repeats.push(repeat);
  }
  if (failures.length > SHOWN_PER_TRIAL) console.log(`  and ${failures.length - SHOWN_PER_TRIAL} more`);
  console.log(`  output: ${path}`);
}

function summarize(): void {
  const rows = names.map((name) => ({ name, ...(totals.get(name) ?? { passed: 0, failed: 0 }) }));
  const minutes = ((performance.now() - beganMs) / 60_000).toFixed(1);
  console.log(`\n${minutes} minutes, seeds from ${values.seed} to below ${nextSeed}`);
  console.log(rows.map(({ name, passed, failed }) => `${name} ${passed + failed}`).join(', '));
  if (repeats.length > 0) console.log(`\nTo repeat the failures:\n${repeats.join('\n')}\n`);
  const sumOf = (key: 'passed' | 'failed'): number => rows.reduce((sum, row) => sum + row[key], 0);
  console.log(`${sumOf('passed')} passed, ${sumOf('failed')} failed`);
  process.exitCode = repeats.length === 0 ? 0 : 1;
}

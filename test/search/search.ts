// Shares a given time between the modes, and reads the failures from the output of their trials.
import { Prng } from '../support/prng.ts';
import type { Command, Mode } from './modes.ts';

/** The distance between the first seeds of two trials. No trial uses more seeds. */
export const SEEDS_PER_TRIAL = 1_000;
/** What a trial is assumed to take until it has ended. */
const ESTIMATE_MS = 20_000;
/** The fixed seeds must each reach the code that their mode tests. A fresh seed may miss it without any bug. */
const MISSED_COVERAGE = /^seed \d+ FAILED: coverage: /;

export interface Outcome {
  readonly hasPassed: boolean;
  readonly output: string;
}

export interface Failure {
  readonly message: string;
  /** A shell command that repeats it. */
  readonly repeat: string;
}

export interface Trial {
  readonly mode: string;
  readonly seed: number;
  readonly output: string;
  /** The simulation runs, rounds or checks that have passed. */
  readonly passed: number;
  readonly failures: readonly Failure[];
}

export interface SearchOptions {
  readonly modes: readonly Mode[];
  readonly firstSeed: number;
  readonly durationMs: number;
  /** The most trials that run at once. */
  readonly jobs: number;
  nowMs(): number;
  /** Never rejects. */
  run(command: Command): Promise<Outcome>;
  ended(trial: Trial): void;
}

/** Starts trials until the time is over, and waits for them. Resolves with the first seed that was not used. */
export async function search(options: SearchOptions): Promise<number> {
  const { modes, firstSeed, durationMs, jobs, nowMs } = options;
  const endMs = nowMs() + durationMs;
  const usedMs = new Map(new Prng(firstSeed).shuffle([...modes]).map((mode) => [mode, 0]));
  const charge = (mode: Mode, ms: number): void =>
    void usedMs.set(mode, usedMs.get(mode)! + (ms * (mode.runsAlone ? jobs : 1)) / mode.weight);
  const running = new Set<Promise<void>>();
  let seed = firstSeed;
  while (nowMs() < endMs) {
    const [mode] = [...usedMs].reduce((least, other) => (other[1] < least[1] ? other : least));
    if (mode.runsAlone) await Promise.all(running);
    const beganMs = nowMs();
    if (beganMs >= endMs) break;
    charge(mode, ESTIMATE_MS);
    const trial: Promise<void> = runTrial(options, mode, seed).then(() => {
      charge(mode, nowMs() - beganMs - ESTIMATE_MS);
      running.delete(trial);
    });
    running.add(trial);
    seed += SEEDS_PER_TRIAL;
    if (mode.runsAlone || running.size >= jobs) await Promise.race(running);
  }
  await Promise.all(running);
  return seed;
}

async function runTrial({ run, ended }: SearchOptions, mode: Mode, seed: number): Promise<void> {
  const command = mode.command(seed, new Prng(seed));
  const { hasPassed, output } = await run(command);
  const passed = Number([...output.matchAll(/^(\d+) passed, \d+ failed/gm)].at(-1)?.[1] ?? 0);
  ended({ mode: mode.name, seed, output, passed, failures: hasPassed ? [] : failuresOf(command, output) });
}

/** The simulator names a replay for each failing seed. Every other failure is repeated by its whole trial. */
function failuresOf({ args, env = {} }: Command, output: string): Failure[] {
  const replays = [...output.matchAll(/^(seed \d+ (?:FAILED|stands still).*)$[\s\S]*?^ {2}replay: (.*)$/gm)];
  const failures = replays
    .map(([, message, repeat]) => ({ message: message!, repeat: repeat! }))
    .filter(({ message }) => !MISSED_COVERAGE.test(message));
  if (replays.length > 0 && /^\d+ passed, \d+ failed/m.test(output)) return failures;
  const variables = Object.entries(env).map(([name, value]) => `${name}=${value}`);
  const message = /^\s*FAIL\b.*$/m.exec(output)?.[0].trim() ?? 'the program has failed';
  return [...failures, { message, repeat: [...variables, 'node', ...args].join(' ') }];
}

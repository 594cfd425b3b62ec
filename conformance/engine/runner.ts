// Runs the cases: slow ones beside the others, exclusive ones alone at the end, each in isolation.
// A failure is tried once more, alone; a rerun that differs makes it `flaky`, never `pass`.
// An inconclusive attempt is no result: it is repeated alone, and never makes a case `flaky`.
import { attempt } from './attempt.ts';
import type { Attempt } from './attempt.ts';
import { matches } from './case.ts';
import type { Case, Level } from './case.ts';
import type { RunState } from './context.ts';
import { missing } from './features.ts';
import { Guard } from './guard.ts';
import type { CaseResult, RunFilter } from './result.ts';
import { levelOf } from './suite.ts';

export interface RunOptions {
  readonly filter: RunFilter;
  readonly reruns: number;
  readonly jobs: number;
  readonly knownFailing: readonly string[];
  readonly knownFlaky: readonly string[];
  readonly provisionalFails: boolean;
  /** Called once per case, in the order in which they end. */
  readonly onResult: (result: CaseResult) => void;
  readonly repro: (id: string) => string;
}

/** How often an inconclusive attempt is repeated, regardless of --rerun. */
const INCONCLUSIVE_RETRIES = 2;
const LEVEL_ORDER: readonly Level[] = ['must', 'should', 'may'];

export async function runCases(run: RunState, cases: readonly Case[], options: RunOptions): Promise<CaseResult[]> {
  const results: CaseResult[] = [];
  const runnable: Case[] = [];
  const add = (result: CaseResult): void => {
    results.push(result);
    options.onResult(result);
  };
  for (const it of cases) {
    const reason = disabledBy(it, options.filter);
    const lack = reason ? null : it.needs.map((need) => [need, missing(run, need)] as const).find(([, why]) => why !== null);
    if (reason) add({ ...base(it), status: 'disabled', reason });
    else if (lack) add({ ...base(it), status: 'skip', reason: lack[1]!, capability: lack[0] });
    else runnable.push(it);
  }
  const failed: [Case, CaseResult][] = [];
  const settle = (it: Case, result: CaseResult): void => {
    if ((isWrong(result) && options.reruns > 0) || result.status === 'inconclusive') failed.push([it, result]);
    else add(finish(it, result, options));
  };
  const last = (it: Case): boolean => it.exclusive === true || it.id.startsWith('always/');
  await pool(run, runnable.filter((it) => it.slow && !last(it)), runnable.filter((it) => !it.slow && !last(it)), options, settle);
  const alone = runnable.filter((it) => it.exclusive).concat(runnable.filter((it) => it.id.startsWith('always/')));
  await inTurn(run, alone, options, settle);
  await rerun(run, failed, options, add);
  return results.sort((a, b) => order(cases, a.id) - order(cases, b.id));
}

function order(cases: readonly Case[], id: string): number {
  return cases.findIndex((it) => it.id === id);
}

function disabledBy(it: Case, filter: RunFilter): string | null {
  if (filter.profiles !== null && !filter.profiles.includes(it.profile)) return `profile ${it.profile} was not asked for`;
  const names = [it.id, ...(it.was ? [it.was] : [])];
  if (filter.cases.length > 0 && !filter.cases.some((pattern) => names.some((name) => matches(pattern, name)))) return 'not chosen by --case';
  if (filter.skip.some((pattern) => names.some((name) => matches(pattern, name)))) return 'left out by --skip';
  return null;
}

function base(it: Case): CaseResult {
  return { id: it.id, title: it.title, reqs: it.reqs, profile: it.profile, level: levelOf(it), status: 'pass', ms: 0, attempts: 0, reason: '' };
}

/** Slow cases in workers of their own, so that waiting for a time limit costs no time. */
async function pool(
  run: RunState, slow: readonly Case[], quick: readonly Case[], options: RunOptions, settle: (it: Case, result: CaseResult) => void,
): Promise<void> {
  const worker = async (queue: Case[], label: string): Promise<void> => {
    const guard = new Guard(run, label);
    for (let it = queue.shift(); it !== undefined; it = queue.shift()) settle(it, await one(run, it, guard, options));
    await guard.close();
  };
  const slowQueue = [...slow];
  const quickQueue = [...quick];
  const workers: Promise<void>[] = [];
  for (let i = 0; i < Math.min(slow.length, options.jobs * 4); i++) workers.push(worker(slowQueue, `slow-${i}`));
  for (let i = 0; i < Math.min(quick.length, options.jobs); i++) workers.push(worker(quickQueue, `job-${i}`));
  await Promise.all(workers);
}

async function inTurn(run: RunState, cases: readonly Case[], options: RunOptions, settle: (it: Case, result: CaseResult) => void): Promise<void> {
  const guard = new Guard(run, 'alone');
  for (const it of cases) settle(it, await one(run, it, guard, options));
  await guard.close();
}

async function one(run: RunState, it: Case, guard: Guard, options: RunOptions): Promise<CaseResult> {
  const began = performance.now();
  return { ...fromAttempt(it, await attempt(run, it, guard), options), ms: Math.round(performance.now() - began), attempts: 1 };
}

function fromAttempt(it: Case, { notes, ...tried }: Attempt, options: RunOptions): CaseResult {
  const wrong = isWrong(tried);
  return {
    ...base(it), ...tried,
    ...(notes.length > 0 ? { notes } : {}),
    ...(wrong ? { repro: options.repro(it.id) } : { traces: undefined }),
  };
}

function isWrong({ status }: Pick<CaseResult, 'status'>): boolean {
  return status === 'fail' || status === 'error';
}

/** Repeats the case while its result is inconclusive. The notes keep the reasons of the discarded attempts. */
async function conclude(run: RunState, it: Case, guard: Guard, options: RunOptions, first: CaseResult): Promise<CaseResult> {
  let result = first;
  const doubts: string[] = [];
  while (result.status === 'inconclusive' && doubts.length < INCONCLUSIVE_RETRIES) {
    doubts.push(`an earlier attempt was inconclusive: ${result.reason}`);
    const again = await one(run, it, guard, options);
    result = { ...again, ms: result.ms + again.ms, attempts: result.attempts + 1, notes: [...doubts, ...(again.notes ?? [])] };
  }
  return result;
}

async function rerun(run: RunState, failed: readonly [Case, CaseResult][], options: RunOptions, add: (result: CaseResult) => void): Promise<void> {
  if (failed.length === 0) return;
  const guard = new Guard(run, 'again');
  for (const [it, initial] of failed) {
    const first = await conclude(run, it, guard, options, initial);
    let result = first;
    for (let i = 0; i < options.reruns && isWrong(first) && result.status === first.status; i++) {
      const again = await conclude(run, it, guard, options, await one(run, it, guard, options));
      result = { ...(again.status === 'inconclusive' ? result : again), ms: first.ms + again.ms, attempts: result.attempts + again.attempts };
    }
    const same = result.status === first.status;
    const merged: CaseResult = same
      ? result
      : { ...first, status: 'flaky', attempts: result.attempts, reason: `${first.status}, then ${result.status}: ${first.reason}` };
    add(finish(it, merged, options));
  }
  await guard.close();
}

/** Level, known failures and provisional cases turn a plain status into the reported one. */
function finish(it: Case, result: CaseResult, options: RunOptions): CaseResult {
  const listed = (patterns: readonly string[]): boolean => patterns.some((pattern) => matches(pattern, it.id));
  const level = levelOf(it);
  let { status } = result;
  if (status === 'fail') {
    if (listed(options.knownFailing)) status = 'xfail';
    else if (level === 'may') status = 'info';
    else if (LEVEL_ORDER.indexOf(level) > LEVEL_ORDER.indexOf(options.filter.level)) status = 'warn';
    else if (it.provisional && !options.provisionalFails) status = 'warn';
  } else if (status === 'pass') {
    if (listed(options.knownFailing)) status = 'xpass';
    else if (level === 'may') status = 'info';
  } else if (status === 'flaky' && listed(options.knownFlaky)) status = 'xfail';
  return { ...result, status };
}

// Runs cases for clients, each with a process and a server of its own, and sums them up.
import type { Level } from '../engine/case.ts';
import { Failure, HarnessError, Skip } from '../engine/failure.ts';
import type { CaseResult } from '../engine/result.ts';
import { levelOf, PROTOCOL_VERSION, SUITE_VERSION } from '../engine/suite.ts';
import type { ClientCase } from './case.ts';
import { Violation } from './case.ts';
import { clientCases } from './cases/all.ts';
import type { ClientSettings } from './context.ts';
import { ClientContext, UNSUPPORTED } from './context.ts';

export interface ClientRun extends ClientSettings {
  /** With `must`, a SHOULD that is not kept is a warning. */
  readonly level: Level;
  readonly seeds?: Seeds;
}

export interface Seeds {
  readonly first: number;
  readonly count: number;
}

export interface ClientResult extends CaseResult {
  /** The seed with which a seeded case did not pass. */
  readonly seed?: number;
}

export const DEFAULT_SEEDS: Seeds = { first: 1, count: 6 };

/** A seeded case stops at its first failure. It continues after a warning, which must not hide a failure. */
export async function runClientCase(it: ClientCase, run: ClientRun): Promise<ClientResult> {
  if (!it.isSeeded) return runOnce(it, run, 0);
  const { first, count } = run.seeds ?? DEFAULT_SEEDS;
  const beganMs = performance.now();
  let worst: ClientResult | undefined;
  for (let seed = first; seed < first + count; seed++) {
    const result = await runOnce(it, run, seed);
    const isFinal = result.status !== 'pass' && result.status !== 'warn';
    if (result.status === 'pass') worst ??= result;
    else if (isFinal || worst?.status !== 'warn') {
      worst =
        result.status === 'skip' ? result : { ...result, seed, reason: `seed ${seed}: ${result.reason}` };
    }
    if (isFinal) break;
  }
  return { ...worst!, ms: Math.round(performance.now() - beganMs) };
}

async function runOnce(it: ClientCase, run: ClientRun, seed: number): Promise<CaseResult> {
  const { id, title, profile } = it;
  let { reqs } = it;
  const beganMs = performance.now();
  const t = new ClientContext(run, seed);
  const outcome = await it
    .run(t)
    .then(() => t.journal.throwIfFailed())
    .then(
      () => ({ status: 'pass', reason: '' }) as const,
      (error) => {
        if (error instanceof Violation) reqs = [error.req];
        return outcomeOf(error, levelOf({ reqs }) === 'must' || run.level !== 'must', [...t.journal.lines]);
      },
    )
    .finally(() => t.close());
  const ms = Math.round(performance.now() - beganMs);
  return { id, title, reqs, profile, level: levelOf({ reqs }), attempts: 1, ms, ...outcome };
}

type Outcome = Pick<CaseResult, 'status' | 'reason' | 'expected' | 'actual' | 'capability' | 'timeline'>;

function outcomeOf(error: unknown, counts: boolean, timeline: readonly string[]): Outcome {
  if (error instanceof Skip)
    return { status: 'skip', reason: error.message, capability: error.capability, timeline };
  if (error instanceof HarnessError) return { status: 'error', reason: error.message, timeline };
  if (!(error instanceof Failure)) throw error;
  const { message, expected, actual } = error;
  return { status: counts ? 'fail' : 'warn', reason: message, expected, actual, timeline };
}

/** Calls `work` for each item, for `jobs` of them at a time. The results are in the order of the items. */
export async function inParallel<T, R>(
  items: readonly T[],
  jobs: number,
  work: (item: T) => Promise<R>,
): Promise<R[]> {
  const results: R[] = [];
  const queue = items.entries();
  const drain = async (): Promise<void> => {
    for (const [i, item] of queue) results[i] = await work(item);
  };
  await Promise.all(Array.from({ length: jobs }, drain));
  return results;
}

/** Why a profile is not conformant; null if it is. */
export function whyNot(profile: string, results: readonly CaseResult[]): string | null {
  const own = results.filter((result) => result.profile === profile);
  const bad = own.filter(({ status }) => ['fail', 'error', 'xfail', 'xpass'].includes(status));
  const unsupported = own.find(({ capability }) => capability === UNSUPPORTED);
  if (bad.length > 0) return `${bad.length} of ${own.length} cases did not pass`;
  if (unsupported !== undefined) return `not offered: ${unsupported.reason}`;
  return own.length < clientCases.filter((it) => it.profile === profile).length
    ? 'not all cases were run'
    : null;
}

export const CLIENT_PROFILES = [...new Set(clientCases.map(({ profile }) => profile))];

/** `sidelog 1.1 client: core, tls; suite 1.0.0`, or empty when core is not conformant. */
export function clientVerdict(results: readonly CaseResult[]): string {
  const good = CLIENT_PROFILES.filter((profile) => whyNot(profile, results) === null);
  if (!good.includes('core')) return '';
  return `sidelog ${PROTOCOL_VERSION} client: ${good.join(', ')}; suite ${SUITE_VERSION}`;
}

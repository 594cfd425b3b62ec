// Runs cases for clients, each with a process and a server of its own, and sums them up.
import type { Level } from '../engine/case.ts';
import { Failure, HarnessError, Skip } from '../engine/failure.ts';
import type { CaseResult } from '../engine/result.ts';
import { levelOf, PROTOCOL_VERSION, SUITE_VERSION } from '../engine/suite.ts';
import type { ClientCase } from './case.ts';
import { clientCases } from './cases/all.ts';
import type { ClientSettings } from './context.ts';
import { ClientContext, UNSUPPORTED } from './context.ts';

export interface ClientRun extends ClientSettings {
  /** With `must`, a SHOULD that is not kept is a warning. */
  readonly level: Level;
}

export async function runClientCase(it: ClientCase, run: ClientRun): Promise<CaseResult> {
  const { id, title, reqs, profile } = it;
  const beganMs = performance.now();
  const t = new ClientContext(run);
  const level = levelOf(it);
  const outcome = await it
    .run(t)
    .then(() => t.journal.throwIfFailed())
    .then(
      () => ({ status: 'pass', reason: '' }) as const,
      (error) => outcomeOf(error, level === 'must' || run.level !== 'must', [...t.journal.lines]),
    )
    .finally(() => t.close());
  return { id, title, reqs, profile, level, attempts: 1, ms: performance.now() - beganMs, ...outcome };
}

type Outcome = Pick<CaseResult, 'status' | 'reason' | 'expected' | 'actual' | 'capability' | 'notes'>;

function outcomeOf(error: unknown, counts: boolean, notes: readonly string[]): Outcome {
  if (error instanceof Skip)
    return { status: 'skip', reason: error.message, capability: error.capability, notes };
  if (error instanceof HarnessError) return { status: 'error', reason: error.message, notes };
  if (!(error instanceof Failure)) throw error;
  const { message, expected, actual } = error;
  return { status: counts ? 'fail' : 'warn', reason: message, expected, actual, notes };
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
  const bad = own.filter(({ status }) => status === 'fail' || status === 'error');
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

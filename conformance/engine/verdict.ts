// From results to a verdict: per profile, in one line, and as an exit code.
import { PROFILES } from './case.ts';
import { scopeOf } from './levels.ts';
import type { CaseResult, Counts, ProfileSummary, RunFilter } from './result.ts';
import { PROTOCOL_VERSION, SUITE_VERSION } from './suite.ts';

export const EXIT = { conformant: 0, failures: 1, usage: 2, harness: 3, stale: 4 } as const;

/** A skip for one of these leaves a profile conformant: the capability is not part of it. */
const FREE_CAPABILITIES = [/^feature:/, /^absent:/, /^limit:/, /^far$/, /^pid$/, /^several-nodes$/, /^tls$/, /^plaintext$/, /^auth$/, /^roles$/, /^replica$/];
/** Without these, the profile durability has not been tested. */
const DURABILITY_NEEDS = new Set(['hook:stop', 'hook:start', 'hook:kill', 'single-node']);
const BAD = ['fail', 'flaky', 'error', 'xfail', 'xpass'];

export function summarize(results: readonly CaseResult[], features: ReadonlyMap<string, boolean>): ProfileSummary[] {
  return PROFILES.map((profile) => {
    const own = results.filter((result) => result.profile === profile);
    const must = own.filter((result) => result.level === 'must');
    const why = whyNot(profile, must, features);
    return {
      profile,
      must: count(must),
      should: count(own.filter((result) => result.level === 'should')),
      may: count(own.filter((result) => result.level === 'may')),
      conformant: why === null,
      why: why ?? '',
      ...(why === null ? scopeOf(profile, must) : {}),
    };
  }).filter((summary) => results.some((result) => result.profile === summary.profile));
}

function whyNot(profile: string, must: readonly CaseResult[], features: ReadonlyMap<string, boolean>): string | null {
  if (features.get(profile) === false) return 'not offered';
  if (must.every((result) => result.status === 'disabled')) return 'not asked for';
  if (must.some((result) => result.status === 'disabled')) return 'not all cases were run';
  const bad = must.filter((result) => BAD.includes(result.status));
  if (bad.length > 0) return `${bad.length} of ${must.length} cases did not pass`;
  const undecided = must.find((result) => result.status === 'inconclusive');
  if (undecided) return `${undecided.id} was inconclusive: ${undecided.reason}`;
  const hole = must.find((result) => result.status === 'skip' && !isFree(profile, result.capability ?? ''));
  if (hole) return `${hole.id} was skipped: ${hole.reason}`;
  return must.some((result) => result.status === 'pass' || result.status === 'warn') ? null : 'nothing was run';
}

function isFree(profile: string, capability: string): boolean {
  if (profile === 'durability') return !DURABILITY_NEEDS.has(capability);
  if (capability === 'guest') return profile !== 'auth';
  return FREE_CAPABILITIES.some((free) => free.test(capability)) || capability.startsWith('hook:');
}

export function count(results: readonly CaseResult[]): Counts {
  const counts: Counts = {};
  for (const { status } of results) counts[status] = (counts[status] ?? 0) + 1;
  return counts;
}

/** `sidelog 1.1: core, tls; suite 0.10.0`, or empty when core is not conformant. */
export function verdict(summary: readonly ProfileSummary[]): string {
  const good = summary.filter(({ conformant }) => conformant);
  if (!good.some(({ profile }) => profile === 'core')) return '';
  const names = good.map(({ profile, level }) => (level === undefined ? profile : `${profile} (${level})`));
  return `sidelog ${PROTOCOL_VERSION}: ${names.join(', ')}; suite ${SUITE_VERSION}`;
}

/** Whoever asks for profiles, and not for single cases, wants to hear when one of them is not conformant, whatever the reason. */
export function exitCode(results: readonly CaseResult[], summary: readonly ProfileSummary[], filter: RunFilter): number {
  const some = (...statuses: string[]): boolean => results.some(({ status }) => statuses.includes(status));
  if (some('fail', 'flaky')) return EXIT.failures;
  if (some('error')) return EXIT.harness;
  if (results.some(({ status, level }) => status === 'inconclusive' && level === 'must')) return EXIT.harness;
  if (some('xpass')) return EXIT.stale;
  const isWhole = filter.cases.length === 0 && filter.skip.length === 0;
  const isExcused = (profile: string): boolean => results.some((result) => result.profile === profile && result.status === 'xfail');
  const missing = (filter.profiles ?? ['core']).filter((name) => !isExcused(name) && summary.every(({ profile, conformant }) => profile !== name || !conformant));
  if (isWhole && missing.length > 0) return EXIT.failures;
  return EXIT.conformant;
}

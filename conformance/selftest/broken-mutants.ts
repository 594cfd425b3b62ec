// A mutant whose patch throws a ReferenceError crashes the server, and so fails any case. That proves nothing about
// the case, so such a failure counts as an error of the self-test.
import { readFileSync } from 'node:fs';
import type { CaseResult } from '../engine/result.ts';
import type { OwnServer } from './own-server.ts';

/** Returns the first ReferenceError that one of the servers has logged, or null. */
export function referenceErrorOf(servers: readonly OwnServer[]): string | null {
  const logs = servers.map((server) => readFileSync(server.path('err.log'), 'utf8'));
  return /\bReferenceError: [^\\\n]*/.exec(logs.join('\n'))?.[0] ?? null;
}

/** Returns the results of a mutant's cases, all as errors if one of its servers has logged a ReferenceError. */
export function unlessBroken(results: readonly CaseResult[], servers: readonly OwnServer[]): CaseResult[] {
  const error = referenceErrorOf(servers);
  if (error === null) return [...results];
  const reason = `the mutant's patch must be adapted to the sources: ${error}`;
  return results.map((result) => ({ ...result, status: 'error', reason }));
}

// What the reports of groups and forwards have in common.
//
// Invariant: an unknown value is null, never 0.
import type { TerminalFormat } from '../report.ts';

export const UNKNOWN = '?';

/**
 * Returns null if the age is unknown: with a backlog, 0 means that the oldest record has not been read yet.
 */
export function ageOf(backlog: number, ageMs: number): number | null {
  return backlog > 0 && ageMs === 0 ? null : ageMs;
}

export function formatOldest(backlog: number | null, ageMs: number | null, format: TerminalFormat): string {
  return ageMs === null ? UNKNOWN : format.age(backlog === 0 ? null : ageMs);
}

// Says under which faults a profile was tested. A case without its hook is skipped, so "conformant" alone could be
// read as a pass under faults that never occurred.
import type { CaseResult } from './result.ts';

interface FaultLevel {
  readonly name: string;
  /** The faults that this level adds to the one before it. */
  readonly faults: string;
  /** The level is reached if these cases and those of all lower levels have passed. */
  readonly cases: readonly string[];
}

const NO_FAULTS: FaultLevel = { name: 'L0: no faults', faults: '', cases: [] };
const LEVELS: Readonly<Record<string, readonly FaultLevel[]>> = {
  durability: [
    { name: 'L1', faults: 'restart', cases: ['acked-after-restart', 'recovery-clean'] },
    { name: 'L2', faults: 'kill -9', cases: ['acked-after-kill', 'recovery', 'recovery-pipelined'] },
    { name: 'L3', faults: 'power loss', cases: ['acked-after-powerloss'] },
  ],
  cluster: [
    { name: 'L1', faults: 'restart', cases: ['history-stop'] },
    { name: 'L2', faults: 'kill -9', cases: ['history-kill'] },
    { name: 'L3', faults: 'pause, partition', cases: ['history-pause', 'history-partition'] },
    { name: 'L4', faults: 'power loss of all nodes', cases: ['history-blackout'] },
  ],
};

/** What a conformant profile was tested with. */
export interface Scope {
  /** Only `durability` and `cluster` have levels. */
  readonly level?: string;
  /** The faults of that level and the lower ones. */
  readonly faults?: readonly string[];
  /** MUST cases were skipped because the target lacks these hooks. */
  readonly missingHooks?: readonly string[];
}

export function scopeOf(profile: string, mustResults: readonly CaseResult[]): Scope {
  const capabilities = new Set(mustResults.map(({ capability }) => capability ?? ''));
  const missingHooks = [...capabilities].flatMap((name) => /^hook:(.*)/.exec(name)?.[1] ?? []).sort();
  const levels = LEVELS[profile];
  if (levels === undefined) return { missingHooks };
  const passed = new Set(mustResults.filter(({ status }) => status === 'pass').map(({ id }) => id));
  const firstMissed = levels.findIndex(({ cases }) =>
    cases.some((slug) => !passed.has(`${profile}/${slug}`)),
  );
  const reached = firstMissed < 0 ? levels : levels.slice(0, firstMissed);
  return {
    level: (reached.at(-1) ?? NO_FAULTS).name,
    faults: reached.map(({ faults }) => faults),
    missingHooks,
  };
}

/** The ids of all cases that decide a level. */
export function levelCases(): string[] {
  return Object.entries(LEVELS).flatMap(([profile, levels]) =>
    levels.flatMap(({ cases }) => cases.map((slug) => `${profile}/${slug}`)),
  );
}

/** The result of a profile, as all reports show it. */
export function outcomeOf(summary: Scope & { readonly conformant: boolean; readonly why: string }): string {
  const { conformant, why, level, faults = [], missingHooks = [] } = summary;
  if (!conformant) return why;
  const atLevel =
    level === undefined ? '' : ` at ${level}${faults.length > 0 ? `: ${faults.join(', ')}` : ''}`;
  const skipped =
    missingHooks.length > 0 ? `; skipped the cases that need the hooks ${missingHooks.join(', ')}` : '';
  return `conformant${atLevel}${skipped}`;
}

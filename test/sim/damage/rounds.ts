// Chooses what the rounds of a run damage, and how badly. Each round has few kinds of faults, because with all of them
// at once every replica would simply be replaced.
import type { Prng } from '../../support/prng.ts';
import type { Kind } from './faults.ts';
import { ABSENT_TARGETS, JOURNAL_TARGETS, TARGETS, type Target } from './targets.ts';

/**
 * - `repairable`: every log keeps a good copy of each entry, and a majority of known ends;
 * - `temporary`: files are absent or unreadable for one startup, and then return;
 * - `permanent`: records may be lost, so the run ends with this round.
 */
export type Severity = 'repairable' | 'temporary' | 'permanent';

export interface Round {
  readonly severity: Severity;
  readonly kinds: readonly Kind[];
  readonly targets: readonly Target[];
  /** Its faults matter only if a crash leaves records that nothing but the write journal has. */
  readonly needsCrash: boolean;
}

/** Narrows what a seed may choose. */
export interface RoundWishes {
  readonly kinds?: readonly Kind[];
  readonly targets?: readonly Target[];
}

const BLOCK_KINDS: readonly Kind[] = ['flip', 'zero', 'unreadable'];

/** A single node can repair little, so more of its faults are temporary. */
export function drawRounds(prng: Prng, isSingle: boolean, hasJournal: boolean, wishes: RoundWishes): Round[] {
  const { kinds = BLOCK_KINDS, targets = TARGETS } = wishes;
  const usable = targets.filter((target) => hasJournal || !JOURNAL_TARGETS.includes(target));
  const severities = Array.from({ length: prng.between(1, 3) }, (): Severity => {
    return prng.chance(isSingle ? 0.4 : 0.2) ? 'temporary' : 'repairable';
  });
  return [...severities, 'permanent' as const].map((severity) => drawRound(prng, severity, kinds, usable));
}

function drawRound(prng: Prng, severity: Severity, kinds: readonly Kind[], usable: readonly Target[]): Round {
  const some = <T>(items: readonly T[], most: number): T[] =>
    prng.shuffle([...items]).slice(0, prng.between(1, most));
  const isTemporary = severity === 'temporary';
  const isAbsence = isTemporary && (prng.chance(0.6) || !kinds.includes('unreadable'));
  const fitting = usable.filter((target) => ABSENT_TARGETS.includes(target) === isAbsence);
  const ofJournal = fitting.filter((target) => JOURNAL_TARGETS.includes(target));
  const entries = fitting.filter((target) => /entry$|older segment/.test(target) && prng.chance(0.6));
  const isAboutJournal = ofJournal.length > 0 && prng.chance(severity === 'permanent' ? 0.5 : 0.35);
  const targets = isAboutJournal ? some(ofJournal, 2) : [...entries, ...some(fitting, isAbsence ? 2 : 6)];
  return {
    severity,
    kinds: isTemporary ? ['unreadable'] : some(kinds, 3),
    targets,
    needsCrash: isAboutJournal || isAbsence,
  };
}

// The term in which a sole voter begins after a startup. After a return to a disk snapshot, the next higher term may
// already have been used for records that are now lost. Readers would then take the new records for those.
import type { Random } from './log.ts';
import type { Term } from './types.ts';

const STEP_MAX = 2 ** 29;
/** Stream offsets and table checkpoints allow 15 digits for a term. The rest of that range is for steps of one. */
const JUMPED_TERM_MAX = 9e14;
/** A step takes at most this fraction of the remaining range, so that no crash loop can use the range up. */
const STEP_SHARE_MAX = 2 ** -20;

export function jumpedTerm(term: Term, random: Random): Term {
  const stepMax = Math.min(STEP_MAX, Math.floor((JUMPED_TERM_MAX - term) * STEP_SHARE_MAX));
  return term + 1 + (stepMax > 1 ? random(stepMax) : 0);
}

// The salvage of the ranges that drop-read keeps for a missing segment file. Accepting the loss of the file releases them.
import { SKIPPED_RANGES } from '../../modules/skipped-ranges.ts';
import type { SalvageContext, SalvageRule } from '../rule.ts';

export const SKIPPED_RANGES_RULE: SalvageRule = {
  modules: [SKIPPED_RANGES],
  start: (context) => ({ finish: () => releaseLostRanges(context) }),
};

function releaseLostRanges({ state, ahead, losses, log }: SalvageContext): void {
  if (ahead !== null) state.modules.replace(SKIPPED_RANGES, ahead.modules.of(SKIPPED_RANGES));
  const ranges = state.modules.of(SKIPPED_RANGES);
  const isLost = (offset: number): boolean =>
    offset < log.firstOffset || losses.some((loss) => loss.firstOffset <= offset && offset < loss.endOffset);
  for (const range of ranges.list()) {
    const isReleased = isLost(range.firstOffset) && isLost(range.endOffset - 1);
    ranges.apply({ ...range, endOffset: isReleased ? 0 : Math.min(range.endOffset, log.nextOffset) });
  }
}

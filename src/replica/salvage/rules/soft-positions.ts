// The salvage of soft positions. If an entry that created one may be lost, the rule for positions pauses drop-read.
//
// Invariant: no soft position is outside the log, or has the name of a position.
import { SOFT_POSITIONS } from '../../modules/soft-positions.ts';
import type { SalvageContext, SalvageRule } from '../rule.ts';

export const SOFT_POSITIONS_RULE: SalvageRule = {
  modules: [SOFT_POSITIONS],
  start: (context) => ({ finish: () => fitIntoLog(context) }),
};

function fitIntoLog({ state, ahead, log }: SalvageContext): void {
  if (ahead !== null) state.modules.replace(SOFT_POSITIONS, ahead.modules.of(SOFT_POSITIONS));
  const table = state.modules.of(SOFT_POSITIONS);
  for (const row of table.list()) table.apply({ ...row, offset: Math.min(row.offset, log.nextOffset) });
  table.trimmed(state.logStart);
  table.positionsUpdated(state.positions.list());
}

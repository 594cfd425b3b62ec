// The salvage of a mirror's description, and of the marks on mirrors' positions. A mirror compares its whole description
// with the source's when it connects, and marks its position again, so only a promoted log can keep a loss.
//
// Invariant: no described reader is outside the log, where it would skip the new records at reused offsets.
import { MirrorRole } from '../../../wire/operations/mirrors.ts';
import { DESCRIBED_READERS } from '../../modules/described-readers.ts';
import { roleOf } from '../../modules/mirror.ts';
import { MIRROR_POSITIONS } from '../../modules/mirror-positions.ts';
import type { SalvageContext, SalvageRule } from '../rule.ts';

export const DESCRIBED_READERS_RULE: SalvageRule = {
  modules: [DESCRIBED_READERS, MIRROR_POSITIONS],
  start: (context) => ({ finish: () => finish(context) }),
};

function finish(context: SalvageContext): void {
  const { state, ahead, log, isInDoubt } = context;
  const { modules, positions } = state;
  if (ahead !== null) modules.replace(DESCRIBED_READERS, ahead.modules.of(DESCRIBED_READERS));
  if (ahead !== null) modules.replace(MIRROR_POSITIONS, ahead.modules.of(MIRROR_POSITIONS));
  const { names } = modules.of(MIRROR_POSITIONS);
  for (const name of names) if (positions.get(name) === undefined) names.delete(name);
  modules.of(DESCRIBED_READERS).fitInto(state.logStart, log.nextOffset);
  if (!isInDoubt || !modules.has(DESCRIBED_READERS)) return;
  context.announce(
    'mirror',
    roleOf(modules) === MirrorRole.PROMOTED
      ? "promote the log again, in case it has lost the creation of its source's positions, groups or crons"
      : "the description of the source's readers may be outdated until the mirror has connected again",
  );
}

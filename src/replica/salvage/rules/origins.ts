// The salvage of origin cursors, and of the list of their senders.
//
// Invariant: a cursor never counts a record beyond the log's end, because the log would refuse that record when it is resent.
import { HOLD_ORIGIN_SUFFIX } from '../../../wire/forwards/origin.ts';
import { ORIGINS, type OriginTable } from '../../modules/forwards/origins.ts';
import { SENDERS } from '../../modules/forwards/senders.ts';
import type { SalvageContext, SalvageRule } from '../rule.ts';

export const ORIGINS_RULE: SalvageRule = {
  modules: [ORIGINS, SENDERS],
  start: (context) => ({ finish: () => salvageOrigins(context) }),
};

function salvageOrigins(context: SalvageContext): void {
  const { state, ahead, losses } = context;
  const origins = state.modules.of(ORIGINS);
  if (ahead !== null) {
    keepSources(origins, ahead.modules.of(ORIGINS));
    state.modules.replace(SENDERS, ahead.modules.of(SENDERS));
  }
  const hasClients = state.modules.has(SENDERS) || origins.clients().next().done !== true;
  if (hasClients && context.isInDoubt) {
    context.announce(
      'origin cursors',
      'each sender continues from its last intact cursor, so records that it sent after that may be stored twice',
    );
  }
  if (origins.sources.size > 0 && losses.some((loss) => loss.isEnd || loss.firstOffset < loss.endOffset)) {
    context.announce(
      'records',
      `the lost records are dead letters or job results of ${[...origins.sources].join(', ')}, and are not written again`,
    );
  }
}

/** Keeps what binds the log to its sources, because the permission to read it depends on them. */
function keepSources(origins: OriginTable, ahead: OriginTable): void {
  for (const move of ahead.serverCursors()) {
    const { origin, check } = move;
    const isWriter = origin.includes('/') && check.length > 0 && !origin.endsWith(HOLD_ORIGIN_SUFFIX);
    if (!isWriter) origins.apply(move);
    // Without its check, a writer does not count its last records as written.
    else if (origins.get(origin) === undefined) origins.apply({ ...move, check: Buffer.alloc(0) });
  }
}

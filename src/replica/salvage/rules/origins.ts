// The salvage of origin cursors, and of the list of their senders.
//
// Invariant: a cursor never counts a record beyond the log's end, because the log would refuse that record when it is resent.
import { LINKED_PRODUCER, producerId } from '../../../wire/batch.ts';
import { splitDeadHeaders } from '../../../wire/dead-letter.ts';
import { EXPIRED_ORIGIN_SUFFIX, HOLD_ORIGIN_SUFFIX } from '../../../wire/forwards/origin.ts';
import { ORIGINS, type OriginTable } from '../../modules/forwards/origins.ts';
import { SENDERS } from '../../modules/forwards/senders.ts';
import { describeList } from '../describe.ts';
import { recordsOf } from '../groups/stored-jobs.ts';
import type { FeatureSalvage, SalvageContext, SalvageRule } from '../rule.ts';

export const ORIGINS_RULE: SalvageRule = {
  modules: [ORIGINS, SENDERS],
  start(context): FeatureSalvage {
    const letterSources = new Set<string>();
    return {
      observe(buffer, at): void {
        if (!context.isInDoubt || producerId(buffer, at) !== LINKED_PRODUCER) return;
        const [first] = recordsOf(buffer, at);
        const { log } = splitDeadHeaders(first?.[1].headers ?? []).facts;
        if (context.log.siblings.some(({ name }) => name === log)) letterSources.add(log!);
      },
      finish(): void {
        salvageOrigins(context);
        announceUnbound(context, letterSources);
      },
    };
  },
};

/** A client can write the headers of a dead letter too, so they do not suffice to bind the log again. */
function announceUnbound(context: SalvageContext, letterSources: ReadonlySet<string>): void {
  const { sources } = context.state.modules.of(ORIGINS);
  const unbound = [...letterSources].filter((log) => !sources.has(log));
  if (unbound.length === 0) return;
  context.announce(
    'definitions',
    `a reader of these dead letters no longer needs the permission read on ${describeList(unbound)}; ` +
      'check who may read this log',
  );
}

function salvageOrigins(context: SalvageContext): void {
  const { state, ahead, losses } = context;
  const origins = state.modules.of(ORIGINS);
  if (ahead !== null) {
    keepSources(origins, ahead.modules.of(ORIGINS));
    state.modules.replace(SENDERS, ahead.modules.of(SENDERS));
  }
  // The lost entries may have been the only ones that show a sender.
  if (context.isInDoubt) {
    context.announce(
      'origin cursors',
      'if a forward or another sender writes to this log, it continues from its last intact cursor, ' +
        'so records that it sent after that may be stored twice',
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
    // New dead letters will reuse the lost offsets, and must not count as expired.
    if (origin.endsWith(EXPIRED_ORIGIN_SUFFIX)) continue;
    const isWriter = origin.includes('/') && check.length > 0 && !origin.endsWith(HOLD_ORIGIN_SUFFIX);
    if (!isWriter) origins.apply(move);
    // Without its check, a writer does not count its last records as written.
    else if (origins.get(origin) === undefined) origins.apply({ ...move, check: Buffer.alloc(0) });
  }
}

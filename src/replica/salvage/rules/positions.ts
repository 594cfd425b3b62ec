// The salvage of named positions, which include the offsets that Kafka's groups have committed.
//
// Invariant: no position is beyond the log's end, where it would skip the new records at reused offsets.
import { NONE } from '../../../wire/limits.ts';
import { describeList } from '../describe.ts';
import type { SalvageContext, SalvageRule } from '../rule.ts';

const LOST_READER_POSITION = 'lost-reader';

export const POSITIONS_RULE: SalvageRule = {
  modules: [],
  start: (context) => ({
    finish(): void {
      const { state, ahead, isInDoubt } = context;
      if (!isInDoubt) return;
      const { positions, nextOffset } = state;
      const kept = (ahead ?? state).positions.list();
      positions.apply(
        positions.list().map(({ name }) => ({ name, offset: NONE })),
        0,
      );
      for (const position of kept)
        positions.set({ ...position, offset: Math.min(position.offset, nextOffset) });
      const stored = positions.list().map(({ name, offset }) => `${name} at ${offset}`);
      const now = stored.length === 0 ? 'the log has no position' : `the log has ${describeList(stored)}`;
      context.announce('positions', `a reader whose last update is lost reads some records again; ${now}`);
      pauseDropRead(context);
    },
  }),
};

/** A lost entry may have created a position or a group, moved a reader back, or turned drop-read off. */
function pauseDropRead(context: SalvageContext): void {
  const { positions, stream, logStart, appliedTime } = context.state;
  if (!stream.rules.dropRead || positions.size === positions.limit) return;
  positions.set({ name: LOST_READER_POSITION, offset: logStart, updatedMs: appliedTime });
  context.announce(
    'positions',
    `drop-read deletes nothing until you delete the new position ${LOST_READER_POSITION}; ` +
      'first check that the log has all its positions and groups',
  );
}

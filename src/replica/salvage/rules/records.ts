// The salvage of a log's extent: its lost records, its start, and the state that refers to its end.
import { SCHEDULE_LOG_PREFIX } from '../../../wire/schedules/schedule-log.ts';
import { ACCEPTED_LOSS } from '../../modules/accepted-loss.ts';
import { COMPACTION } from '../../modules/compaction/compaction.ts';
import { HANDOFFS } from '../../modules/handoffs.ts';
import { RECORD_AGES } from '../../modules/record-ages.ts';
import { STREAM_CUTOFFS } from '../../modules/stream-cutoffs.ts';
import { describeOffsets } from '../describe.ts';
import type { SalvageContext, SalvageRule } from '../rule.ts';

export const RECORDS_RULE: SalvageRule = {
  modules: [ACCEPTED_LOSS, HANDOFFS, RECORD_AGES, STREAM_CUTOFFS],
  start: (context) => ({
    finish(): void {
      adoptAhead(context);
      announceRecords(context);
      settleStart(context);
    },
  }),
};

/** The stored ages are not adopted, because they would apply to the new records at reused offsets. */
function adoptAhead({ state, ahead, log }: SalvageContext): void {
  if (ahead === null) return;
  state.configuration = ahead.configuration;
  state.configIndex = Math.min(ahead.configIndex, state.appliedIndex);
  state.isSealed = ahead.isSealed;
  state.modules.replace(HANDOFFS, ahead.modules.of(HANDOFFS));
  for (const [logTag, cutoff] of ahead.modules.of(STREAM_CUTOFFS).rows) {
    const clamped = cutoff && {
      ...cutoff,
      lastIndex: Math.min(cutoff.lastIndex, state.appliedIndex),
      nextOffset: Math.min(cutoff.nextOffset, state.nextOffset),
    };
    state.modules.of(STREAM_CUTOFFS).apply({ logTag, cutoff: clamped });
  }
  // These logs copy records to their end before they trim them, and the copies may be lost.
  if (log.isCompacted || ahead.modules.has(COMPACTION) || log.name.startsWith(SCHEDULE_LOG_PREFIX)) return;
  state.logStart = Math.max(state.logStart, Math.min(ahead.logStart, state.nextOffset));
}

function announceRecords(context: SalvageContext): void {
  const { state, losses } = context;
  const gaps = losses
    .filter(({ isEnd }) => !isEnd)
    .map(({ firstOffset, endOffset }) => ({ firstOffset: Math.max(firstOffset, state.logStart), endOffset }))
    .filter(({ firstOffset, endOffset }) => firstOffset < endOffset);
  if (gaps.length > 0) context.announce('records', `${describeOffsets(gaps)} are lost`);
  const end = losses.find(({ isEnd }) => isEnd);
  if (end === undefined) return;
  const count = end.endOffset - end.firstOffset;
  const lost = `any records from offset ${end.firstOffset} on are lost${count > 0 ? ` (at least ${count})` : ''}`;
  context.announce('records', `${lost}, and their offsets will be reused`);
}

function settleStart(context: SalvageContext): void {
  const { state, log, isInDoubt } = context;
  if (!isInDoubt) return;
  // A lost entry may have trimmed the segments that are gone.
  state.logStart = Math.max(state.logStart, log.firstOffset);
  state.modules.trimmed(state.logStart);
  if (state.logStart === state.nextOffset) return;
  context.announce(
    'trims',
    'if a lost entry trimmed the log, those records are readable again; repeat that trim',
  );
}

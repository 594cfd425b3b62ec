// The salvage of a log's key index setting. It must follow the rules for compaction and for origins.
import { batchIndex, CONDITIONAL_PRODUCER, isControl, producerId } from '../../../wire/batch.ts';
import { COMPACTION } from '../../modules/compaction/compaction.ts';
import { hasKeyIndex, KEY_INDEX } from '../../modules/key-index.ts';
import { hasStepsOrResults, RESULTS_SUFFIX } from '../../records/job-logs.ts';
import type { FeatureSalvage, SalvageContext, SalvageRule } from '../rule.ts';

export const KEY_INDEX_RULE: SalvageRule = {
  modules: [KEY_INDEX],
  start: (context: SalvageContext): FeatureSalvage => ({
    observe(buffer: Buffer, at: number): void {
      // Only a log with an index accepts conditional appends and the batches of key streams.
      const provesIndex = !isControl(buffer, at) && producerId(buffer, at) === CONDITIONAL_PRODUCER;
      if (provesIndex && batchIndex(buffer, at) > context.baseIndex)
        context.state.modules.of(KEY_INDEX).apply(true);
    },
    finish(): void {
      const { ahead, state } = context;
      if (state.modules.has(COMPACTION)) return;
      if (ahead?.modules.has(KEY_INDEX)) state.modules.replace(KEY_INDEX, ahead.modules.of(KEY_INDEX));
      salvageJobLog(context);
      if (hasKeyIndex(state.modules)) announceLosses(context);
    },
  }),
};

function salvageJobLog(context: SalvageContext): void {
  const { state, log, isInDoubt } = context;
  if (hasStepsOrResults(log.name, state)) {
    if (isInDoubt && !state.modules.has(KEY_INDEX)) state.modules.of(KEY_INDEX).apply(true);
    // Jobs read their keys from the log's start, which fails in a missing segment.
    state.logStart = Math.max(state.logStart, log.firstOffset);
    state.modules.trimmed(state.logStart);
  } else if (isInDoubt && RESULTS_SUFFIX.test(log.name)) {
    context.announce(
      'definitions',
      'if this log has job results, their group cannot use it until an admin runs "sidelog group alter LOG GROUP --results TIME"',
    );
  }
}

function announceLosses(context: SalvageContext): void {
  const { state, log, losses } = context;
  const lost = losses.filter(
    ({ isEnd, firstOffset, endOffset }) => isEnd || (endOffset > firstOffset && endOffset >= state.logStart),
  );
  if (lost.length === 0) return;
  const gap = lost.findLast(({ isEnd, endOffset }) => !isEnd && endOffset > state.logStart);
  if (hasStepsOrResults(log.name, state)) {
    context.announce(
      'keys',
      'a job whose records are lost may repeat a step, become dead, lack output, or have no result or that of an ' +
        'earlier attempt: check the jobs of that time',
    );
    return;
  }
  if (gap !== undefined) {
    context.announce(
      'keys',
      'a read by key reports DATA_LOSS at the lost records: continue at the end of its range',
    );
  }
  context.announce(
    'keys',
    'conditional appends ignore the lost records, so a key may count as new or unchanged',
  );
  context.announce(
    'key streams',
    'any stream under a key continues from its last intact record, so repeat lost appends, closes and deletions',
  );
}

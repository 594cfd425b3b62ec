// The salvage of the state of Kafka's idempotent producers, and of the lock of a growing topic.
//
// Invariant: the producers' batches come only from surviving entries. A snapshot from beyond the log's end would
// make the log discard the retry of a lost batch.
import { GROWTH_LOCK } from '../../modules/kafka/growth.ts';
import { KAFKA_PRODUCERS } from '../../modules/kafka/kafka-producers.ts';
import type { FeatureSalvage, SalvageContext, SalvageRule } from '../rule.ts';

export const KAFKA_PRODUCERS_RULE: SalvageRule = {
  modules: [KAFKA_PRODUCERS, GROWTH_LOCK],
  start: (context: SalvageContext): FeatureSalvage => ({
    finish(): void {
      const { state, ahead, isInDoubt } = context;
      if (ahead?.modules.has(GROWTH_LOCK)) state.modules.replace(GROWTH_LOCK, ahead.modules.of(GROWTH_LOCK));
      // The lost entries may have been the only ones that show a producer.
      if (!isInDoubt) return;
      context.announce(
        'Kafka',
        'if the log has an idempotent producer, it may store a retried batch twice, or get ' +
          'OUT_OF_ORDER_SEQUENCE_NUMBER: restart it',
      );
    },
  }),
};

// The state module that marks a log as compacted through Kafka's protocol (kafka/topics/compacted.ts). A change and
// the snapshot section are both `u8 marked`. The mark is never removed.
import { type WholeModule, wholeModule } from '../whole-state.ts';

export const KAFKA_TOPIC_MARK: WholeModule<boolean> = wholeModule(20, 7, {
  write: (w, isMarked) => w.u8(Number(isMarked)),
  read: (r) => r.u8('marked') !== 0,
});

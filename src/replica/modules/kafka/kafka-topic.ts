// The state module that marks a log as compacted through Kafka's protocol (kafka/topics/compacted.ts). A change and
// the snapshot section are both `u8 marked`.
import type { Reader, Writer } from '../../../wire/bytes.ts';
import type { ModuleState, StateModule } from '../module.ts';

class TopicMark implements ModuleState<boolean> {
  #isMarked = false;

  get isEmpty(): boolean {
    return !this.#isMarked;
  }

  apply(isMarked: boolean): void {
    this.#isMarked = isMarked;
  }

  write(w: Writer): void {
    KAFKA_TOPIC_MARK.codec.write(w, this.#isMarked);
  }

  read(r: Reader): void {
    this.#isMarked = KAFKA_TOPIC_MARK.codec.read(r);
  }
}

export const KAFKA_TOPIC_MARK: StateModule<TopicMark, boolean> = {
  id: 20,
  activeVersion: 7,
  codec: { write: (w, isMarked) => w.u8(Number(isMarked)), read: (r) => r.u8('marked') !== 0 },
  create: (): TopicMark => new TopicMark(),
};

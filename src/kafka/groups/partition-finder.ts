// Finds the logs of the partitions that one request names. A topic may be newer than this node's catalog, so the
// request's unknown partitions share one refresh of it. Use it where a client does not retry an unknown partition.
import { isNameText } from '../../wire/layout.ts';
import { PARTITIONS_MAX } from '../../wire/partitions.ts';
import type { KafkaCaller } from '../connection/caller.ts';
import { logOfPartition, partitionCountOf } from '../topics/partitions.ts';

export class PartitionFinder {
  readonly #caller: KafkaCaller;
  #refresh: Promise<void> | null = null;

  constructor(caller: KafkaCaller) {
    this.#caller = caller;
  }

  /** Rejects with KafkaError or ProtocolError. */
  async logOf(topic: string, index: number): Promise<string> {
    const caller = this.#caller;
    const { directory } = caller.front.service.parts;
    const isPossible = index < PARTITIONS_MAX && isNameText(topic);
    if (isPossible && index >= (partitionCountOf(directory, topic) ?? 0) && caller.may('describe', topic)) {
      this.#refresh ??= directory.refresh();
      await this.#refresh;
    }
    return logOfPartition(caller, topic, index);
  }
}

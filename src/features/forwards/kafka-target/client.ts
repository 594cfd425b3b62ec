// The port through which a forward reaches Kafka. Types only. The real implementation is in targets/kafka/, and the
// simulator has a model broker.
//
// Every call settles within a bounded time. Error messages are shown in status, so they must not contain a secret.
import type { Destination, ProducerId } from '../../../replica/modules/forwards/kafka-rounds.ts';

export interface TopicDescription {
  readonly destination: Destination;
  /** Whether each partition has a leader. There is at least one partition. */
  readonly hasLeader: readonly boolean[];
  /** The topic's configs, or null if the cluster does not let this client read them. */
  readonly configs: ReadonlyMap<string, string> | null;
}

export interface OutgoingBatch {
  readonly partition: number;
  /** Ignored without a producer. */
  readonly sequence: number;
  readonly count: number;
  readonly baseTimestamp: number;
  readonly maxTimestamp: number;
  /** Uncompressed records, behind the room for the batch's header. The client may overwrite that room. */
  readonly bytes: Buffer;
}

export type BatchResponse =
  /** `text` may quote a record. */
  | { readonly kind: 'response'; readonly code: number; readonly text: string; readonly throttleMs: number }
  /** `wasSent` is false only if no byte of the batch can have reached a broker. */
  | { readonly kind: 'failure'; readonly message: string; readonly wasSent: boolean };

/**
 * A producer id has a meaning only in the cluster that assigned it. The calls with a destination therefore use only
 * connections on which the broker has reported that destination.
 */
export interface KafkaClient {
  /** Never creates the topic. */
  describe(): Promise<TopicDescription>;
  newProducer(destination: Destination): Promise<ProducerId>;
  /**
   * Sends each batch once, with `acks=all`, if `maySend` still allows it when its connection is ready. Resolves with a response
   * for each batch, in order, and never rejects.
   */
  produce(
    destination: Destination,
    producer: ProducerId | null,
    batches: readonly OutgoingBatch[],
    maySend: () => boolean,
  ): Promise<BatchResponse[]>;
  /** Ends all requests in flight. Called once, at shutdown. */
  close(): void;
}

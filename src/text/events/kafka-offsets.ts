// Log events about the committed offsets of Kafka's clients.
import type { EventTable } from './declaration.ts';

export const KAFKA_OFFSET_EVENTS: EventTable = {
  'kafka commit metadata dropped': {
    message:
      "The server stores a Kafka client's offset without its metadata, and does not log each such commit.",
    effect: 'writes and commits continue; Kafka Streams may repeat final window results after a restart',
    remedy: 'follow the reason',
  },
  'kafka offsets expired': {
    message:
      'The server deleted the offsets of unused Kafka groups, because of --kafka-offsets-retention or a nearly full table.',
  },
};

// Log events about the committed offsets of Kafka's clients.
import type { EventTable } from './declaration.ts';

export const KAFKA_OFFSET_EVENTS: EventTable = {
  'kafka offsets expired': {
    message:
      'The server deleted the offsets of unused Kafka groups, because of --kafka-offsets-retention or a nearly full table.',
  },
};

// All events of the server's log. test/tidy/events.test.ts compares them with the call sites.
import { BUCKET_EVENTS } from './bucket.ts';
import { CLUSTER_EVENTS } from './cluster.ts';
import type { EventTable } from './declaration.ts';
import { FORWARD_EVENTS } from './forwards.ts';
import { JOB_EVENTS } from './jobs.ts';
import { KAFKA_EVENTS } from './kafka.ts';
import { KAFKA_OFFSET_EVENTS } from './kafka-offsets.ts';
import { PROCESS_EVENTS } from './process.ts';
import { SECURITY_EVENTS } from './security.ts';
import { STORAGE_EVENTS } from './storage.ts';

export const EVENTS_BY_AREA: Readonly<Record<string, EventTable>> = {
  Process: PROCESS_EVENTS,
  Storage: STORAGE_EVENTS,
  Cluster: CLUSTER_EVENTS,
  Security: SECURITY_EVENTS,
  Job: JOB_EVENTS,
  Forward: FORWARD_EVENTS,
  Bucket: BUCKET_EVENTS,
  Kafka: { ...KAFKA_EVENTS, ...KAFKA_OFFSET_EVENTS },
};

export const EVENTS: EventTable = Object.assign({}, ...Object.values(EVENTS_BY_AREA));

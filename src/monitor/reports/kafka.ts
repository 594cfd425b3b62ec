// The report of Kafka's protocol. Without `--kafka`, its metrics have no samples.
import { ifEnabled, metricsOf } from '../metrics/table.ts';
import type { Report } from '../report.ts';
import type { SidecarFacts } from '../status.ts';

export interface KafkaStatistics {
  readonly connectionCount: number;
  readonly memberCount: number;
  /** By the name of the request. */
  readonly requestCounts: ReadonlyMap<string, number>;
  /** By Kafka's name for the error code. */
  readonly errorCounts: ReadonlyMap<string, number>;
}

const METRICS = metricsOf((facts: SidecarFacts) => facts)
  .per([], ({ kafka }) => ifEnabled(kafka))
  .gauge(
    'sidelog_kafka_connections',
    "Open connections of Kafka's clients.",
    (kafka) => kafka.connectionCount,
  )
  .gauge(
    'sidelog_kafka_members',
    'Members of Kafka consumer groups that this node coordinates.',
    (kafka) => kafka.memberCount,
  )
  .per(['api'], ({ kafka }) => [...(kafka?.requestCounts ?? [])].map(([api, count]) => ({ api, count })))
  .counter('sidelog_kafka_requests_total', 'Kafka requests, by name.', ({ count }) => count)
  .per(['code'], ({ kafka }) => [...(kafka?.errorCounts ?? [])].map(([code, count]) => ({ code, count })))
  .counter(
    'sidelog_kafka_errors_total',
    "Errors in responses to Kafka requests, by Kafka's code.",
    ({ count }) => count,
  );

export const KAFKA_REPORT: Report = { metrics: METRICS };

// The features that have their own routes. An entry here both serves the routes and adds them to the OpenAPI
// document.
import { COMPACTION_ROUTES } from './compaction/table.ts';
import { CONNECTION_ROUTES } from './connections/table.ts';
import { CRON_ROUTES } from './cron/table.ts';
import { FORWARD_ROUTES } from './forwards/table.ts';
import { JOB_ID_ROUTES } from './groups/job-id-table.ts';
import { GROUP_ROUTES } from './groups/table.ts';
import { CONSUMER_ROUTES } from './logs/consumer-table.ts';
import { KAFKA_OFFSET_ROUTES } from './logs/kafka-offset-table.ts';
import type { RouteTable } from './route-table.ts';
import { SENDER_ROUTES } from './senders/table.ts';
import { SCHEDULE_ROUTES } from './schedules/table.ts';

export const ROUTE_TABLES: readonly RouteTable[] = [
  GROUP_ROUTES,
  SCHEDULE_ROUTES,
  CRON_ROUTES,
  FORWARD_ROUTES,
  SENDER_ROUTES,
  JOB_ID_ROUTES,
  KAFKA_OFFSET_ROUTES,
  COMPACTION_ROUTES,
  CONSUMER_ROUTES,
  CONNECTION_ROUTES,
];

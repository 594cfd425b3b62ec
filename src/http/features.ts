// The features that bring routes of their own. One line here serves them and describes them.
import { FORWARD_ROUTES } from './forwards/table.ts';
import { GROUP_ROUTES } from './groups/table.ts';
import type { RouteTable } from './route-table.ts';
import { SENDER_ROUTES } from './senders/table.ts';
import { SCHEDULE_ROUTES } from './schedules/table.ts';

export const ROUTE_TABLES: readonly RouteTable[] = [
  GROUP_ROUTES,
  SCHEDULE_ROUTES,
  FORWARD_ROUTES,
  SENDER_ROUTES,
];

// The features that bring routes of their own. One line here serves them and describes them.
import { FORWARD_ROUTES } from './forwards/table.ts';
import type { RouteTable } from './route-table.ts';

export const ROUTE_TABLES: readonly RouteTable[] = [FORWARD_ROUTES];

// The features that bring routes of their own. One line here serves them and describes them.
import type { RouteTable } from './route-table.ts';

export const ROUTE_TABLES: readonly RouteTable[] = [];

// The scans of a queue's jobs: one page of matches, and the summary of all matches.
import { Failure, request } from '../../api.ts';
import { latest, statisticsOf } from '../../history.ts';
import { filterOf, queryOf, type Route } from '../../route.ts';
import { pathOf } from '../group-changes.ts';
import type { ListedState } from '../job-pages.ts';
import type { FoundJob, Group, SearchPage, SummaryPage } from '../responses.ts';
import type { ScanPlan } from './scan.ts';

/** A summary stops after about this many jobs, which bounds the page's memory. */
const SUMMARIZED_MAX = 100_000;

export type SearchedState = ListedState | 'all';

export interface Matches {
  readonly jobs: FoundJob[];
  scanned: number;
  next: string | null;
}

export interface Summary {
  /** The group's count of dead jobs when the scan began. */
  readonly deadWaiting: number;
  count: number;
  readonly causes: Map<string, number>;
  /** Together, these name exactly the jobs that `count` includes. */
  readonly selections: string[];
  next: string | null;
}

type Query = Record<string, string | undefined>;

export function searchQuery(route: Route, state: SearchedState): Query {
  if (state === 'all') return { ...filterOf(route) };
  return { ...filterOf(route), state: state === 'dead' ? 'dead,dying' : state };
}

/** The list of dead jobs changes only with these counters, or with a trim. Other lists can change at any time. */
export function versionOf(
  { dead, deadWaiting, dying, deadLog }: Group,
  state: SearchedState,
): string | undefined {
  if (state !== 'dead') return undefined;
  return `${dead} ${deadWaiting} ${dying} ${statisticsOf(latest()!, deadLog)?.logStart}`;
}

export function matchesPlan(group: Group, query: Query, length: number, cursor?: string): ScanPlan<Matches> {
  return {
    id: queryOf({ ...query, cursor }),
    start: () => ({ jobs: [], scanned: 0, next: cursor ?? null }),
    async addPage(total) {
      const paging = { order: 'newest', limit: length - total.jobs.length, cursor: total.next ?? undefined };
      const page = await request<SearchPage>(
        `${pathOf(group)}/job-search?${queryOf({ ...query, ...paging })}`,
      );
      if (page instanceof Failure) return page;
      total.jobs.push(...page.jobs);
      total.scanned += page.scanned;
      total.next = page.next;
      return page.next === null || total.jobs.length >= length;
    },
  };
}

export function summaryPlan(group: Group, query: Query): ScanPlan<Summary> {
  return {
    id: queryOf(query),
    start: () => ({
      deadWaiting: group.deadWaiting,
      count: 0,
      causes: new Map(),
      selections: [],
      next: null,
    }),
    async addPage(total) {
      const cursor = total.next ?? undefined;
      const page = await request<SummaryPage>(
        `${pathOf(group)}/job-summary?${queryOf({ ...query, cursor })}`,
      );
      if (page instanceof Failure) return page;
      total.count += page.count;
      for (const { cause, count } of page.causes)
        total.causes.set(cause, (total.causes.get(cause) ?? 0) + count);
      if (page.selection !== null) total.selections.push(page.selection);
      total.next = page.next;
      return page.next === null || total.count >= SUMMARIZED_MAX;
    },
  };
}

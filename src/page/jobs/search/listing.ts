// Loads what one tab of a queue shows: a page of jobs, the count of the filter's matches, and a ranking.
import { Failure } from '../../api.ts';
import { badge, type Child } from '../../dom.ts';
import { counted } from '../../format.ts';
import { isFiltered, type Route } from '../../route.ts';
import { allDeadButtons } from '../group-changes.ts';
import { jobList, placeOf } from '../group-jobs.ts';
import { LISTED_STATES, loadJobs } from '../job-pages.ts';
import { LIST_LENGTH, type List, pageFrom } from '../list.ts';
import type { Previews } from '../previews.ts';
import type { Group, Job } from '../responses.ts';
import { matchLine } from './bulk.ts';
import { type Matches, matchesPlan, type SearchedState, type Summary } from './plans.ts';
import { searchQuery, summaryPlan, versionOf } from './plans.ts';
import { errorRanking, lanesOf, tenantRanking } from './rankings.ts';
import { isPartial, Scan, type Scanned } from './scan.ts';

const SAMPLE_LENGTH = 1000;
const SAMPLE_PAUSE_MS = 5000;
const NO_MATCH =
  'No jobs match. A key or task must match exactly. Finished and scheduled jobs are not searched.';

export interface Listing {
  readonly state: string;
  readonly list: List | Failure;
  readonly jobs?: readonly Job[];
  readonly ranking?: readonly Child[];
  readonly actions?: readonly Child[];
  /** The jobs that the buttons in `actions` apply to. */
  readonly selections?: readonly string[];
  readonly isDenied: boolean;
  readonly isPartial?: boolean;
}

interface Page extends Pick<List, 'next'> {
  readonly jobs: readonly Job[];
  /** Set while the search for this page continues. */
  readonly progress?: string;
}

/** Counts the dead jobs whose dead letters were trimmed or deleted. The group counts them until they are handled. */
function missingDeadOf(route: Route, group: Group, page: Page, summary: Scanned<Summary> | Failure): number {
  if (summary instanceof Failure) {
    const isWholeList = summary.needsToken && page.next === null && !route.from;
    return isWholeList ? Math.max(0, group.deadWaiting - page.jobs.length) : 0;
  }
  const { deadWaiting, count, next } = summary.total;
  const isCurrent = summary.isComplete && next === null && deadWaiting === group.deadWaiting;
  return isCurrent ? Math.max(0, deadWaiting - count) : 0;
}

export class JobListing {
  readonly #matches = new Scan<Matches>();
  readonly #summary = new Scan<Summary>();
  readonly #sample = new Scan<Matches>();

  async load(route: Route, group: Group, previews: Previews): Promise<Listing> {
    const hasFilter = isFiltered(route);
    const state = LISTED_STATES.find((one) => one === route.state) ?? (hasFilter ? 'all' : 'waiting');
    const hasErrors = state === 'dead' || state === 'delayed';
    const plan = { ...summaryPlan(group, searchQuery(route, state)), version: versionOf(group, state) };
    const [page, summary, tenants] = await Promise.all([
      this.#page(route, group, state),
      hasFilter || hasErrors ? this.#summary.advance(plan) : null,
      hasFilter || hasErrors ? [] : this.#tenants({ ...route, state }, group),
    ]);
    if (page instanceof Failure) return { state, list: page, isDenied: false };
    const records = await previews.load(page.jobs.map((job) => placeOf(group, job)));
    const list = jobList(route, group, state, page.jobs, records);
    const total = summary instanceof Failure ? undefined : summary?.total;
    const missing = state === 'dead' && !hasFilter ? missingDeadOf(route, group, page, summary!) : 0;
    const allDead = state === 'dead' ? allDeadButtons(group, missing) : [];
    const cause = `because the log ${group.deadLog} no longer has the records. "Discard all" clears the count.`;
    const note = `${counted(missing, 'dead job')} cannot be listed or retried, ${cause}`;
    const explained = page.jobs.length === 0 ? { whenEmpty: note } : { footnote: [badge('warn', note)] };
    return {
      state,
      list: {
        ...list,
        next: page.next,
        progress: page.progress,
        ...(hasFilter && { whenEmpty: NO_MATCH }),
        ...(missing > 0 && explained),
      },
      jobs: page.jobs,
      ranking: hasErrors && total !== undefined ? errorRanking(route, total) : tenants,
      actions: hasFilter ? matchLine(route, group, state, summary!) : allDead,
      selections: total?.selections ?? [],
      isDenied: records.isDenied,
      isPartial: page.progress !== undefined || isPartial(summary),
    };
  }

  async #page(route: Route, group: Group, state: SearchedState): Promise<Page | Failure> {
    const plan = matchesPlan(group, searchQuery(route, state), LIST_LENGTH, route.cursor);
    const found = await this.#matches.advance({ ...plan, version: versionOf(group, state) });
    if (!(found instanceof Failure)) {
      const { scanned, next } = found.total;
      const jobs = [...found.total.jobs];
      if (found.isComplete) return { jobs, next: next === null ? null : { cursor: next } };
      return { jobs, next: null, progress: `Searching… ${counted(scanned, 'job')} checked` };
    }
    // The plain list needs no `read` permission.
    if (!found.needsToken || state === 'all' || isFiltered(route)) return found;
    const page = await loadJobs(group, state, route.from);
    return page instanceof Failure ? page : { jobs: page.jobs, next: pageFrom(page.next) };
  }

  async #tenants(route: Route, group: Group): Promise<Element[]> {
    if (group.backlog === 0) return [];
    if (group.lanes.length > 0) {
      const note = `among ${group.readAheadPaused === null ? '' : 'at least '}${counted(group.laneCount, 'key')}`;
      return tenantRanking(route, group.lanes, note);
    }
    const plan = matchesPlan(group, { state: 'waiting,held,delayed' }, SAMPLE_LENGTH);
    const sample = await this.#sample.advance({ ...plan, pauseMsMin: SAMPLE_PAUSE_MS });
    if (sample instanceof Failure) return [];
    const { jobs, next } = sample.total;
    return tenantRanking(
      route,
      lanesOf(jobs),
      next === null ? '' : `among the oldest ${counted(jobs.length, 'job')}`,
    );
  }
}

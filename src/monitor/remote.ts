// Fetches, for the dashboard, the forwards, groups, schedules and crons of logs that other nodes lead. A
// dashboard event waits only briefly for them, because a log may have no leader.
import type { CronSummary, ForwardView, GroupView, ScheduleView } from '../page/sight.ts';
import { summaryOf } from '../wire/described-schedules.ts';
import { ErrorCode, ProtocolError } from '../wire/errors.ts';
import { allCrons, LIST_CRONS } from '../wire/operations/cron.ts';
import { INSPECT_GROUPS } from '../wire/operations/groups.ts';
import { LIST_SCHEDULED, STATISTICS_ONLY } from '../wire/operations/schedules.ts';
import { isScheduleLog, targetOf } from '../wire/schedule-log.ts';
import type { LogService, Logs } from '../wire/session/logs.ts';
import { forwardViewOf, groupViewOf, type Work } from './reports/groups.ts';

/**
 * How often a query that returned no rows, such as a log without groups or a cluster without forwards, is
 * repeated.
 */
const SEARCH_EVERY_MS = 10_000;
/** Results older than this are shown as unknown. */
const STALE_MS = 4000;
const SEARCHES_AT_ONCE = 16;
/** How long an event waits for responses. A slower response appears in the next event. */
const RESPONSE_TIMEOUT_MS = 200;

/** The latest result of one query. */
interface CachedRows<Row> {
  rows: readonly Row[];
  atMs: number;
  requestedMs: number;
  isPending: boolean;
}

const emptyCache = <Row>(): CachedRows<Row> => ({
  rows: [],
  atMs: 0,
  requestedMs: -SEARCH_EVERY_MS,
  isPending: false,
});

const isStale = ({ atMs }: CachedRows<unknown>): boolean => performance.now() - atMs > STALE_MS;

function isDue({ rows, requestedMs, isPending }: CachedRows<unknown>): boolean {
  return !isPending && (rows.length > 0 || performance.now() - requestedMs >= SEARCH_EVERY_MS);
}

async function runQuery<Row>(cache: CachedRows<Row>, query: () => Promise<Row[]>): Promise<void> {
  cache.isPending = true;
  cache.requestedMs = performance.now();
  try {
    cache.rows = await query();
    cache.atMs = performance.now();
  } catch (error) {
    if (!(error instanceof ProtocolError)) throw error;
    if (error.status === ErrorCode.LOG_NOT_FOUND) cache.rows = [];
  } finally {
    cache.isPending = false;
  }
}

/** Runs the same query on each log of a set. */
class PerLogQuery<Row extends { readonly log: string }> {
  cache = new Map<string, CachedRows<Row>>();

  /** Adds the recent results of the other logs to `local`, and sorts by log. */
  merge(local: readonly Row[]): Row[] {
    const others = [...this.cache]
      .filter(([log, cache]) => !isStale(cache) && !local.some((one) => one.log === log))
      .flatMap(([, cache]) => cache.rows);
    return [...local, ...others].sort((a, b) => a.log.localeCompare(b.log));
  }

  /** Queries the logs that are due: all that had rows, and up to SEARCHES_AT_ONCE of the others. */
  refresh(logs: readonly string[], query: (log: string) => Promise<Row[]>): Promise<void>[] {
    this.cache = new Map(logs.map((log) => [log, this.cache.get(log) ?? emptyCache()]));
    const due = [...this.cache].filter(([, cache]) => isDue(cache));
    const known = due.filter(([, { rows }]) => rows.length > 0);
    const unknown = due.filter(([, { rows }]) => rows.length === 0);
    unknown.sort(([, a], [, b]) => a.requestedMs - b.requestedMs);
    return [...known, ...unknown.slice(0, SEARCHES_AT_ONCE)].map(([log, cache]) =>
      runQuery(cache, () => query(log)),
    );
  }
}

export class RemoteWork {
  readonly #service: LogService;
  readonly #forwards = emptyCache<ForwardView>();
  readonly #groups = new PerLogQuery<GroupView>();
  readonly #schedules = new PerLogQuery<ScheduleView>();
  readonly #crons = new PerLogQuery<CronSummary>();

  constructor(service: LogService) {
    this.#service = service;
  }

  /**
   * Starts the queries that are due, and waits briefly for them. `logs` are the logs that this node does not
   * lead.
   */
  async refresh(work: Work, logs: readonly string[], isPublic: boolean): Promise<void> {
    const userLogs = logs.filter((log) => !isScheduleLog(log));
    const scheduled = logs.filter(isScheduleLog).map(targetOf);
    const responses = [
      ...this.#groups.refresh(userLogs, (log) => this.#query(work, log, groupsOf)),
      ...this.#schedules.refresh(scheduled, (log) => this.#query(work, log, schedulesOf)),
      ...this.#crons.refresh(userLogs, (log) => this.#query(work, log, cronsOf)),
    ];
    if (isDue(this.#forwards)) responses.push(runQuery(this.#forwards, () => forwardsOf(work, isPublic)));
    const timeout = new Promise((resolve) => setTimeout(resolve, RESPONSE_TIMEOUT_MS).unref());
    await Promise.race([Promise.all(responses), timeout]);
  }

  /**
   * Merges local and remote forwards. `local` takes precedence, because it is fresher than the query results.
   */
  forwards(local: readonly ForwardView[]): ForwardView[] {
    const cache = this.#forwards;
    const unknown = isStale(cache) ? { state: 'unknown', behind: null, oldestAgeMs: null } : {};
    const others = cache.rows.filter(
      (one) => !local.some(({ name, log }) => name === one.name && log === one.log),
    );
    const all = [...local, ...others.map((one) => ({ ...one, ...unknown }))];
    return all.sort((a, b) => a.name.localeCompare(b.name));
  }

  groups(local: readonly GroupView[]): GroupView[] {
    const others = [...this.#groups.cache]
      .filter(([log]) => !local.some((one) => one.log === log))
      .flatMap(([, cache]) => cache.rows.map((one) => ({ ...one, isStale: isStale(cache) })));
    return [...local, ...others].sort((a, b) => a.log.localeCompare(b.log));
  }

  /** Returns only the schedules that have pending records. */
  schedules(local: readonly ScheduleView[]): ScheduleView[] {
    return this.#schedules.merge(local).filter(({ pending }) => pending > 0);
  }

  crons(local: readonly CronSummary[]): CronSummary[] {
    return this.#crons.merge(local);
  }

  async #query<Row>(
    { identity }: Work,
    log: string,
    query: (logs: Logs, log: string) => Promise<Row[]>,
  ): Promise<Row[]> {
    const logs = this.#service.open(identity);
    try {
      return await query(logs, log);
    } finally {
      logs.end();
    }
  }
}

async function groupsOf(logs: Logs, log: string): Promise<GroupView[]> {
  const { groups } = await logs.invoke(INSPECT_GROUPS, { log, group: '' });
  return groups.map((info) => groupViewOf(log, info));
}

async function schedulesOf(logs: Logs, log: string): Promise<ScheduleView[]> {
  const summary = summaryOf(await logs.invoke(LIST_SCHEDULED, { log, ...STATISTICS_ONLY }));
  return summary.pending > 0 ? [{ log, ...summary }] : [];
}

async function cronsOf(logs: Logs, log: string): Promise<CronSummary[]> {
  const crons = await allCrons((after) => logs.invoke(LIST_CRONS, { log, flags: 0, name: '', after }));
  if (crons.length === 0) return [];
  const { name, nextDue, lateMs, blocked } = crons.reduce((a, b) => (b.nextDue < a.nextDue ? b : a));
  return [{ log, count: crons.length, next: name, nextDue, lateMs, blocked: blocked || null }];
}

async function forwardsOf({ forwards, identity }: Work, isPublic: boolean): Promise<ForwardView[]> {
  return (await forwards.list(identity)).map((status) => forwardViewOf(status, isPublic));
}

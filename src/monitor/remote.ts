// Fetches, for the dashboard, the rows of logs that other nodes lead. A dashboard event waits only briefly for
// them, because a log may have no leader.
import { setTimeout as sleep } from 'node:timers/promises';
import type { CronStats } from '../features/cron/stats.ts';
import type { ReportRows } from '../page/sight.ts';
import { ErrorCode, ProtocolError } from '../wire/errors.ts';
import { isHiddenLog } from '../wire/hidden-logs.ts';
import { isScheduleLog, targetOf } from '../wire/schedules/schedule-log.ts';
import type { LogService, Logs } from '../wire/session/logs.ts';
import type { Report } from './report.ts';
import type { SidecarFacts, Status } from './status.ts';

/** The maximum number of logs in one of the dashboard's lists. */
export const LOGS_SHOWN = 200;
/**
 * How often a query that returned no rows, such as a log without groups or a cluster without forwards, is
 * repeated.
 */
const SEARCH_EVERY_MS = 10_000;
/** Results older than this are shown as unknown. */
const STALE_MS = 4000;
/** Longer than the dashboard needs to notice a change of leader. */
const LOCAL_ROWS_KEPT_MS = 60_000;
const SEARCHES_AT_ONCE = 16;
/** How long an event waits for responses. A slower response appears in the next event. */
const RESPONSE_TIMEOUT_MS = 200;

export const responseTimeout = (): Promise<void> => sleep(RESPONSE_TIMEOUT_MS, undefined, { ref: false });

/** What this node's replica of a log contains. Both lists are empty if the node has no replica. */
export interface ReplicatedWork {
  readonly groups: readonly string[];
  readonly crons: readonly CronStats[];
}

interface RemoteLogs {
  readonly facts: SidecarFacts;
  readonly service: LogService;
  /** The users' logs that this node does not lead. */
  readonly userLogs: readonly string[];
  /** The logs whose scheduled records another node appends. */
  readonly scheduledLogs: readonly string[];
  replicated(log: string): ReplicatedWork;
}

/** One feature's rows for the whole cluster. */
export interface ClusterView {
  /** Starts the queries that are due. */
  refresh(remote: RemoteLogs): Promise<void>[];
  /** Merges the results with this node's rows, which take precedence because they are fresher. */
  merge(local: Status): Partial<ReportRows>;
}

/** The latest result of one query. */
interface CachedRows<Row> {
  rows: readonly Row[];
  atMs: number;
  requestedMs: number;
  isPending: boolean;
}

export const emptyCache = <Row>(): CachedRows<Row> => ({
  rows: [],
  atMs: 0,
  requestedMs: -SEARCH_EVERY_MS,
  isPending: false,
});

export const isStale = ({ atMs }: CachedRows<unknown>): boolean => performance.now() - atMs > STALE_MS;

export function isDue({ rows, requestedMs, isPending }: CachedRows<unknown>): boolean {
  return !isPending && (rows.length > 0 || performance.now() - requestedMs >= SEARCH_EVERY_MS);
}

/** If no query has succeeded yet, `fallback` supplies stale rows after a failure. */
export async function runQuery<Row>(
  cache: CachedRows<Row>,
  query: () => Promise<Row[]>,
  fallback: () => Row[] = () => [],
): Promise<void> {
  cache.isPending = true;
  cache.requestedMs = performance.now();
  try {
    cache.rows = await query();
    cache.atMs = performance.now();
  } catch (error) {
    if (!(error instanceof ProtocolError)) throw error;
    if (error.status === ErrorCode.LOG_NOT_FOUND) cache.rows = [];
    else if (cache.atMs <= 0 && cache.rows.length === 0) cache.rows = fallback();
  } finally {
    cache.isPending = false;
  }
}

/** Runs the same query on each log of a set. */
export class PerLogQuery<Row extends { readonly log: string }> {
  #cache = new Map<string, CachedRows<Row>>();
  readonly #recentlyLed = new Map<string, { rows: Row[]; atMs: number }>();

  /** Remembers this node's rows. If it stops leading a log, they are that log's stale result until a query succeeds. */
  #rememberLocal(local: readonly Row[]): void {
    const atMs = performance.now();
    for (const [log, led] of this.#recentlyLed) {
      if (atMs - led.atMs > LOCAL_ROWS_KEPT_MS) this.#recentlyLed.delete(log);
    }
    for (const { log } of local) this.#recentlyLed.set(log, { rows: [], atMs });
    for (const row of local) this.#recentlyLed.get(row.log)!.rows.push(row);
  }

  #initialCache(log: string): CachedRows<Row> {
    return { ...emptyCache(), rows: this.#recentlyLed.get(log)?.rows ?? [], atMs: -Infinity };
  }

  /** Adds the rows of the other logs to `local`, and sorts by log. Rows stay, marked as stale, while queries fail. */
  merge(local: readonly Row[]): (Row & { isStale?: boolean })[] {
    this.#rememberLocal(local);
    const others = [...this.#cache]
      .filter(([log]) => !local.some((one) => one.log === log))
      .flatMap(([, cache]) => cache.rows.map((row) => ({ ...row, isStale: isStale(cache) })));
    return [...local, ...others].sort((a, b) => a.log.localeCompare(b.log));
  }

  /**
   * Queries the logs that are due: all that had rows, and up to SEARCHES_AT_ONCE of the others. `fallback`
   * supplies the rows of a log whose leader has never responded.
   */
  refresh(
    logs: readonly string[],
    query: (log: string) => Promise<Row[]>,
    fallback: (log: string) => Row[],
  ): Promise<void>[] {
    this.#cache = new Map(logs.map((log) => [log, this.#cache.get(log) ?? this.#initialCache(log)]));
    const due = [...this.#cache].filter(([, cache]) => isDue(cache));
    const known = due.filter(([, { rows }]) => rows.length > 0);
    const unknown = due.filter(([, { rows }]) => rows.length === 0);
    unknown.sort(([, a], [, b]) => a.requestedMs - b.requestedMs);
    return [...known, ...unknown.slice(0, SEARCHES_AT_ONCE)].map(([log, cache]) =>
      runQuery(
        cache,
        () => query(log),
        () => fallback(log),
      ),
    );
  }
}

/** Runs a query as the server itself. */
export async function queryLog<Row>(
  { service, facts }: RemoteLogs,
  log: string,
  query: (logs: Logs, log: string) => Promise<Row[]>,
): Promise<Row[]> {
  const logs = service.open(facts.identity);
  try {
    return await query(logs, log);
  } finally {
    logs.end();
  }
}

export class RemoteWork {
  readonly #service: LogService;
  readonly #views: readonly ClusterView[];
  readonly #replicated: RemoteLogs['replicated'];

  constructor(service: LogService, reports: readonly Report[], replicated: RemoteLogs['replicated']) {
    this.#replicated = replicated;
    this.#service = service;
    this.#views = reports.flatMap((report) => report.clusterView?.() ?? []);
  }

  /** Starts the queries that are due, and waits briefly for them. This node does not lead `logs`. */
  async refresh(facts: SidecarFacts, logs: readonly string[]): Promise<void> {
    const userLogs = logs.filter((log) => !isHiddenLog(log));
    const scheduledLogs = logs.filter(isScheduleLog).map(targetOf);
    const remote = { facts, service: this.#service, userLogs, scheduledLogs, replicated: this.#replicated };
    const responses = this.#views.flatMap((view) => view.refresh(remote));
    await Promise.race([Promise.all(responses), responseTimeout()]);
  }

  merge(local: Status): ReportRows {
    return Object.assign({}, ...this.#views.map((view) => view.merge(local)));
  }
}

// The forwards, groups and schedules of logs that other nodes lead, for the dashboard. Its events wait only a moment
// for them, since a log may have no leader.
import type { ForwardView, GroupView, ScheduleView } from '../page/sight.ts';
import { summaryOf } from '../wire/described-schedules.ts';
import { ErrorCode, ProtocolError } from '../wire/errors.ts';
import { isScheduleLog, targetOf } from '../wire/schedule-log.ts';
import type { LogService, Logs } from '../wire/session/logs.ts';
import { forwardViewOf, groupViewOf, type Work } from './work-status.ts';

/** How often logs that had no group, and a cluster that had no forward, are asked again. */
const SEARCH_EVERY_MS = 10_000;
/** Older figures are shown as unknown. */
const STALE_MS = 4000;
const SEARCHES_AT_ONCE = 16;
/** An answer that takes longer is in the next event. */
const PATIENCE_MS = 200;

/** The last answer to one question. */
interface Heard<Row> {
  rows: readonly Row[];
  atMs: number;
  askedMs: number;
  isAsking: boolean;
}

const unheard = <Row>(): Heard<Row> => ({ rows: [], atMs: 0, askedMs: -SEARCH_EVERY_MS, isAsking: false });

const isStale = ({ atMs }: Heard<unknown>): boolean => performance.now() - atMs > STALE_MS;

function isDue({ rows, askedMs, isAsking }: Heard<unknown>): boolean {
  return !isAsking && (rows.length > 0 || performance.now() - askedMs >= SEARCH_EVERY_MS);
}

async function ask<Row>(heard: Heard<Row>, question: () => Promise<Row[]>): Promise<void> {
  heard.isAsking = true;
  heard.askedMs = performance.now();
  try {
    heard.rows = await question();
    heard.atMs = performance.now();
  } catch (error) {
    if (!(error instanceof ProtocolError)) throw error;
    if (error.status === ErrorCode.LOG_NOT_FOUND) heard.rows = [];
  } finally {
    heard.isAsking = false;
  }
}

/** One question for each of some logs. */
class Survey<Row> {
  heard = new Map<string, Heard<Row>>();

  /** Asks those that are due: all that had rows, and some of the others. */
  refresh(logs: readonly string[], question: (log: string) => Promise<Row[]>): Promise<void>[] {
    this.heard = new Map(logs.map((log) => [log, this.heard.get(log) ?? unheard()]));
    const due = [...this.heard].filter(([, heard]) => isDue(heard));
    const known = due.filter(([, { rows }]) => rows.length > 0);
    const unknown = due.filter(([, { rows }]) => rows.length === 0);
    unknown.sort(([, a], [, b]) => a.askedMs - b.askedMs);
    return [...known, ...unknown.slice(0, SEARCHES_AT_ONCE)].map(([log, heard]) =>
      ask(heard, () => question(log)),
    );
  }
}

export class RemoteWork {
  readonly #service: LogService;
  readonly #forwards = unheard<ForwardView>();
  readonly #groups = new Survey<GroupView>();
  readonly #schedules = new Survey<ScheduleView>();

  constructor(service: LogService) {
    this.#service = service;
  }

  /** Asks what is due, and waits a moment for it. `logs` are those that this node does not lead. */
  async refresh(work: Work, logs: readonly string[], isPublic: boolean): Promise<void> {
    const ofUsers = logs.filter((log) => !isScheduleLog(log));
    const scheduled = logs.filter(isScheduleLog).map(targetOf);
    const answers = [
      ...this.#groups.refresh(ofUsers, (log) => this.#ask(work, log, groupsOf)),
      ...this.#schedules.refresh(scheduled, (log) => this.#ask(work, log, schedulesOf)),
    ];
    if (isDue(this.#forwards)) answers.push(ask(this.#forwards, () => forwardsOf(work, isPublic)));
    const patience = new Promise((resolve) => setTimeout(resolve, PATIENCE_MS).unref());
    await Promise.race([Promise.all(answers), patience]);
  }

  /** `local` are those of this node, which are fresher than what it has heard of them. */
  forwards(local: readonly ForwardView[]): ForwardView[] {
    const heard = this.#forwards;
    const unknown = isStale(heard) ? { state: 'unknown', behind: null, oldestAgeMs: null } : {};
    const others = heard.rows.filter(
      (one) => !local.some(({ name, log }) => name === one.name && log === one.log),
    );
    const all = [...local, ...others.map((one) => ({ ...one, ...unknown }))];
    return all.sort((a, b) => a.name.localeCompare(b.name));
  }

  groups(local: readonly GroupView[]): GroupView[] {
    const others = [...this.#groups.heard]
      .filter(([log]) => !local.some((one) => one.log === log))
      .flatMap(([, heard]) => heard.rows.map((one) => ({ ...one, isStale: isStale(heard) })));
    return [...local, ...others].sort((a, b) => a.log.localeCompare(b.log));
  }

  /** Only those that have records. */
  schedules(local: readonly ScheduleView[]): ScheduleView[] {
    const others = [...this.#schedules.heard]
      .filter(([log, heard]) => !isStale(heard) && !local.some((one) => one.log === log))
      .flatMap(([, heard]) => heard.rows);
    return [...local.filter(({ pending }) => pending > 0), ...others].sort((a, b) =>
      a.log.localeCompare(b.log),
    );
  }

  async #ask<Row>(
    { identity }: Work,
    log: string,
    question: (logs: Logs, log: string) => Promise<Row[]>,
  ): Promise<Row[]> {
    const logs = this.#service.open(identity);
    try {
      return await question(logs, log);
    } finally {
      logs.end();
    }
  }
}

async function groupsOf(logs: Logs, log: string): Promise<GroupView[]> {
  return (await logs.groups.list({ log })).map((info) => groupViewOf(log, info));
}

async function schedulesOf(logs: Logs, log: string): Promise<ScheduleView[]> {
  const summary = summaryOf(await logs.schedules.stats({ log }));
  return summary.pending > 0 ? [{ log, ...summary }] : [];
}

async function forwardsOf({ forwards, identity }: Work, isPublic: boolean): Promise<ForwardView[]> {
  return (await forwards.list(identity)).map((status) => forwardViewOf(status, isPublic));
}

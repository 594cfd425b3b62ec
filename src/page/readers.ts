// The consumers of logs: forwards and named positions. A `log` of '' selects all logs.
import { type Series, scaleOf, topOf, trend } from './chart.ts';
import {
  badge,
  type Cell,
  type Child,
  type Column,
  command,
  element,
  heading,
  type Mood,
  numberColumn,
  row,
  show,
  small,
  stacked,
  table,
  textColumn,
} from './dom.ts';
import { duration, number, UNKNOWN } from './format.ts';
import { latest, levels, statisticsOf } from './history.ts';
import { positionsOf, type StoredPosition } from './positions.ts';
import { currentRoute, hrefOf, linkTo, logLink, type Route, routeTo } from './route.ts';
import type { Snapshot, UnreadView } from './sight.ts';
import { recordLogsOf } from './topics.ts';

/** The server reports at most this many positions, choosing those furthest behind. */
const POSITIONS_MAX = 100;

const MOODS: Readonly<Record<string, Mood>> = { idle: 'good', sending: 'good', held: 'bad' };

export const ofLog = <Row extends { log: string }>(rows: readonly Row[], log: string): Row[] =>
  rows.filter((one) => log === '' || one.log === log);

/** Like `ofLog`, but a topic also has the rows of its partitions. */
export const ofTopic = <Row extends { log: string }>(
  snapshot: Snapshot,
  rows: readonly Row[],
  log: string,
): Row[] => [...new Set([log, ...recordLogsOf(snapshot, log)])].flatMap((name) => ofLog(rows, name));

export const trendColumn = (head: string, top: number): Column => ({
  head,
  kind: 'number',
  scale: scaleOf(top),
});

export function ageOf(backlog: Series, ms: number | null): string {
  if (!backlog.at(-1)?.[1] || ms === null) return UNKNOWN;
  return ms < 1000 ? '< 1 s' : duration(ms);
}

export const countLink = (count: number, route: Route): Cell =>
  count > 0 ? linkTo(route, number(count)) : '0';

export const forwardBadge = (state: string): Element => badge(MOODS[state] ?? 'warn', state);

export const lostOf = (count: number): Cell => (count > 0 ? badge('bad', number(count)) : '0');

export function showSection(
  id: string,
  title: string,
  columns: readonly Column[],
  rows: readonly Cell[][],
): void {
  const made = rows.map((cells) => row(columns, cells));
  show(id, ...(rows.length > 0 ? [heading(title), table(columns, made)] : []));
}

/**
 * The number of records that the page shows in the log but that were appended after these statistics were
 * taken.
 */
export function newerThan(snapshot: Snapshot, { log, end }: { log: string; end: number }): number {
  return Math.max(0, (statisticsOf(snapshot, log)?.committedEnd ?? end) - end);
}

export function showForwards(snapshot: Snapshot, log: string): void {
  const forwards = ofTopic(snapshot, snapshot.forwards, log);
  const backlogs = forwards.map(({ name }) => {
    return levels((one) => {
      const found = one.forwards.find((forward) => forward.name === name);
      return found === undefined || found.behind === null ? Number.NaN : found.behind + newerThan(one, found);
    });
  });
  const top = topOf(backlogs);
  const columns = [
    ...['Forward', 'State'].map(textColumn),
    trendColumn('Behind', top),
    ...['Oldest', 'Sent', 'Dead', 'Discarded', 'Lost'].map(numberColumn),
  ];
  const rows = forwards.map((forward, i) => {
    const { sent, deadWaiting, discarded, lost, behind } = forward;
    const route = { log: forward.log, forward: forward.name };
    const totals = [number(sent), countLink(deadWaiting, route), number(discarded), lostOf(lost)];
    return [
      stacked(linkTo(route, forward.name), logLink(forward.log), forward.target && ` → ${forward.target}`),
      forwardBadge(forward.state),
      trend(backlogs[i]!, top),
      ageOf(backlogs[i]!, forward.oldestAgeMs),
      ...(behind === null ? totals.map(() => UNKNOWN) : totals),
    ];
  });
  showSection('forwards', 'Forwards', columns, rows);
}

/**
 * A position's lag, measured against the log end that the page shows, which may be newer than this replica's.
 */
function lagsOf(log: string, position: string): Series {
  return levels((snapshot) => {
    const { readers, softPositions = [] } = snapshot.status;
    const reader = [...readers, ...softPositions].find((one) => one.log === log && one.position === position);
    if (reader === undefined) return Number.NaN;
    const figures = statisticsOf(snapshot, log);
    if (figures === undefined || 'kafkaStart' in reader) return reader.lag;
    return Math.max(0, figures.committedEnd - reader.offset);
  });
}

function unreadCells({ log, position, unread, isStartKnown }: UnreadView): Cell[] {
  return [stacked(position, logLink(log)), 'none', `${isStartKnown ? '' : 'up to '}${number(unread)}`];
}

/** The positions of forwards have their own table. */
const isNamed = ({ position }: { position: string }): boolean => !position.includes(':');

export function showPositions(snapshot: Snapshot, log: string): void {
  const { status, unread = [] } = snapshot;
  const redraw = (): void => (currentRoute().log === log ? showPositions(latest()!, log) : undefined);
  const stored = log === '' ? null : positionsOf(recordLogsOf(snapshot, log), redraw);
  const soft = (status.softPositions ?? []).map((position) => ({ ...position, soft: true as const }));
  const reported: StoredPosition[] = ofTopic(snapshot, [...status.readers.filter(isNamed), ...soft], log);
  // Sort by name, so that rows keep their places.
  const nameOf = (reader: { log: string; position: string }): string => `${reader.position} ${reader.log}`;
  const names = new Set(reported.map(nameOf));
  const others = (stored ?? []).filter((one) => (one.soft || isNamed(one)) && !names.has(nameOf(one)));
  const further = others.sort((a, b) => b.lag - a.lag).slice(0, POSITIONS_MAX);
  const readers = [...reported, ...further, ...ofTopic(snapshot, unread, log)].sort((a, b) =>
    nameOf(a).localeCompare(nameOf(b)),
  );
  const isCut = stored === null ? status.readers.length >= POSITIONS_MAX : further.length < others.length;
  const title = isCut ? `Positions (the ${POSITIONS_MAX} furthest behind)` : 'Positions';
  const lags = readers.map((reader) => ('unread' in reader ? [] : lagsOf(reader.log, reader.position)));
  const top = topOf(lags);
  const columns = [textColumn('Position'), numberColumn('Offset'), trendColumn('Behind', top)];
  const rows = readers.map((reader, i) => {
    if ('unread' in reader) return unreadCells(reader);
    return [
      stacked(reader.soft ? `${reader.position} (soft)` : reader.position, logLink(reader.log)),
      element('a', { href: hrefOf(routeTo(reader.log, reader.offset)) }, number(reader.offset)),
      names.has(nameOf(reader)) ? trend(lags[i]!, top) : number(reader.lag),
    ];
  });
  if (rows.length > 0) showSection('readers', title, columns, rows);
  else show('readers', heading(title), small(...noPositions(log, log === '' ? !isCut : stored !== null)));
}

function noPositions(log: string, isCertain: boolean): Child[] {
  if (!isCertain) return ['To list the positions, run ', command(`position list ${log || 'LOG'}`)];
  const fact = log === '' ? 'The logs on this node have no positions.' : 'This log has no positions.';
  return [`${fact} To store one, run `, command(`consume ${log || 'LOG'} --position NAME`)];
}

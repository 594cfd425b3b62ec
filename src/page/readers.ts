// Who takes records from logs: forwards, groups and named positions. `log` '' = those of all logs.
import { type Series, scaleOf, topOf, trend } from './chart.ts';
import {
  badge,
  type Cell,
  type Child,
  type Column,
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
import { figuresOf, levels } from './history.ts';
import { hrefOf, linkTo, logLink, type Route, routeTo } from './route.ts';
import type { GroupView, Sight } from './sight.ts';

/** The server tells so many positions, those furthest behind. */
const POSITIONS_MAX = 100;

const MOODS: Readonly<Record<string, Mood>> = { idle: 'good', sending: 'good', held: 'bad' };

const ofLog = <Row extends { log: string }>(rows: readonly Row[], log: string): Row[] =>
  rows.filter((one) => log === '' || one.log === log);

const trendColumn = (head: string, top: number): Column => ({ head, kind: 'number', scale: scaleOf(top) });

function ageOf(backlog: Series, ms: number | null): string {
  if (!backlog.at(-1)?.[1] || ms === null) return UNKNOWN;
  return ms < 1000 ? '< 1 s' : duration(ms);
}

const deadOf = (count: number, route: Route): Cell => (count > 0 ? linkTo(route, number(count)) : '0');

export const forwardBadge = (state: string): Element => badge(MOODS[state] ?? 'warn', state);

function groupBadges({ isStale, paused, isUnattended }: GroupView): Child[] {
  if (isStale || !(paused || isUnattended)) return [];
  return [' ', paused ? badge('warn', 'paused') : badge('bad', 'no worker')];
}

const lostOf = (count: number): Cell => (count > 0 ? badge('bad', number(count)) : '0');

function showSection(id: string, title: string, columns: readonly Column[], rows: readonly Cell[][]): void {
  const made = rows.map((cells) => row(columns, cells));
  show(id, ...(rows.length > 0 ? [heading(title), table(columns, made)] : []));
}

/** Records that the page shows in the log, and that came after these figures were taken. */
function newerThan(sight: Sight, { log, end }: { log: string; end: number }): number {
  return Math.max(0, (figuresOf(sight, log)?.committedEnd ?? end) - end);
}

export function showForwards(sight: Sight, log: string): void {
  const forwards = ofLog(sight.forwards, log);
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
    const totals = [number(sent), deadOf(deadWaiting, route), number(discarded), lostOf(lost)];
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

export function showGroups(sight: Sight, log: string): void {
  const groups = ofLog(sight.groups, log);
  const backlogs = groups.map((mine) =>
    levels((one) => {
      const found = one.groups.find((other) => other.log === mine.log && other.group === mine.group);
      return found === undefined || found.isStale ? Number.NaN : found.backlog + newerThan(one, found);
    }),
  );
  const top = topOf(backlogs);
  const heads = ['Waiting', 'In work', 'Failed', 'Oldest', 'Attempts', 'Done', 'Dead', 'Lost'];
  const columns = [textColumn('Group'), trendColumn('Backlog', top), ...heads.map(numberColumn)];
  const rows = groups.map((group, i) => {
    const route = { log: group.log, group: group.group };
    const figures = [
      ...[group.waiting + newerThan(sight, group), group.inWork, group.failed].map(number),
      ageOf(backlogs[i]!, group.oldestAgeMs),
      ...[group.attempts, group.done].map(number),
      deadOf(group.deadWaiting, { ...route, state: 'dead' }),
      lostOf(group.lost),
    ];
    const known = group.isStale ? figures.map(() => UNKNOWN) : figures;
    const name = stacked(linkTo(route, group.group), logLink(group.log), ...groupBadges(group));
    return [name, trend(backlogs[i]!, top), ...known];
  });
  showSection('groups', 'Groups', columns, rows);
}

/** Measured against the end that the page shows for the log, which may be newer than this replica's. */
function lagsOf(log: string, position: string): Series {
  return levels((sight) => {
    const reader = sight.status.readers.find((one) => one.log === log && one.position === position);
    if (reader === undefined) return Number.NaN;
    const figures = figuresOf(sight, log);
    if (figures === undefined) return reader.lag;
    return Math.max(0, figures.committedEnd - reader.offset);
  });
}

export function showPositions({ status }: Sight, log: string): void {
  // By name, so that rows keep their places.
  const nameOf = (reader: { log: string; position: string }): string => `${reader.position} ${reader.log}`;
  // A forward's position has its own table.
  const named = status.readers.filter(({ position }) => !position.includes(':'));
  const readers = ofLog(named, log).sort((a, b) => nameOf(a).localeCompare(nameOf(b)));
  const isCut = status.readers.length >= POSITIONS_MAX;
  const title = isCut ? `Positions (of the ${POSITIONS_MAX} furthest behind)` : 'Positions';
  const lags = readers.map((reader) => lagsOf(reader.log, reader.position));
  const top = topOf(lags);
  const columns = [textColumn('Position'), numberColumn('Offset'), trendColumn('Behind', top)];
  const rows = readers.map((reader, i) => [
    stacked(reader.position, logLink(reader.log)),
    element('a', { href: hrefOf(routeTo(reader.log, reader.offset)) }, number(reader.offset)),
    trend(lags[i]!, top),
  ]);
  const command = element('code', {}, `sidelog consume ${log || 'LOG'} --position NAME`);
  if (rows.length > 0) showSection('readers', title, columns, rows);
  else show('readers', heading(title), small('None on this node. A consumer stores one: ', command));
}

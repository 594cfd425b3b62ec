// What the page shows. The server tells totals; rates and charts come from the sights of the last minute, kept here.
import { badge, chart, element, show, showTable, small } from './dom.ts';
import type { Child } from './dom.ts';
import type { LogSight, RecordSight, Sight } from './sight.ts';

const SIGHTS_KEPT = 60;
const UNKNOWN = '–';

/** Oldest first. */
let sights: Sight[] = [];

/** The log whose records are shown; '' = none. */
export const chosenLog = (): string => location.hash.slice(2);

const number = (value: number): string => value.toLocaleString('en', { maximumFractionDigits: value < 100 ? 1 : 0 });

const size = (bytes: number, unit = 0): string => (bytes < 1024 ? `${number(bytes)} ${['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB', 'EiB'][unit]}` : size(bytes / 1024, unit + 1));

/** By name, so that rows keep their places. */
const sorted = <Row>(rows: readonly Row[], key: keyof Row): Row[] => rows.toSorted((a, b) => `${a[key]}`.localeCompare(`${b[key]}`));

const sum = (values: number[]): number => values.reduce((total, value) => total + value, 0);

/** A value for each step from one sight to the next; 0 where there is none. */
const steps = (of: (now: Sight, before: Sight) => number): number[] => sights.slice(1).map((now, i) => Math.max(0, of(now, sights[i]!)) || 0);

const figuresOf = (sight: Sight, name: string): LogSight['figures'] => sight.logs.find((log) => log.name === name)?.figures;

const endOf = (sight: Sight, name: string): number => figuresOf(sight, name)?.committedEnd ?? NaN;

/** Records a second. */
const rates = (name: string): number[] => steps((now, before) => (endOf(now, name) - endOf(before, name)) / (now.status.uptimeSeconds - before.status.uptimeSeconds));

const sizes = (name: string): number[] => sights.map((sight) => figuresOf(sight, name)?.bytes ?? 0);

const total = (series: number[][]): number[] => series[0]?.map((_, i) => sum(series.map((values) => values[i]!))) ?? [];

/** A chart and its newest value. */
const trend = (values: number[], format = number): Child[] => [chart(values), values.length > 0 ? format(values.at(-1)!) : UNKNOWN];

export function showSight(sight: Sight): void {
  const { status } = sight;
  // After a restart the totals begin anew.
  if (sights.some((one) => one.status.uptimeSeconds > status.uptimeSeconds)) sights = [];
  // A new connection begins with a sight that may be known.
  sights = [...sights.filter((one) => one.status.uptimeSeconds < status.uptimeSeconds), sight].slice(-SIGHTS_KEPT);
  const logs = sight.logs.filter(({ name }) => name !== '$cluster');
  document.title = `sidelog · ${status.node}`;
  show('node', `${status.node} · ${status.version}`);
  showProblems(sight);
  show(
    'tiles',
    tile('Records a second', trend(total(logs.map(({ name }) => rates(name)))), small('in the logs below')),
    tile('Size', trend(total(logs.map(({ name }) => sizes(name))), size), small('of one copy')),
    timingTile('fsync', 'fsync'),
    timingTile('Event loop delay', 'loop'),
  );
  const title = sight.logCount > sight.logs.length ? `Logs (${sight.logCount - sight.logs.length} more are not shown)` : 'Logs';
  showTable('logs', title, ['Log', 'Leader', 'Copies', 'Offsets', 'Records/s', 'Size'], logs.map(logRow), 'None yet: sidelog log create NAME');
  showTable('nodes', 'Nodes', ['Node', 'State', 'Role', 'Leads', 'Free'], sorted(sight.nodes, 'node').map(({ node, address, state, role, leads, freeBytes }) => [
    [element('div', {}, node), small(address)],
    badge(state === 'alive' ? 'good' : state === 'dead' ? 'bad' : 'warn', state),
    node === sight.catalogLeader ? 'catalog leader' : role,
    `${leads ?? UNKNOWN}`,
    freeBytes === null ? UNKNOWN : size(freeBytes),
  ]));
  showTable('readers', 'Named positions', ['Position', 'Offset', 'Records behind'], sorted(sorted(status.readers, 'log'), 'position').map(({ log, position, offset }) => [
    [element('div', {}, position), small(log)],
    number(offset),
    trend(sights.map((one) => one.status.readers.find((reader) => reader.log === log && reader.position === position)?.lag ?? 0)),
  ]), 'None yet: sidelog consume LOG --position NAME');
}

function logRow({ name, leader, copies, copiesWished, figures }: LogSight): (Child | Child[])[] {
  const isChosen = name === chosenLog();
  return [
    element('a', { href: `#/${isChosen ? '' : name}`, 'aria-current': `${isChosen}` }, name),
    leader || badge('bad', 'none'),
    badge(copies < copiesWished ? 'warn' : 'good', `${copies} of ${copiesWished}`),
    ...(figures ? [`${number(figures.logStart)} – ${number(figures.committedEnd)}`, trend(rates(name)), trend(sizes(name), size)] : [UNKNOWN, UNKNOWN, UNKNOWN]),
  ];
}

function tile(title: string, [line, value]: Child[], note: Child): Element {
  return element('section', {}, small(title), element('b', {}, value!), line!, note);
}

/** The mean of each step, and how often it was slow, which a mean hides. */
function timingTile(title: string, key: 'fsync' | 'loop'): Element {
  const means = steps((now, before) => (now[key][1] - before[key][1]) / (now[key][0] - before[key][0]));
  const slow = sights.at(-1)![key][2] - sights[0]![key][2];
  return tile(title, trend(means, (ms) => `${number(ms)} ms`), slow > 0 ? badge('warn', `${slow} over 100 ms`) : small('none over 100 ms'));
}

/** Nodes and logs that have the same problem share a line. */
function showProblems({ status, logs, nodes, isWell }: Sight): void {
  const problems = new Map<string, string[]>();
  const notes = new Map<string, string[]>();
  const add = (to: typeof notes, who: string, what: string | false | null | undefined): void => {
    if (what) to.set(what, [...(to.get(what) ?? []), who]);
  };
  const subjects = [...nodes.map((one) => ({ ...one, name: one.node })), ...logs];
  for (const { name, problem, remedy, note } of subjects) {
    add(problems, name, problem && `${problem} → ${remedy}`);
    add(notes, name, note);
  }
  // A cluster's verdict covers this node, too, except while it stops or has lost its directory.
  if (problems.size === 0) {
    for (const what of [status.notReady, status.storageReason]) add(problems, status.node, what);
    for (const { log, reason } of status.stopped) add(problems, log, reason);
  }
  for (const note of status.notes ?? []) if (!notes.has(note)) add(notes, status.node, note);
  add(notes, status.node, status.clockSuspect && 'its clock has jumped');
  const section = (title: string, found: typeof notes): Element[] => {
    const lines = [...found].map(([what, who]) => {
      return element('p', {}, element('b', {}, who.join(', ')), `: ${what}`);
    });
    return lines.length > 0 ? [element('h2', {}, title), ...lines] : [];
  };
  show('problems', ...section('Problems and repairs', problems), ...section('Notes', notes));
  const isGood = problems.size === 0 && isWell !== false;
  show('state', isGood ? badge('good', 'All is well') : badge('warn', 'Needs a look'));
}

/** A string says why there are none to see. */
export function showRecords(records: readonly RecordSight[] | string): void {
  const isRefused = typeof records === 'string';
  showTable('records', `Newest records of ${chosenLog()}`, ['Offset', 'Time', 'Key', 'Value'], isRefused ? [] : records.map(([offset, timeMs, key, value, headers]) => [
    number(offset), new Date(timeMs).toLocaleTimeString(), key, element('code', {}, value, small(headers)),
  ]), isRefused ? records : 'None yet');
}

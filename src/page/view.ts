// The overview, and the screen of one log. Records are drawn by records.ts, a group or a forward by jobs/.
import { showBucket } from './bucket.ts';
import { scaleOf, type Tile, tile, topOf, trend } from './chart.ts';
import { showCompaction } from './compaction.ts';
import { refreshConsumers } from './consumers.ts';
import {
  badge,
  byId,
  type Cell,
  type Column,
  command,
  element,
  heading,
  inputOf,
  numberColumn,
  row,
  show,
  small,
  stacked,
  table,
  textColumn,
} from './dom.ts';
import { counted, number, size, sum, UNKNOWN } from './format.ts';
import { statisticsOf, latest, levels, oldest, rates, steps } from './history.ts';
import { showJobScreen } from './jobs/screen.ts';
import { showProblems } from './problems.ts';
import { showMirrors } from './mirrors.ts';
import { showPushes } from './pushes.ts';
import { helperLogNames, showQueues } from './queues.ts';
import { showForwards, showPositions } from './readers.ts';
import { showSchedules } from './schedules.ts';
import { showSenders } from './senders.ts';
import { currentRoute, logLink, SQS_GROUP, subjectOf } from './route.ts';
import { refreshSettings } from './settings.ts';
import type { LogSnapshot, Snapshot } from './sight.ts';
import { headOf, recordLogsOf, showPartitions, topicCells } from './topics.ts';

type Figures = NonNullable<LogSnapshot['figures']>;

/** With more logs than this there is a field to find one. */
const FEW_LOGS = 10;

const recordsOf = ({ logStart, committedEnd }: Figures): number => committedEnd - logStart;
const bytesOf = ({ bytes }: Figures): number => bytes;

/** NaN if none of the logs has figures. */
function totalOf(sight: Snapshot, names: readonly string[], of: (figures: Figures) => number): number {
  const known = names.flatMap((name) => statisticsOf(sight, name) ?? []);
  return known.length === 0 && names.length > 0 ? Number.NaN : sum(known.map(of));
}

/** Draws the latest sight. */
export function showSnapshot(): void {
  const sight = latest();
  if (sight === undefined) return;
  const route = currentRoute();
  const { log } = route;
  const subject = subjectOf(route);
  const { node, version } = sight.status;
  const isSqs = route.group === SQS_GROUP;
  const names = route.group ? [log, isSqs ? '' : subject] : [subject, log];
  document.title = [...names, 'sidelog', node].filter((part) => part !== '').join(' · ');
  const place = subject && !isSqs ? [logLink(log), small(' / '), subject] : [log];
  show('title', ...(log ? [logLink('', 'sidelog'), small(' / '), ...place] : ['sidelog']));
  show('node', `${node} · ${version}`);
  byId('overview').hidden = log !== '';
  byId('browser').hidden = log === '' || headOf(sight, log) !== undefined;
  byId('tiles').className = log && !subject ? 'three' : '';
  showProblems(sight);
  showPartitions(sight, subject ? '' : log, (partition) => cellsOf(sight, partition));
  void refreshConsumers(subject ? '' : log, headOf(sight, log) !== undefined);
  if (showJobScreen(route)) return;
  if (log === '') showOverview(sight);
  else showLog(sight, log);
  showCompaction(sight, log);
  showForwards(sight, log);
  showSenders(sight, log);
  showQueues(sight, log);
  showMirrors(sight.status.mirrors.filter((mirror) => log === '' || mirror.log === log));
  showPushes('pushes', sight.status.pushes.filter((push) => log === '' || push.log === log));
  showSchedules(sight, log);
  showBucket(sight, log);
  showPositions(sight, log);
  void refreshSettings(log);
}

function rateTile(names: readonly string[], note: string): Tile {
  return { title: 'Records per second', series: rates(names), format: number, note: small(note) };
}

function sizeTile(names: readonly string[]): Tile {
  const series = levels((sight) => totalOf(sight, names, bytesOf));
  return { title: 'Size', series, format: size, base: 1024, note: small('per replica') };
}

/** The mean of each step, and how often it was slow, which a mean hides. */
function timingTile(title: string, key: 'fsync' | 'loop'): Tile {
  const series = steps((now, before) => (now[key][1] - before[key][1]) / (now[key][0] - before[key][0]));
  const slow = latest()![key][2] - oldest()![key][2];
  const note = slow > 0 ? small(badge('warn', `${slow} over 100 ms`)) : small('average');
  return { title, series, format: (ms) => `${number(ms)} ms`, note };
}

function showLog(sight: Snapshot, log: string): void {
  const figures = statisticsOf(sight, log);
  const names = recordLogsOf(sight, log);
  const series = levels((one) => totalOf(one, names, recordsOf));
  const note = small(figures && recordsOf(figures) > 0 ? `offsets ${offsetsOf(figures)}` : '');
  const records = { title: 'Records', series, format: number, note };
  show('tiles', ...[records, rateTile(names, 'appended'), sizeTile(names)].map(tile));
  show('nodes');
}

function showOverview(sight: Snapshot): void {
  const logs = sight.logs.filter(({ purpose }) => purpose === undefined);
  const names = logs.map(({ name }) => name);
  const timings = [timingTile('fsync', 'fsync'), timingTile('Event loop delay', 'loop')];
  show(
    'tiles',
    ...[rateTile(names, `in ${counted(names.length, 'log')}`), sizeTile(names), ...timings].map(tile),
  );
  showLogs(sight, logs);
  showNodes(sight);
}

function offsetsOf({ logStart, committedEnd }: Figures): string {
  return logStart < committedEnd ? `${number(logStart)} – ${number(committedEnd - 1)}` : UNKNOWN;
}

function showLogs(sight: Snapshot, all: readonly LogSnapshot[]): void {
  const filter = inputOf('filter').value.trim().toLowerCase();
  // Helper logs are listed under their queues, but a search finds them too.
  const helpers = filter === '' ? helperLogNames(sight) : new Set<string>();
  const isFolded = ({ topic }: LogSnapshot): boolean => filter === '' && topic !== undefined;
  const found = all.filter(({ name }) => name.toLowerCase().includes(filter) && !helpers.has(name));
  const logs = found.filter((log) => !isFolded(log));
  const count = sight.logCount - helpers.size - all.filter(isFolded).length;
  byId('find').hidden = sight.logCount <= FEW_LOGS && filter === '';
  const part = logs.length < count ? `${number(logs.length)} of ` : '';
  const folded = helpers.size > 0 ? ` (and ${counted(helpers.size, 'helper log')} under Queues)` : '';
  show('logs-title', 'Logs ', small(part + number(count) + folded));
  const series = logs.map(({ name }) => rates(recordLogsOf(sight, name)));
  const top = topOf(series);
  const columns: Column[] = [
    ...['Log', 'Leader', 'Replicas'].map(textColumn),
    ...['Offsets', 'Records', 'Size'].map(numberColumn),
    { head: 'Records/s', kind: 'number', scale: scaleOf(top) },
  ];
  const rows = logs.map((log, i) =>
    row(columns, [...cellsOf(sight, log), log.figures ? trend(series[i]!, top) : UNKNOWN]),
  );
  if (logs.length > 1) rows.push(row(columns, totalsOf(sight, found), { class: 'total' }));
  const advice = 'No listed log matches. Press Enter to open a log by its exact name.';
  const noMatch = element('p', { class: 'empty' }, advice);
  if (filter !== '') show('logs', rows.length > 0 ? table(columns, rows) : noMatch);
  else show('logs', ...(rows.length > 0 ? [table(columns, rows)] : []), ...firstSteps(sight, all));
}

/** Tells a newcomer how to append, until any log has had a record. */
function firstSteps(sight: Snapshot, logs: readonly LogSnapshot[]): Element[] {
  if (sight.logCount > logs.length || logs.some(({ figures }) => figures?.committedEnd !== 0)) return [];
  const append = command(`produce ${logs[0]?.name ?? 'events'} hello`);
  if (logs.length > 0) return [element('p', { class: 'empty' }, 'There are no records yet. Append one: ', append)];
  const create = ['There are no logs yet. Create one: ', command('log create events'), element('br', {})];
  return [element('p', { class: 'empty' }, ...create, 'Then append a record: ', append)];
}

function cellsOf(sight: Snapshot, log: LogSnapshot): Cell[] {
  if (log.partitions !== undefined) return topicCells(sight, log);
  const { name, leader, copies, copiesWished } = log;
  const figures = statisticsOf(sight, name);
  const known = figures && [offsetsOf(figures), number(recordsOf(figures)), size(figures.bytes)];
  return [
    logLink(name),
    leader || badge('bad', 'none'),
    badge(copies < copiesWished ? 'warn' : 'good', `${copies} of ${copiesWished}`),
    ...(known ?? [UNKNOWN, UNKNOWN, UNKNOWN]),
  ];
}

function totalsOf(sight: Snapshot, logs: readonly LogSnapshot[]): Cell[] {
  const names = logs.filter(({ figures, partitions }) => figures && partitions === undefined).map(({ name }) => name);
  const rate = rates(names).at(-1)?.[1];
  const totals = [number(totalOf(sight, names, recordsOf)), size(totalOf(sight, names, bytesOf))];
  return ['Total', '', '', '', ...totals, rate === undefined ? UNKNOWN : number(rate)];
}

function showNodes({ nodes, catalogLeader }: Snapshot): void {
  const columns = [...['Node', 'State', 'Role'].map(textColumn), ...['Logs led', 'Free'].map(numberColumn)];
  const sorted = nodes.toSorted((a, b) => a.node.localeCompare(b.node));
  const rows = sorted.map(({ node, address, state, role, leads, freeBytes }) =>
    row(columns, [
      stacked(node, address),
      badge(state === 'alive' ? 'good' : state === 'dead' ? 'bad' : 'warn', state),
      node === catalogLeader ? 'catalog leader' : role,
      number(leads),
      freeBytes === null ? UNKNOWN : size(freeBytes),
    ]),
  );
  show('nodes', heading('Nodes'), table(columns, rows));
}

// A page of a log's records, newest first, and the controls that move it.
import { copyMarks, hasTombstones, isTombstone, tombstoneMark } from './compaction.ts';
import { closeDetail, showDetail } from './detail.ts';
import {
  badge,
  byId,
  type Child,
  type Column,
  command,
  element,
  numberColumn,
  row,
  show,
  small,
  table,
  textColumn,
} from './dom.ts';
import { counted, isoTime, moment, number, size, UNKNOWN, visible } from './format.ts';
import { currentRoute, hrefOf, type Route, routeTo } from './route.ts';
import { PAGE_LENGTH, type Preview, type RecordPage, type RecordView } from './sight.ts';

const COLUMNS: readonly Column[] = [
  numberColumn('Offset'),
  textColumn('Time'),
  textColumn('Key'),
  { head: 'Value', kind: 'wide' },
  textColumn('Headers'),
  numberColumn('Size'),
];

/** A key for the table's current content, so that the table is not redrawn when only the log's end moves. */
let drawn = '';

/** `page` is an error message if the records cannot be shown, or null if they have not arrived yet. */
export function showRecords(page: RecordPage | string | null): void {
  const route = currentRoute();
  if (page === null || typeof page === 'string') {
    for (const id of ['range', 'pager', 'notice']) show(id);
    show('records', element('p', { class: 'empty' }, page ?? 'Loading…'));
    drawn = '';
    closeDetail();
    return;
  }
  show('range', ...rangeOf(route, page));
  show('pager', ...pagerOf(route, page));
  const notices = [page.fault, missingOf(route, page)].filter((text) => text !== '');
  show('notice', ...notices.map((text) => element('p', {}, badge('warn', text))));
  const wanted = JSON.stringify([
    page.logUid,
    page.start,
    page.end,
    page.records.length,
    route,
    hasTombstones(route.log),
  ]);
  if (wanted === drawn) return;
  drawn = wanted;
  const rows = page.records.flatMap((record) => rowsOf(route, page, record));
  show('records', rows.length > 0 ? table(COLUMNS, rows) : emptyOf(route, page));
  const open = page.records.find(({ offset }) => offset === route.open);
  if (open === undefined) closeDetail();
  else showDetail(route.log, page.logUid, open);
  byId('records').querySelector('.open')?.scrollIntoView({ block: 'nearest' });
}

const isLive = ({ before, time }: Route): boolean => before === undefined && time === undefined;

function rangeOf(route: Route, { start, end, logStart, committedEnd }: RecordPage): Child[] {
  const newer = committedEnd > end ? ` · ${number(committedEnd - end)} newer` : '';
  const shown = `${number(end - start)} of ${counted(committedEnd - logStart, 'record')}${newer}`;
  if (document.body.className === 'stale') return [badge('bad', 'Not updating'), small(shown)];
  return [isLive(route) ? badge('good', 'Live') : badge('warn', 'Paused'), small(shown)];
}

function pagerOf(route: Route, { start, end, logStart, committedEnd }: RecordPage): Element[] {
  const { log } = route;
  const link = (text: string, isOn: boolean, before?: number): Element => {
    const href = isOn ? hrefOf({ log, before }) : undefined;
    return element('a', { class: 'button', href, 'aria-disabled': `${!isOn}` }, text);
  };
  return [
    element(
      'div',
      { class: 'joined' },
      link('Oldest', start > logStart, logStart + PAGE_LENGTH),
      link('‹ Older', start > logStart, start),
      link('Newer ›', end < committedEnd, Math.min(committedEnd, end + PAGE_LENGTH)),
    ),
    isLive(route) ? link('Pause', end > start, end) : link('Follow', true),
  ];
}

/** Explains why the requested record is not shown, or returns ''. */
function missingOf({ open, before }: Route, { logStart, committedEnd }: RecordPage): string {
  if (open !== undefined && open >= committedEnd) {
    return `There is no record there yet: the next one gets offset ${number(committedEnd)}.`;
  }
  const isGone = logStart > 0 && (open ?? (before ?? Number.POSITIVE_INFINITY) - 1) < logStart;
  return isGone ? `The records before offset ${number(logStart)} were deleted.` : '';
}

function emptyOf({ log }: Route, { logStart, committedEnd }: RecordPage): Element {
  if (logStart < committedEnd) return element('p', { class: 'empty' }, 'These records cannot be read.');
  const state = logStart > 0 ? 'All records in this log were deleted.' : 'This log has no records yet.';
  return element('p', { class: 'empty' }, `${state} Append one: `, command(`produce ${log} hello`));
}

function rowsOf(route: Route, page: RecordPage, record: RecordView): Element[] {
  const { offset, appendTime, key, value } = record;
  const isOpen = offset === route.open;
  // Opening a record pauses the page. Otherwise new records would push it out of view.
  const href = hrefOf({ log: route.log, before: page.end, open: isOpen ? undefined : offset });
  const cells = [
    element('a', { href, 'aria-expanded': `${isOpen}` }, number(offset)),
    element('time', { title: isoTime(appendTime) }, moment(appendTime)),
    key === null ? small(UNKNOWN) : previewOf(key),
    [...copyMarks(record.copy), valueCell(route.log, record)],
    headersOf(record),
    size(value?.size ?? 0),
  ];
  const line = row(COLUMNS, cells, { class: isOpen ? 'record open' : 'record', 'data-key': `${offset}` });
  if (!isOpen) return [line];
  const cell = element('td', { colspan: `${COLUMNS.length}` }, element('div', { id: 'detail' }));
  return [line, element('tr', { class: 'detail' }, cell)];
}

function valueCell(log: string, record: RecordView): Element {
  if (isTombstone(log, record)) return tombstoneMark();
  return record.value === null ? small('no value') : previewOf(record.value);
}

function previewOf({ text, isBinary, isCut, size }: Preview): Element {
  if (size === 0) return small('empty');
  const mark = isBinary ? [element('mark', {}, 'binary')] : [];
  return element('code', {}, ...mark, visible(text) + (isCut ? '…' : ''));
}

function headersOf({ headers, headerCount }: RecordView): Element {
  if (headerCount === 0) return small(UNKNOWN);
  const pairs = headers.map(([name, { text }]) => visible(`${name}: ${text}`));
  if (headerCount > headers.length) pairs.push(`and ${number(headerCount - headers.length)} more`);
  return element('code', { title: pairs.join('\n') }, pairs.join(', '));
}

/** The route to go to once the server has found the record for a time search. */
export function routeAfterSearch({ found }: RecordPage): Route | null {
  const { log, time } = currentRoute();
  return time === undefined || found === undefined ? null : routeTo(log, found);
}

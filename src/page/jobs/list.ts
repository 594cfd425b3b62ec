// The list that the jobs of a group and the dead letters of a forward share, and the one of them that is open.
import { Failure } from '../api.ts';
import { closeDetail, showDetail } from '../detail.ts';
import { byId, type Cell, type Child, type Column, element, row, show, small, table } from '../dom.ts';
import { isoTime, moment, number, UNKNOWN, visible } from '../format.ts';
import { hrefOf, type Route } from '../route.ts';

export const LIST_LENGTH = 20;

export interface Item {
  /** What `open` of the route is compared with. */
  readonly id: number;
  /** Of its record. */
  readonly offset: number;
  readonly cells: readonly Cell[];
  readonly buttons: readonly Element[];
}

export interface List {
  /** Those between the offset and the buttons. */
  readonly columns: readonly Column[];
  readonly items: readonly Item[];
  /** Where the next page begins; null = there is none. */
  readonly next: number | null;
  readonly whenEmpty: string;
  readonly footnote?: readonly Child[];
}

/** Where the bytes of an item are. */
export interface RecordPlace {
  readonly log: string;
  readonly offset: number;
}

let shownPlace = '';

export const emptyText = (text: string): Element => element('p', { class: 'empty' }, visible(text));

export function timeOf(ms: number | null): Child {
  return ms ? element('time', { title: isoTime(ms) }, moment(ms).replace(/\.\d+$/, '')) : UNKNOWN;
}

/** Without the frames of a stack trace, which most languages indent. */
export function errorSummary(error: string): Element {
  const lines = error.split('\n').filter((line) => /^\S/.test(line));
  return error === '' ? small(UNKNOWN) : element('code', {}, visible(lines.join(' · ') || error));
}

export function errorInFull(title: string, error: string): Element[] {
  if (error === '') return [];
  return [element('h3', {}, title), element('pre', { tabindex: '0' }, visible(error))];
}

export function showList(route: Route, list: List | Failure): void {
  if (list instanceof Failure) {
    show('job-list', emptyText(list.message));
    return;
  }
  const columns: Column[] = [{ head: 'Offset' }, ...list.columns, { head: '', kind: 'number' }];
  const rows = list.items.map(({ id, offset, cells, buttons }) => {
    const isOpen = id === route.open;
    const href = hrefOf({ ...route, open: isOpen ? undefined : id });
    const link = element('a', { href, 'aria-expanded': `${isOpen}` }, number(offset));
    return row(columns, [link, ...cells, [...buttons]], { class: isOpen ? 'job open' : 'job' });
  });
  const isWhole = list.next === null && !route.from;
  const empty = emptyText(isWhole ? list.whenEmpty : 'There are none on this page.');
  const footer = element('div', { class: 'bar' }, small(...(list.footnote ?? [])), ...pagerOf(route, list));
  show('job-list', rows.length > 0 ? table(columns, rows) : empty, footer);
}

function pagerOf(route: Route, { next }: List): Element[] {
  const link = (text: string, isOn: boolean, from?: number): Element => {
    const href = isOn ? hrefOf({ ...route, from, open: undefined }) : undefined;
    return element('a', { class: 'button', href, 'aria-disabled': `${!isOn}` }, text);
  };
  if (next === null && !route.from) return [];
  const links = [link('First', Boolean(route.from)), link('Next ›', next !== null, next ?? undefined)];
  return [element('div', { class: 'joined' }, ...links)];
}

/** Without children it closes what is open. */
export function showOpened(route: Route, children: readonly Child[] = [], place?: RecordPlace): void {
  const section = byId('job');
  const wasHidden = section.hidden;
  section.hidden = children.length === 0;
  show('job-facts', ...children);
  const wanted = place === undefined ? '' : JSON.stringify([route.open, place]);
  const isAnother = wanted !== shownPlace;
  shownPlace = wanted;
  if (isAnother) {
    closeDetail();
    byId('job-record').replaceChildren();
    if (place !== undefined) {
      const title = element('h3', {}, `Record ${number(place.offset)} of ${place.log}`);
      show('job-record', title, element('div', { id: 'detail' }));
    }
  }
  if (place !== undefined) showDetail(place.log, undefined, { offset: place.offset, size: 0 });
  if (!section.hidden && (isAnother || wasHidden)) section.scrollIntoView({ block: 'nearest' });
}

/** The head of what is open. */
export function openedBar(route: Route, title: string, ...children: Child[]): Element {
  const close = element('a', { class: 'button', href: hrefOf({ ...route, open: undefined }) }, 'Close');
  return element('div', { class: 'bar' }, element('h2', {}, title), ...children, close);
}

export const toolbar = (...buttons: Element[]): Element => element('div', { class: 'tools' }, ...buttons);

// The list view, and the view of the open item, shared by all screens that show a list.
import { Failure } from '../api.ts';
import { closeDetail, type RecordRole, showDetail } from '../detail.ts';
import { byId, type Cell, type Child, type Column, element, row, show, small, table } from '../dom.ts';
import { isoTime, number, toSeconds, UNKNOWN, visible } from '../format.ts';
import { latest } from '../history.ts';
import { filterOf, hrefOf, type Route } from '../route.ts';
import { dueIn } from '../schedules.ts';

export const LIST_LENGTH = 20;

export interface Item {
  /** The item is open when `Route.open` equals this id. */
  readonly id?: number;
  /** The page of an item that has no id. */
  readonly href?: string | undefined;
  /** The text of the first column. */
  readonly label: string;
  readonly cells: readonly Cell[];
  readonly buttons: readonly Element[];
}

type PageStart = Pick<Route, 'from' | 'cursor'>;

export const pageFrom = (from: number | null): PageStart | null => (from === null ? null : { from });

export interface List {
  /** All columns except that of the buttons. */
  readonly columns: readonly Column[];
  readonly items: readonly Item[];
  /** Where the next page begins, or null on the last page. */
  readonly next: PageStart | null;
  readonly whenEmpty: string;
  /** Set while the search for this page continues. */
  readonly progress?: string | undefined;
  readonly footnote?: readonly Child[];
}

/** The location of the record that holds an item's content. */
export interface RecordPlace {
  readonly log: string;
  readonly offset: number;
  readonly role?: RecordRole;
}

let shownPlace = '';

export const emptyText = (text: string): Element => element('p', { class: 'empty' }, visible(text));

export function timeOf(ms: number | null): Child {
  return ms ? element('time', { title: isoTime(ms) }, toSeconds(ms)) : UNKNOWN;
}

export const dueTime = (ms: number): Child => element('time', { title: isoTime(ms) }, dueIn(ms, latest()!));

/**
 * Puts an error on one line. Omits indented lines, which in most languages are the frames of a stack trace,
 * and the heading of a Python traceback.
 */
export function errorSummary(error: string): Element {
  const lines = error.split('\n').filter((line) => /^(?!Traceback\b.*:$)\S/.test(line));
  const text = visible(lines.join(' · ') || error);
  return error === '' ? small(UNKNOWN) : element('code', { title: text }, text);
}

export function errorInFull(title: string, error: string): Element[] {
  if (error === '') return [];
  return [element('h3', {}, title), element('pre', { tabindex: '0' }, visible(error))];
}

export function showList(route: Route, list: List | Failure): void {
  if (list instanceof Failure) {
    show('job-list', emptyText(list.message), ...pagerOf(route, null));
    return;
  }
  const columns: Column[] = [...list.columns, { head: '', kind: 'number' }];
  const rows = list.items.map(({ id, href: page, label, cells, buttons }) => {
    const isOpen = id !== undefined && id === route.open;
    const href = id === undefined ? page : hrefOf({ ...route, open: isOpen ? undefined : id });
    const link = element('a', { href, 'data-id': id?.toString(), 'aria-expanded': `${isOpen}` }, label);
    const attributes = { class: isOpen ? 'job open' : 'job', 'data-key': `${id ?? label}` };
    return row(columns, [href === undefined ? label : link, ...cells, [...buttons]], attributes);
  });
  const isOnlyPage = list.next === null && isFirstPage(route);
  const empty = emptyText(list.progress ?? (isOnlyPage ? list.whenEmpty : 'This page is empty.'));
  const notes = list.progress !== undefined && rows.length > 0 ? [list.progress] : (list.footnote ?? []);
  const footer = element('div', { class: 'bar' }, small(...notes), ...pagerOf(route, list.next));
  show('job-list', rows.length > 0 ? table(columns, rows) : empty, footer);
}

const isFirstPage = ({ from, cursor }: Route): boolean => !from && !cursor;

function pagerOf(route: Route, next: PageStart | null): Element[] {
  const link = (text: string, isOn: boolean, start: PageStart | null): Element => {
    const href = isOn
      ? hrefOf({ ...route, from: undefined, cursor: undefined, open: undefined, ...start })
      : undefined;
    return element('a', { class: 'button', href, 'aria-disabled': `${!isOn}` }, text);
  };
  if (next === null && isFirstPage(route)) return [];
  const links = [link('First', !isFirstPage(route), null), link('Next ›', next !== null, next)];
  return [element('div', { class: 'joined' }, ...links)];
}

export interface Tab {
  /** The value of `Route.state`. */
  readonly state: string;
  readonly name: string;
  /** Null if the count is unknown. */
  readonly count: number | null;
}

export function tabBar(route: Route, chosen: string, tabs: readonly Tab[]): Element {
  const { log, group } = route;
  const links = tabs.map(({ state, name, count }) => {
    const mood = state === 'dead' && count ? 'bad' : undefined;
    const href = hrefOf({ log, group, state, ...filterOf(route) });
    const attributes = { class: 'button', href, 'aria-current': `${state === chosen}` };
    return element(
      'a',
      attributes,
      `${name} `,
      element('b', { class: mood }, count === null ? UNKNOWN : number(count)),
    );
  });
  return element('div', { class: 'joined' }, ...links);
}

/** Shows the open item. Closes it if `children` is empty. */
export function showOpened(route: Route, children: readonly Child[] = [], place?: RecordPlace): void {
  const section = byId('job');
  const wasHidden = section.hidden;
  section.hidden = children.length === 0;
  show('job-facts', ...children);
  const wanted = place === undefined ? '' : JSON.stringify([route.open, place]);
  const hasChanged = wanted !== shownPlace;
  shownPlace = wanted;
  if (hasChanged) {
    closeDetail();
    byId('job-record').replaceChildren();
    if (place !== undefined) {
      const title = element('h3', {}, `Record ${number(place.offset)} of ${place.log}`);
      show('job-record', place.role === undefined ? title : '', element('div', { id: 'detail' }));
    }
  }
  if (place !== undefined) showDetail(place.log, undefined, { offset: place.offset, size: 0 }, place.role);
  const isBelowList = route.group === undefined;
  if (isBelowList && !section.hidden && (hasChanged || wasHidden))
    section.scrollIntoView({ block: 'nearest' });
}

/** The title bar of the open item. */
export function openedBar(route: Route, title: string, ...children: Child[]): Element {
  const close = element('a', { class: 'button', href: hrefOf({ ...route, open: undefined }) }, 'Close');
  return element('div', { class: 'bar' }, element('h2', {}, title), ...children, close);
}

export const toolbar = (...buttons: Element[]): Element => element('div', { class: 'tools' }, ...buttons);

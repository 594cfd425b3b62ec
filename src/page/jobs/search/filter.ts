// The forms and links that filter a queue's jobs. They only change the URL, which holds the filter.
import { byId, element, inputOf, show, small } from '../../dom.ts';
import { UNKNOWN } from '../../format.ts';
import {
  currentRoute,
  type Filter,
  filterOf,
  hrefOf,
  isFiltered,
  linkTo,
  queryOf,
  type Route,
} from '../../route.ts';
import type { GroupView } from '../../sight.ts';
import { bytesOf, type Encoded } from '../../value.ts';
import { resemblesJobId, resemblesScheduleId } from '../ids/format.ts';
import { findScheduled } from '../ids/lookup.ts';
import { previewOf, shortText } from '../previews.ts';

const TYPED_FIELDS = ['key', 'task', 'error'] as const;
/** A longer key or task gets no link, because the request would exceed common limits on a URL. */
const LINKED_SIZE_MAX = 1024;

let shownFilter = '';
/** The link of the queue that the viewer chose in the overview's search form. */
let chosenQueue = '';

/** The first page of the same list with a changed filter. */
export function withFilter(route: Route, changes: Filter): Route {
  const { log, group, state } = route;
  return { log, group, state, ...filterOf(route), ...changes };
}

/** A text field cannot hold line breaks, and would hide control characters. */
const isTypable = (text: Encoded): text is string => typeof text === 'string' && !/\p{Cc}/u.test(text);

export const labelOf = (value: Encoded | undefined): Element =>
  value === undefined ? small(UNKNOWN) : previewOf({ value });

export function keyLink(route: Route, key: Encoded | undefined): Element {
  const bytes = bytesOf(key ?? '');
  if (!key || bytes.length > LINKED_SIZE_MAX) return labelOf(key);
  const filter = isTypable(key)
    ? { key, keyBase64: undefined }
    : { key: undefined, keyBase64: btoa(String.fromCharCode(...bytes)) };
  return linkTo(withFilter(route, filter), labelOf(key));
}

export function taskLink(route: Route, task: Encoded | undefined): Element {
  if (!task || !isTypable(task) || bytesOf(task).length > LINKED_SIZE_MAX) return labelOf(task);
  return linkTo(withFilter(route, { task }), labelOf(task));
}

const FILTER_NAMES: Readonly<Record<keyof Filter, string>> = {
  key: 'key',
  keyBase64: 'key in base64',
  task: 'task',
  error: 'error containing',
  cause: 'error',
};

export function describeFilter(filter: Filter): string {
  const names = Object.keys(FILTER_NAMES) as (keyof Filter)[];
  const given = names.filter((name) => filter[name] !== undefined);
  return given.map((name) => `${FILTER_NAMES[name]} "${shortText(filter[name]!)}"`).join(' and ');
}

/** Fills the form only when the URL's filter has changed, so that a refresh does not erase what is typed. */
export function showFilter(route: Route): void {
  const { log, group, state } = route;
  const wanted = hrefOf({ log, group, ...filterOf(route) });
  if (wanted !== shownFilter)
    for (const name of TYPED_FIELDS) inputOf(`filter-${name}`).value = route[name] ?? '';
  shownFilter = wanted;
  const chips = (['keyBase64', 'cause'] as const).flatMap((name) => {
    if (route[name] === undefined) return [];
    const text = describeFilter({ [name]: route[name] });
    const href = hrefOf(withFilter(route, { [name]: undefined }));
    return element(
      'a',
      { class: 'button chip', href, 'aria-label': `Remove the filter on ${text}` },
      `× ${text}`,
    );
  });
  const clear = element('a', { class: 'button', href: hrefOf({ log, group, state }) }, 'Clear');
  show('filter-links', ...(isFiltered(route) ? [clear] : []), ...chips);
}

/** Offers the queues in the overview's search form. The default is the queue with the most dead jobs. */
export function showQueueChoice(groups: readonly GroupView[]): void {
  const form = byId('queue-search');
  form.hidden = groups.length === 0;
  if (form.matches(':focus-within')) return;
  const hrefs = groups.map(({ log, group }) => hrefOf({ log, group }));
  show(
    'search-queue',
    ...groups.map(({ log, group }, i) => element('option', { value: hrefs[i] }, `${log} / ${group}`)),
  );
  const deadCounts = groups.map(({ deadWaiting }) => deadWaiting);
  const mostDead = hrefs[deadCounts.indexOf(Math.max(...deadCounts))] ?? '';
  inputOf('search-queue').value = hrefs.includes(chosenQueue) ? chosenQueue : mostDead;
}

/** `searchAgain` is called if the viewer submits the filter that is already in the URL. */
export function offerFilters(searchAgain: () => void): void {
  byId('job-filter').onsubmit = (event) => {
    event.preventDefault();
    const route = currentRoute();
    const [key, task, error] = TYPED_FIELDS.map((name) => inputOf(`filter-${name}`).value || undefined);
    const before = location.hash;
    location.hash = hrefOf(
      withFilter(route, { key, task, error, keyBase64: key ? undefined : route.keyBase64 }),
    );
    if (location.hash === before) searchAgain();
  };
  byId('search-queue').onchange = () => {
    chosenQueue = inputOf('search-queue').value;
  };
  byId('queue-search').onsubmit = (event) => {
    event.preventDefault();
    void search(inputOf('search-queue').value, inputOf('search-key').value);
  };
}

/** `queue` is the link of the chosen queue. A number that is not the id of a scheduled job can still be a key. */
async function search(queue: string, text: string): Promise<void> {
  const id = text.trim();
  const log = queue.slice('#/'.length, queue.indexOf('?'));
  const scheduled = resemblesScheduleId(id) ? await findScheduled(log, id) : null;
  if (resemblesJobId(id)) location.hash = hrefOf({ log: '', job: id });
  else location.hash = scheduled ?? `${queue}&${queryOf({ key: text })}`;
}

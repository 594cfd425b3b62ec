// The page's one stream of server-sent events, read with fetch because EventSource cannot send a token, and
// what the viewer does.
import { askForToken, credentials, takeToken } from './api.ts';
import { act, closeDetail } from './detail.ts';
import { badge, byId, inputOf, show } from './dom.ts';
import { correct, remember } from './history.ts';
import { refreshJobScreen, startJobScreen } from './jobs/screen.ts';
import { showProblems } from './problems.ts';
import { routeAfterSearch, showRecords } from './records.ts';
import { currentRoute, hrefOf, parseWhere, queryOf, subjectOf } from './route.ts';
import type { PageEvent, RecordPage } from './sight.ts';
import { showSnapshot } from './view.ts';

const RETRY_MS = 2000;
/** An event comes every second or two, so a server that is silent for this long hangs. */
const SILENCE_MS = 8000;
const WHERE_HELP = 'Enter an offset, a time such as 14:05 or 2026-01-31 14:05, or an age such as 5m.';

const entry = byId('entry');
let connection: AbortController | undefined;
let timer: number | undefined;
/** What the stream was asked for, and its last answer. */
let asked = { log: '', query: '' };
let page: RecordPage | string | null = null;
/** How far the time that the server stamps on records is ahead of the browser's. */
let serverAheadMs = 0;

function later(ms: number, then: () => void): void {
  clearTimeout(timer);
  timer = window.setTimeout(then, ms);
}

function wanted(): typeof asked {
  const route = currentRoute();
  // The screen of a group or a forward needs no page of records.
  const { log, before, time } = subjectOf(route) ? { log: '', before: undefined, time: undefined } : route;
  return { log, query: queryOf({ log, before, time }) };
}

/** Begins anew. A hidden tab has no connection: a browser has only six for a host. */
async function listen(): Promise<void> {
  clearTimeout(timer);
  connection?.abort();
  if (document.hidden) return;
  connection = new AbortController();
  const { signal } = connection;
  asked = wanted();
  try {
    later(SILENCE_MS, lost);
    const answer = await fetch(`events?${asked.query}`, { signal, headers: credentials() });
    askForToken(answer.status === 403);
    if (!answer.ok) return lost(await answer.text());
    const reader = answer.body!.pipeThrough(new TextDecoderStream()).getReader();
    let rest = '';
    for (let part = await reader.read(); !part.done && !signal.aborted; part = await reader.read()) {
      const events = (rest + part.value).split('\n\n');
      rest = events.pop()!;
      for (const event of events) take(JSON.parse(event.slice('data:'.length)) as PageEvent);
    }
  } catch (error) {
    // A connection that breaks is treated like one that ends.
    if (!signal.aborted) console.warn(error);
  }
  if (!signal.aborted) lost();
}

function take(event: PageEvent): void {
  later(SILENCE_MS, lost);
  document.body.className = '';
  if (!('page' in event)) {
    serverAheadMs = (event.status.timeMs ?? Date.now()) - Date.now();
    remember(event);
    // The open log's figures follow with its records.
    if (page === null || typeof page === 'string') showSnapshot();
    else showProblems(event);
    return;
  }
  page = event.page;
  if (typeof page !== 'string') correct(asked.log, page);
  showSnapshot();
  const found = typeof page === 'string' ? null : routeAfterSearch(page);
  if (found !== null) location.replace(hrefOf(found));
  else showRecords(page);
  askForToken(event.needsToken === true);
}

/** After a refusal it waits for the token. */
function lost(reason?: string): void {
  document.body.className = 'stale';
  show('state', badge('bad', reason ?? 'No connection'));
  clearTimeout(timer);
  if (!reason || entry.hidden) later(RETRY_MS, listen);
  page = reason ?? page;
  showRecords(page);
}

function navigate(): void {
  const { log, query } = wanted();
  if (log !== asked.log) {
    page = null;
    scrollTo(0, 0);
  }
  // While another page of the same log is on its way, the old one stays.
  if (page === null || query === asked.query) showRecords(page);
  if (query !== asked.query) void listen();
  if (document.body.className === '') showSnapshot();
}

function onSubmit(id: string, handle: () => void): void {
  byId(id).onsubmit = (event) => {
    event.preventDefault();
    handle();
  };
}

onSubmit('entry', () => {
  takeToken();
  // What the last token was refused is asked for again.
  closeDetail();
  void listen();
  refreshJobScreen();
});
onSubmit('find', () => {
  const name = inputOf('filter').value.trim();
  const links = byId('logs').querySelectorAll('a');
  location.hash = links.length === 1 ? links[0]!.hash : hrefOf({ log: name });
});
onSubmit('go', () => {
  const where = inputOf('where');
  const endOffset = typeof page === 'object' ? (page?.committedEnd ?? 0) : 0;
  const route = parseWhere(currentRoute().log, where.value, Date.now() + serverAheadMs, endOffset);
  where.setCustomValidity(route === null ? WHERE_HELP : '');
  if (route === null) where.reportValidity();
  else location.hash = hrefOf(route);
});
byId('where').oninput = () => inputOf('where').setCustomValidity('');
byId('filter').oninput = showSnapshot;
byId('records').onclick = ({ target }) => {
  const clicked = target as Element;
  const action = clicked.closest('button')?.dataset.action;
  if (action !== undefined) act(action);
  // A drag that selects text is no click on the row.
  else if (!clicked.closest('a') && getSelection()!.isCollapsed) {
    clicked.closest('.record')?.querySelector('a')?.click();
  }
};
window.onhashchange = navigate;
document.onvisibilitychange = listen;
startJobScreen();
showRecords(null);
void listen();

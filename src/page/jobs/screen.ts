// Keeps the screen of a group or a forward up to date. All that it shows comes from the JSON API, so the
// viewer's own permissions apply. It asks once for each event of the server, and never while the tab is hidden.
import { askForToken, Failure } from '../api.ts';
import { act } from '../detail.ts';
import { byId, inputOf, show } from '../dom.ts';
import { currentRoute, hrefOf, type Route, subjectOf } from '../route.ts';
import { clearOutcome, offerChanges } from './changes.ts';
import { ForwardScreen } from './forward.ts';
import { GroupScreen } from './group.ts';
import { emptyText, showOpened } from './list.ts';
import type { Subject } from './subject.ts';

/** Older figures are dimmed. */
const STALE_MS = 4000;
/** Each refusal is a line of the audit log. */
const REFUSED_PAUSE_MS = 5000;

let shown: { key: string; subject: Subject } | null = null;
/** The last question; answers to earlier ones are dropped. */
let asked = { href: '', atMs: 0, dueMs: 0 };

const main = (): HTMLElement => document.querySelector('main')!;

/** Call it for every route, since it also clears the screen. True if the route is one of its own. */
export function showJobScreen(route: Route): boolean {
  const { log, group, forward } = route;
  const key = subjectOf(route) && hrefOf({ log, group, forward });
  if (key !== (shown?.key ?? '')) {
    const subject = group ? new GroupScreen(log, group) : forward && new ForwardScreen(forward);
    shown = subject ? { key, subject } : null;
    asked = { href: '', atMs: 0, dueMs: 0 };
    clearOutcome();
    clear(route, 'Loading…');
    byId('job-find').hidden = !group;
    scrollTo(0, 0);
  }
  main().classList.toggle('jobs', shown !== null);
  if (shown !== null) void refresh(shown.subject, route);
  return shown !== null;
}

/** After a change, and with another token. */
export function refreshJobScreen(): void {
  asked.dueMs = 0;
  if (shown !== null) showJobScreen(currentRoute());
}

function clear(route: Route, reason: string): void {
  for (const id of ['tiles', 'job-tabs', 'job-list', 'workers', 'job-settings']) show(id);
  show('subject', emptyText(reason));
  byId('jobs').hidden = true;
  main().classList.remove('late');
  showOpened(route);
}

async function refresh(subject: Subject, route: Route): Promise<void> {
  const href = hrefOf(route);
  const nowMs = performance.now();
  if (href === asked.href && nowMs < asked.dueMs) {
    const isUnanswered = asked.dueMs === Number.POSITIVE_INFINITY;
    main().classList.toggle('late', isUnanswered && nowMs - asked.atMs > STALE_MS);
    return;
  }
  const mine = { href, atMs: nowMs, dueMs: Number.POSITIVE_INFINITY };
  asked = mine;
  const loaded = await subject.load(route);
  if (asked !== mine) return;
  const isRefused = (loaded instanceof Failure ? loaded : loaded.failure)?.needsToken === true;
  mine.dueMs = isRefused ? performance.now() + REFUSED_PAUSE_MS : 0;
  if (isRefused) askForToken(true);
  if (loaded instanceof Failure) return clear(route, loaded.message);
  byId('jobs').hidden = false;
  main().classList.remove('late');
  loaded.draw();
}

export function startJobScreen(): void {
  offerChanges(refreshJobScreen);
  byId('job-find').onsubmit = (event) => {
    event.preventDefault();
    location.hash = hrefOf({
      ...currentRoute(),
      open: Number(inputOf('job-offset').value.replaceAll(',', '')),
    });
  };
  byId('job-record').onclick = ({ target }) => {
    const action = (target as Element).closest('button')?.dataset.action;
    if (action !== undefined) act(action);
  };
  byId('job-list').onclick = ({ target }) => {
    const clicked = target as Element;
    // A drag that selects text is no click on the row.
    if (clicked.closest('a, button') || !getSelection()!.isCollapsed) return;
    clicked.closest('.job')?.querySelector('a')?.click();
  };
}

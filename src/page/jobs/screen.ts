// Keeps the screen of a queue, forward, schedule or key search up to date. Its data comes from the JSON API,
// so the viewer's own permissions apply. It refreshes once per server event, and never in a hidden tab.
import { askForToken, Failure } from '../api.ts';
import { act } from '../detail.ts';
import { badge, byId, inputOf, show } from '../dom.ts';
import { currentRoute, hrefOf, type Route, subjectOf } from '../route.ts';
import { clearOutcome, offerChanges } from './changes.ts';
import { ForwardScreen } from './forward.ts';
import { GroupScreen } from './group.ts';
import { resemblesScheduleId } from './ids/format.ts';
import { findScheduled } from './ids/lookup.ts';
import { JobIdScreen } from './ids/screen.ts';
import { KeyScreen } from './key-search.ts';
import { emptyText, showOpened } from './list.ts';
import { ScheduleScreen } from './schedule.ts';
import { offerFilters, showFilter } from './search/filter.ts';
import type { Subject } from './subject.ts';

/** Data older than this is dimmed. */
const STALE_MS = 4000;
/** The delay after a denied request, because each denial adds a line to the audit log. */
const DENIED_PAUSE_MS = 5000;

let shown: { key: string; subject: Subject } | null = null;
/** The latest request. Responses to earlier requests are dropped. */
let pending = { href: '', atMs: 0, dueMs: 0 };
/** The offset of the job whose page is shown. */
let openJob: number | undefined;

const main = (): HTMLElement => document.querySelector('main')!;

/**
 * Call this for every route, because it also clears the screen. Returns true if the route is for one of
 * these screens.
 */
export function showJobScreen(route: Route): boolean {
  const { log, group, forward, job } = route;
  const key = subjectOf(route) && hrefOf({ log, group, forward, job, key: group ? undefined : route.key });
  if (key !== (shown?.key ?? '')) {
    shown = key === '' ? null : { key, subject: screenOf(route) };
    pending = { href: '', atMs: 0, dueMs: 0 };
    clearOutcome();
    clear(route, 'Loading…');
    byId('job-find').hidden = !group;
    byId('job-controls').hidden = true;
    byId('key-change').hidden = !(shown?.subject instanceof KeyScreen);
    inputOf('other-key').value = route.key ?? '';
    scrollTo(0, 0);
  }
  showFilter(route);
  main().classList.toggle('jobs', shown !== null);
  if (shown !== null) void refresh(shown.subject, route);
  return shown !== null;
}

function screenOf({ log, group, forward, key, job }: Route): Subject {
  if (job !== undefined) return new JobIdScreen();
  if (group !== undefined) return new GroupScreen(log, group);
  if (forward !== undefined) return new ForwardScreen(forward);
  return key === undefined ? new ScheduleScreen() : new KeyScreen();
}

/** Refreshes immediately. Called after a change is made or the token is replaced. */
export function refreshJobScreen(): void {
  pending.dueMs = 0;
  shown?.subject.reset?.();
  if (shown !== null) showJobScreen(currentRoute());
}

function clear(route: Route, reason: string): void {
  for (const id of [
    'tiles',
    'job-tabs',
    'job-ranking',
    'job-list',
    'queue-pushes',
    'workers',
    'job-settings',
  ])
    show(id);
  show('subject', emptyText(reason));
  byId('jobs').hidden = true;
  main().classList.remove('late', 'one-job');
  openJob = undefined;
  showOpened(route);
}

async function refresh(subject: Subject, route: Route): Promise<void> {
  const href = hrefOf(route);
  const nowMs = performance.now();
  if (href === pending.href && nowMs < pending.dueMs) {
    const isPending = pending.dueMs === Number.POSITIVE_INFINITY;
    main().classList.toggle('late', isPending && nowMs - pending.atMs > STALE_MS);
    return;
  }
  const current = { href, atMs: nowMs, dueMs: Number.POSITIVE_INFINITY };
  // The buttons of the previous filter must not stay beside the new one.
  if (href !== pending.href) show('job-actions');
  pending = current;
  const loaded = await subject.load(route);
  if (pending !== current) return;
  const isDenied = (loaded instanceof Failure ? loaded : loaded.failure)?.needsToken === true;
  current.dueMs = isDenied ? performance.now() + DENIED_PAUSE_MS : 0;
  if (isDenied) askForToken(true);
  if (loaded instanceof Failure) return clear(route, loaded.message);
  if (loaded.isDenied) askForToken(true);
  byId('jobs').hidden = false;
  main().classList.remove('late');
  loaded.draw();
  switchJobPage(route.group === undefined ? undefined : route.open);
  if (loaded.isPartial && !document.hidden) void refresh(subject, route);
}

/** A job's page replaces the list. The keyboard focus moves to the page, and later back to the job's row. */
function switchJobPage(offset: number | undefined): void {
  if (offset === openJob) return;
  main().classList.toggle('one-job', offset !== undefined);
  if (offset === undefined) {
    byId('job-list').querySelector<HTMLElement>(`[data-id="${openJob}"]`)?.focus();
  } else {
    byId('job').focus();
    scrollTo(0, 0);
  }
  openJob = offset;
}

/** Opens a job by its id, its offset, or the id of its scheduled record. */
async function openTyped(text: string): Promise<void> {
  const route = currentRoute();
  clearOutcome();
  let href: string | null = hrefOf(
    text.startsWith('job_') ? { log: '', job: text } : { ...route, open: Number(text) },
  );
  if (/^\d{16}/.test(text)) href = resemblesScheduleId(text) ? await findScheduled(route.log, text) : null;
  if (href === null)
    show('outcome', badge('warn', `No scheduled job of ${route.log} was found with the ID ${text}.`));
  else location.hash = href;
}

export function startJobScreen(): void {
  offerChanges(refreshJobScreen);
  offerFilters(refreshJobScreen);
  byId('job-find').onsubmit = (event) => {
    event.preventDefault();
    void openTyped(inputOf('job-offset').value.trim().replaceAll(',', ''));
  };
  for (const input of ['key', 'other-key'].map(inputOf)) {
    input.form!.onsubmit = (event) => {
      event.preventDefault();
      location.hash = hrefOf({ log: currentRoute().log, key: input.value });
    };
  }
  byId('job-record').onclick = ({ target }) => {
    const action = (target as Element).closest('button')?.dataset.action;
    if (action !== undefined) act(action);
  };
  byId('job-list').onclick = ({ target }) => {
    const clicked = target as Element;
    // A drag that selects text does not count as a click on the row.
    if (clicked.closest('a, button') || !getSelection()!.isCollapsed) return;
    clicked.closest('.job')?.querySelector('a')?.click();
  };
}

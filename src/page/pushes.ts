// The table of pushes. A node reports only its own pushes.
import { badge, type Mood, numberColumn, stacked, textColumn } from './dom.ts';
import { number, UNKNOWN, visible } from './format.ts';
import { errorSummary } from './jobs/list.ts';
import { showSection } from './readers.ts';
import { linkTo } from './route.ts';
import type { PushView, Snapshot } from './sight.ts';

const MOODS: Readonly<Record<PushView['state'], Mood>> = {
  starting: 'warn',
  active: 'good',
  unreachable: 'bad',
  blocked: 'bad',
  'backing-off': 'bad',
};

const COLUMNS = [
  ...['Queue', 'State'].map(textColumn),
  { head: 'Last error', kind: 'wide' } as const,
  ...['Running', 'Done', 'Failed attempts'].map(numberColumn),
];

type Queue = Pick<PushView, 'log' | 'group'>;

export function pushesOf({ status }: Snapshot, { log, group }: Queue): PushView[] {
  return status.pushes.filter((push) => push.log === log && push.group === group);
}

export const isStopped = ({ state }: PushView): boolean => MOODS[state] === 'bad';

export function stoppedPushOf(snapshot: Snapshot, queue: Queue): PushView | undefined {
  return pushesOf(snapshot, queue).find(isStopped);
}

export function problemOfPush({ state, lastError }: PushView): string {
  if (state === 'backing-off') {
    return `the push is backing off, because its endpoint is down or overloaded${lastError && `: ${lastError}`}`;
  }
  const cause = state === 'blocked' ? 'the push cannot claim jobs' : 'the push cannot reach its endpoint';
  return `${cause}, so jobs wait and use no attempts${lastError && `: ${lastError}`}`;
}

export function showPushes(id: string, pushes: readonly PushView[]): void {
  const rows = pushes.map((push) => {
    const { log, group, target, state, lastError } = push;
    return [
      stacked(linkTo({ log, group }, log), `group ${group}`, target && ` → ${visible(target)}`),
      badge(MOODS[state], state),
      lastError === '' ? UNKNOWN : errorSummary(lastError),
      ...[push.openRequests, push.done, push.failed + push.dead].map(number),
    ];
  });
  showSection(id, 'Pushes from this node', COLUMNS, rows);
}

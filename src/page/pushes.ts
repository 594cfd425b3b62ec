// The table of pushes. A node reports only its own pushes.
import type { PushStatus } from '../features/push/status.ts';
import { badge, type Mood, numberColumn, stacked, textColumn } from './dom.ts';
import { number, UNKNOWN, visible } from './format.ts';
import { errorSummary } from './jobs/list.ts';
import { showSection } from './readers.ts';
import { linkTo } from './route.ts';

const MOODS: Readonly<Record<PushStatus['state'], Mood>> = {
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

export function showPushes(id: string, pushes: readonly PushStatus[]): void {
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

// The table of pushes in `sidelog status`.
import type { PushStatus } from '../../features/push/status.ts';
import type { Status } from '../../monitor/status.ts';
import { printable } from '../../text/printable.ts';
import { type Columns, tableOf } from '../output.ts';

const COLUMNS: Columns<PushStatus> = {
  PUSH: ({ log, group }) => `${log}/${group}`,
  TARGET: ({ target }) => target,
  STATE: ({ state }) => state,
  OPEN: ({ openRequests }) => openRequests,
  DONE: ({ done }) => done,
  FAILED: ({ failed, dead }) => failed + dead,
};

/** Older servers report no pushes. */
export function describePushes({ pushes = [] }: Partial<Status>): string {
  if (pushes.length === 0) return '';
  const errors = pushes.filter(({ lastError }) => lastError !== '').map(errorLine);
  return `\n${tableOf(pushes, COLUMNS)}${errors.length > 0 ? '\n' : ''}${errors.join('')}`;
}

function errorLine({ log, group, state, lastError }: PushStatus): string {
  const isSending = state === 'active' || state === 'backing-off';
  const context = isSending ? 'the last request failed' : 'jobs wait and use no attempts';
  return `${printable(`push ${log}/${group}: ${context}: ${lastError}`)}\n`;
}

// The tables of forwards and groups in `sidelog status`.
import type { Status } from '../../monitor/status.ts';
import type { ForwardView, GroupView } from '../../page/sight.ts';
import { printable } from '../../text/printable.ts';
import { type Columns, formatAge, tableOf } from '../output.ts';

const UNKNOWN = '?';

function ageOf(backlog: number | null, ms: number | null): string {
  if (ms === null) return UNKNOWN;
  return backlog === 0 ? '-' : formatAge(ms);
}

/** Returns the number of dead letters that are still waiting. Older servers report only the total. */
const deadOf = ({ dead, deadWaiting }: { dead: number; deadWaiting?: number }): number => deadWaiting ?? dead;

function findingsOf({ log, group, blockedReason, paused, isUnattended, unattendedMs }: GroupView): string[] {
  const findings = [
    isUnattended && `NO WORKER for ${formatAge(unattendedMs)}, and jobs wait: start one, or pause the group`,
    paused && `paused until sidelog group resume ${log} ${group}`,
    blockedReason,
  ];
  return findings.flatMap((finding) => (finding ? `group ${group} of ${log}: ${finding}` : []));
}

const FORWARD_COLUMNS: Columns<ForwardView> = {
  FORWARD: ({ name }) => name,
  LOG: ({ log }) => log,
  STATE: ({ state }) => state,
  BEHIND: ({ behind }) => behind ?? UNKNOWN,
  OLDEST: ({ behind, oldestAgeMs }) => ageOf(behind, oldestAgeMs),
  SENT: ({ behind, sent }) => (behind === null ? UNKNOWN : sent),
  DEAD: (forward) => (forward.behind === null ? UNKNOWN : deadOf(forward)),
  LOST: ({ behind, lost }) => (behind === null ? UNKNOWN : lost),
};

const GROUP_COLUMNS: Columns<GroupView> = {
  GROUP: ({ group }) => group,
  LOG: ({ log }) => log,
  BACKLOG: ({ backlog }) => backlog,
  'IN WORK': ({ inWork }) => inWork,
  OLDEST: ({ backlog, oldestAgeMs }) => ageOf(backlog, oldestAgeMs),
  ATTEMPTS: ({ attempts }) => attempts,
  DONE: ({ done }) => done,
  DEAD: deadOf,
  LOST: ({ lost }) => lost,
};

/** Formats the forward and group tables. Older servers report neither. */
export function describeWork({
  forwards = [],
  groups = [],
  forwardsElsewhere = [],
  peers = [],
}: Partial<Status>): string {
  const troubled = forwards.filter(
    ({ state, lastError }) => lastError !== '' || ['retrying', 'held', 'unconfigured'].includes(state),
  );
  const lines = [
    ...troubled.map(({ name, lastError }) => `forward ${name}: ${lastError || 'see sidelog forward list'}`),
    ...forwardsElsewhere.map(
      (name) => `forward ${name}: this node does not lead its log; see sidelog forward list`,
    ),
    ...groups.flatMap(findingsOf),
  ];
  if (groups.length > 0 && peers.length > 0) {
    lines.push('These are the groups of logs that this node leads; sidelog group list shows all.');
  }
  const parts = [
    forwards.length > 0 ? tableOf(forwards, FORWARD_COLUMNS) : '',
    groups.length > 0 ? tableOf(groups, GROUP_COLUMNS) : '',
    lines.map((line) => `${printable(line)}\n`).join(''),
  ];
  return parts.map((part) => part && `\n${part}`).join('');
}

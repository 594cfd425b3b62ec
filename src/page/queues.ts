// The table of queues, each with its helper logs. A `log` of '' selects all logs.
import { HOOK_GROUP_PREFIX } from '../wire/groups/task-format.ts';
import { topOf, trend } from './chart.ts';
import { badge, type Cell, type Child, element, numberColumn, stacked, textColumn } from './dom.ts';
import { counted, size, UNKNOWN } from './format.ts';
import { levels, statisticsOf } from './history.ts';
import { showQueueChoice } from './jobs/search/filter.ts';
import { stoppedPushOf } from './push-state.ts';
import { ageOf, countLink, lostOf, newerThan, ofTopic, showSection, trendColumn } from './readers.ts';
import { linkTo, logLink, type Route, SQS_GROUP, TASK_GROUP } from './route.ts';
import { scheduleCellsOf } from './schedules.ts';
import type { GroupView, Snapshot } from './sight.ts';

const HEADS = ['Waiting', 'Running', 'Retrying', 'Scheduled', 'Recurring', 'Dead', 'Oldest', 'Done', 'Lost'];

const isHook = ({ group }: GroupView): boolean => group.startsWith(HOOK_GROUP_PREFIX);

/** The logs of a queue's dead letters, results and steps, unless they have queues or forwards of their own. */
function helperLogsOf(snapshot: Snapshot, { log, group, deadLetterLog }: GroupView): [string, string][] {
  const exists = (name: string): boolean => snapshot.logs.some((one) => one.name === name);
  const results = `${log}.${group}.results`;
  const alternate = `${results}-${group.length}`;
  const candidates: [role: string, name: string][] = [
    ['Dead letters', deadLetterLog],
    ['Results', exists(alternate) ? alternate : results],
  ];
  if (group === TASK_GROUP)
    candidates.push(['Steps and output', `${log}.${group}.steps`], ['Failed hooks', `${log}.${group}.hooks`]);
  const isConsumed = (name: string): boolean =>
    snapshot.groups.some((one) => one.log === name && !isHook(one)) ||
    snapshot.forwards.some((one) => one.log === name);
  return candidates.filter(([, name]) => exists(name) && !isConsumed(name));
}

export function helperLogNames(snapshot: Snapshot): Set<string> {
  return new Set(snapshot.groups.flatMap((group) => helperLogsOf(snapshot, group).map(([, name]) => name)));
}

export function showQueues(snapshot: Snapshot, log: string): void {
  // The overview lists a task's hook under its queue, unless the hook needs attention.
  const isFolded = (view: GroupView): boolean =>
    log === '' && isHook(view) && view.failed + view.deadWaiting === 0 && !view.isUnattended && !view.paused;
  const groups = ofTopic(snapshot, snapshot.groups, log).filter((view) => !isFolded(view));
  const backlogs = groups.map((group) =>
    levels((one) => {
      const found = one.groups.find((other) => other.log === group.log && other.group === group.group);
      return found === undefined || found.isStale ? Number.NaN : found.backlog + newerThan(one, found);
    }),
  );
  const top = topOf(backlogs);
  const columns = [textColumn('Queue'), trendColumn('Backlog', top), ...HEADS.map(numberColumn)];
  const rows = groups.map((group, i) => {
    // A hook's group also counts the dead letters that it skips.
    const done = isHook(group)
      ? UNKNOWN
      : countLink(group.done, { log: group.log, group: group.group, state: 'finished' });
    const totals = [ageOf(backlogs[i]!, group.oldestAgeMs), done, lostOf(group.lost)];
    const cells = group.isStale ? HEADS.map(() => UNKNOWN) : [...countsOf(snapshot, group), ...totals];
    return [nameOf(snapshot, group), trend(backlogs[i]!, top), ...cells];
  });
  showQueueChoice(groups);
  showSection('groups', 'Queues', columns, rows);
}

/** Each count links to the list of the jobs that it counts. */
function countsOf(snapshot: Snapshot, view: GroupView): Cell[] {
  const { log, group } = view;
  const cellOf = (state: string, count: number): Cell => countLink(count, { log, group, state });
  return [
    cellOf('waiting', view.waiting + newerThan(snapshot, view)),
    cellOf('held', view.inWork),
    cellOf('delayed', view.failed - view.dying),
    ...scheduleCellsOf(snapshot, { log, group }),
    cellOf('dead', view.deadWaiting + view.dying),
  ];
}

function nameOf(snapshot: Snapshot, view: GroupView): Child[] {
  const { log, group } = view;
  const source = [group === SQS_GROUP ? 'SQS queue' : `group ${group}`, ' · ', logLink(log, 'log')];
  const name = stacked(linkTo({ log, group }, log), ...source, ...badgesOf(snapshot, view));
  return [...name, ...helpersOf(snapshot, view)];
}

function badgesOf(snapshot: Snapshot, view: GroupView): Child[] {
  if (view.isStale) return [];
  if (view.paused) return [' ', badge('warn', 'paused')];
  const push = stoppedPushOf(snapshot, view);
  if (push !== undefined) return [' ', badge('bad', `push ${push.state}`)];
  return view.isUnattended ? [' ', badge('bad', 'no worker')] : [];
}

function helpersOf(snapshot: Snapshot, view: GroupView): Element[] {
  const { log, group } = view;
  const line = (role: string, route: Route, text: string): Element =>
    element('div', {}, linkTo(route, role), `: ${text}`);
  const lines = helperLogsOf(snapshot, view).map(([role, name]) => {
    const statistics = statisticsOf(snapshot, name);
    if (statistics === undefined) return line(role, { log: name }, UNKNOWN);
    const records = counted(statistics.committedEnd - statistics.logStart, 'record');
    return line(role, { log: name }, `${records}, ${size(statistics.bytes)}`);
  });
  for (const hook of snapshot.groups.filter((one) => isHook(one) && one.log === view.deadLetterLog))
    lines.push(
      line(
        hook.group,
        { log: hook.log, group: hook.group },
        `${counted(hook.backlog, 'dead letter')} to check`,
      ),
    );
  const schedule = snapshot.schedules.find((one) => one.log === log);
  if (schedule !== undefined) {
    const count = schedule.isStale ? UNKNOWN : counted(schedule.pending, 'record');
    lines.push(line('Schedule', { log, group, state: 'scheduled' }, count));
  }
  return lines.length > 0 ? [element('details', {}, element('summary', {}, 'Helper logs'), ...lines)] : [];
}

// Shows the problems, the notes, and the overall health badge in the header.
import { problemOfBucket } from './bucket.ts';
import { badge, type Child, element, heading, show } from './dom.ts';
import { counted, duration, sum, visible } from './format.ts';
import { isStopped, problemOfPush, stoppedPushOf } from './pushes.ts';
import { linkTo, queueLabel, type Route } from './route.ts';
import { problemOfSchedule } from './schedules.ts';
import type { ForwardView, GroupView, Snapshot } from './sight.ts';

/**
 * Maps each message to the nodes and logs that it affects, so that those with the same problem share a line.
 */
type Findings = Map<string, Child[]>;

const NAMES_SHOWN = 12;

function add(to: Findings, who: Child, what: string | false | null | undefined): void {
  if (what) to.set(what, [...(to.get(what) ?? []), who]);
}

export function showProblems(snapshot: Snapshot): void {
  const { status, logs, nodes, isWell, forwards, groups, schedules, crons } = snapshot;
  const problems: Findings = new Map();
  const notes: Findings = new Map();
  const subjects = [
    ...nodes.map((one) => ({ ...one, name: one.node })),
    ...logs.map((one) => ({ ...one, name: one.purpose ?? one.name })),
  ];
  for (const { name, problem, remedy, note } of subjects) {
    add(problems, name, problem && `${problem} → ${remedy}`);
    add(notes, name, note);
  }
  // The cluster's health report covers this node too, unless the node is shutting down or has lost its
  // directory.
  if (problems.size === 0) {
    for (const what of [status.notReady, status.storageReason]) add(problems, status.node, what);
    for (const { log, reason } of status.stopped) add(problems, log, reason);
  }
  for (const forward of forwards) {
    const link = linkTo({ log: forward.log, forward: forward.name }, `forward ${forward.name}`);
    add(problems, link, problemOf(forward));
  }
  for (const group of groups) addGroup(problems, notes, group, snapshot);
  for (const push of status.pushes.filter(isStopped)) add(problems, queueLink(push), problemOfPush(push));
  for (const one of schedules) add(problems, one.log, problemOfSchedule('a scheduled record', one));
  for (const one of crons) add(problems, one.log, problemOfSchedule(`a run of cron ${one.next}`, one));
  add(problems, status.node, problemOfBucket(status.bucket));
  for (const note of status.notes ?? []) if (!notes.has(note)) add(notes, status.node, note);
  const clockNote =
    "the clock jumped or differs from the other nodes' clocks, or the node was down for over 4 days, so " +
    "record times may be inaccurate and retention by age may be delayed → check the host's clock";
  add(notes, status.node, status.clockSuspect && clockNote);
  show('problems', ...section('Problems', problems), ...section('Notes', notes));
  const isGood = problems.size === 0 && isWell !== false;
  const alerts = [...(isGood ? [] : [badge('warn', 'Needs attention')]), ...deadLinks(snapshot)];
  show('state', ...(alerts.length > 0 ? alerts : [badge('good', 'Healthy')]));
}

/** Each link opens the list of dead jobs or dead letters, or the overview if there are several lists. */
function deadLinks({ groups, forwards }: Snapshot): Element[] {
  const link = (noun: string, owner: string, lists: (readonly [count: number, Route])[]): Element[] => {
    const filled = lists.filter(([count]) => count > 0);
    const total = counted(sum(filled.map(([count]) => count)), noun);
    if (filled.length <= 1) return filled.map(([, route]) => linkTo(route, badge('bad', total)));
    return [linkTo({ log: '' }, badge('bad', `${total} in ${counted(filled.length, owner)}`))];
  };
  const jobs = groups.map(
    ({ log, group, deadWaiting, dying }) => [deadWaiting + dying, { log, group, state: 'dead' }] as const,
  );
  const letters = forwards.map(
    ({ log, name, deadWaiting }) => [deadWaiting, { log, forward: name }] as const,
  );
  return [...link('dead job', 'queue', jobs), ...link('dead letter', 'forward', letters)];
}

function queueLink({ log, group }: Pick<GroupView, 'log' | 'group'>): Element {
  return linkTo({ log, group }, queueLabel({ log, group }));
}

function addGroup(problems: Findings, notes: Findings, view: GroupView, snapshot: Snapshot): void {
  const remedy = 'start a worker, or pause the queue';
  const problem = `jobs have waited ${duration(view.unattendedMs)} without a worker → ${remedy}`;
  // A stopped push is reported separately, with the actual cause.
  const needsWorker = view.isUnattended && !view.isStale && stoppedPushOf(snapshot, view) === undefined;
  add(problems, queueLink(view), needsWorker && problem);
  add(notes, queueLink(view), view.blockedReason);
}

function problemOf({ name, state, behind, lastError, isRefused }: ForwardView): string | null {
  const reason = lastError || 'see sidelog forward list';
  const waiting = behind === null ? 'records unsent' : `${counted(behind, 'record')} unsent`;
  if (state === 'retrying') return `delivery failed and is being retried, with ${waiting}: ${reason}`;
  if (state === 'held') return `delivery has stopped, with ${waiting}: ${reason}`;
  if (isRefused) return `the upstream rejects the records, so they become dead letters: ${reason}`;
  if (state !== 'unconfigured') return null;
  const remedy = `add it to the settings of the log's leader, or run sidelog forward forget ${name}`;
  return `the forward is not configured, so it sends nothing → ${remedy}`;
}

function section(title: string, found: Findings): Element[] {
  const lines = [...found].map(([what, who]) => {
    const more = who.length > NAMES_SHOWN ? ` and ${who.length - NAMES_SHOWN} more` : '';
    const listed = who.slice(0, NAMES_SHOWN).flatMap((name, i) => (i === 0 ? [name] : [', ', name]));
    const names = element('b', {}, ...listed, more);
    return element('p', {}, names, `: ${visible(what)}`);
  });
  return lines.length > 0 ? [heading(title), ...lines] : [];
}

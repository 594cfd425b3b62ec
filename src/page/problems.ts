// What is wrong, what is worth knowing, and the verdict in the header.
import { problemOfBucket } from './bucket.ts';
import { badge, type Child, element, heading, show } from './dom.ts';
import { counted, duration, visible } from './format.ts';
import { linkTo } from './route.ts';
import { problemOfSchedule } from './schedules.ts';
import type { ForwardView, GroupView, Sight } from './sight.ts';

/** Who has it, by what it is: nodes and logs with the same problem share a line. */
type Findings = Map<string, Child[]>;

const NAMES_SHOWN = 12;

function add(to: Findings, who: Child, what: string | false | null | undefined): void {
  if (what) to.set(what, [...(to.get(what) ?? []), who]);
}

export function showProblems({ status, logs, nodes, isWell, forwards, groups, schedules }: Sight): void {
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
  // A cluster's verdict covers this node, too, except while it stops or has lost its directory.
  if (problems.size === 0) {
    for (const what of [status.notReady, status.storageReason]) add(problems, status.node, what);
    for (const { log, reason } of status.stopped) add(problems, log, reason);
  }
  for (const forward of forwards) {
    const link = linkTo({ log: forward.log, forward: forward.name }, `forward ${forward.name}`);
    add(problems, link, problemOf(forward));
  }
  for (const group of groups) addGroup(problems, notes, group);
  for (const schedule of schedules) add(problems, schedule.log, problemOfSchedule(schedule));
  add(problems, status.node, problemOfBucket(status.bucket));
  for (const note of status.notes ?? []) if (!notes.has(note)) add(notes, status.node, note);
  const clockNote =
    'its clock is not trusted yet, as for 10 minutes after a stop or a clock change: ' +
    'record times may be off, and retention by age waits';
  add(notes, status.node, status.clockSuspect && clockNote);
  show('problems', ...section('Problems', problems), ...section('Notes', notes));
  const isGood = problems.size === 0 && isWell !== false;
  show('state', isGood ? badge('good', 'All is well') : badge('warn', 'Needs attention'));
}

function addGroup(problems: Findings, notes: Findings, view: GroupView): void {
  const { log, group, isUnattended, isStale, unattendedMs, blockedReason } = view;
  const link = (): Element => linkTo({ log, group }, `group ${group} of ${log}`);
  const remedy = 'start a worker, or pause the group';
  const problem = `jobs wait, and it has had no worker for ${duration(unattendedMs)} → ${remedy}`;
  add(problems, link(), isUnattended && !isStale && problem);
  add(notes, link(), blockedReason);
}

function problemOf({ name, state, behind, lastError, isRefused }: ForwardView): string | null {
  const reason = lastError || 'see sidelog forward list';
  const waiting = behind === null ? 'records wait' : `${counted(behind, 'record')} unsent`;
  if (state === 'retrying') return `delivery fails and is tried again, with ${waiting}: ${reason}`;
  if (state === 'held') return `delivery has stopped, with ${waiting}: ${reason}`;
  if (isRefused) return `its records become dead letters: ${reason}`;
  if (state !== 'unconfigured') return null;
  const remedy = `add it to the settings of the log's leader, or run sidelog forward forget ${name}`;
  return `it is not configured, so nothing is sent → ${remedy}`;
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

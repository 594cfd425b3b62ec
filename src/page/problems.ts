// Shows the problems, the notes, and the overall health badge in the header.
import { badge, type Child, element, heading, show, small, toOption } from './dom.ts';
import { counted, sum, visible } from './format.ts';
import { linkTo, queueLabel, type Route } from './route.ts';
import type { Finding, Snapshot } from './sight.ts';

/**
 * Maps each message to the nodes and logs that it affects, so that those with the same problem share a line.
 */
type Findings = Map<string, Child[]>;

const NAMES_SHOWN = 12;

function add(to: Findings, who: Child, what: string | false | null | undefined): void {
  if (what) to.set(what, [...(to.get(what) ?? []), who]);
}

export function showProblems(snapshot: Snapshot): void {
  const { status, logs, nodes, isWell, findings = [] } = snapshot;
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
    const { node, notReady, storageReason, diskProblem = '', pauseProblem = '' } = status;
    for (const what of [notReady, storageReason, diskProblem, pauseProblem]) add(problems, node, what);
    for (const { log, reason } of status.stopped) add(problems, log, reason);
  }
  for (const note of status.notes ?? [])
    if (!subjects.some((one) => one.note?.includes(note))) add(notes, status.node, note);
  for (const { subject, message, isNote } of findings)
    add(isNote ? notes : problems, nameOf(subject), message);
  // The server writes these messages, and does not know the viewer's address.
  const hint =
    problems.size + notes.size > 0
      ? [small('To send a command to this server, add ', element('code', {}, toOption()))]
      : [];
  show('problems', ...section('Problems', problems), ...section('Notes', notes), ...hint);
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

function nameOf(subject: Finding['subject']): Child {
  if (typeof subject === 'string') return subject;
  return linkTo(subject, 'group' in subject ? queueLabel(subject) : `forward ${subject.forward}`);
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

// What is wrong, what is worth knowing, and the verdict in the header.
import { badge, element, heading, show } from './dom.ts';
import { counted, visible } from './format.ts';
import type { ForwardView, Sight } from './sight.ts';

/** Who has it, by what it is: nodes and logs with the same problem share a line. */
type Findings = Map<string, string[]>;

const NAMES_SHOWN = 12;

function add(to: Findings, who: string, what: string | false | null | undefined): void {
  if (what) to.set(what, [...(to.get(what) ?? []), who]);
}

export function showProblems({ status, logs, nodes, isWell, forwards, groups }: Sight): void {
  const problems: Findings = new Map();
  const notes: Findings = new Map();
  const subjects = [...nodes.map((one) => ({ ...one, name: one.node })), ...logs];
  for (const { name, problem, remedy, note } of subjects) {
    const who = name === '$cluster' ? 'the catalog' : name;
    add(problems, who, problem && `${problem} → ${remedy}`);
    add(notes, who, note);
  }
  // A cluster's verdict covers this node, too, except while it stops or has lost its directory.
  if (problems.size === 0) {
    for (const what of [status.notReady, status.storageReason]) add(problems, status.node, what);
    for (const { log, reason } of status.stopped) add(problems, log, reason);
  }
  for (const forward of forwards) add(problems, `forward ${forward.name}`, problemOf(forward));
  for (const { log, group, blockedReason } of groups) add(notes, `group ${group} of ${log}`, blockedReason);
  for (const note of status.notes ?? []) if (!notes.has(note)) add(notes, status.node, note);
  const clockNote =
    'its clock is not trusted yet, as for 10 minutes after a stop or a clock change: ' +
    'record times may be off, and retention by age waits';
  add(notes, status.node, status.clockSuspect && clockNote);
  show('problems', ...section('Problems', problems), ...section('Notes', notes));
  const isGood = problems.size === 0 && isWell !== false;
  show('state', isGood ? badge('good', 'All is well') : badge('warn', 'Needs attention'));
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
    const names = element('b', {}, who.slice(0, NAMES_SHOWN).join(', ') + more);
    return element('p', {}, names, `: ${visible(what)}`);
  });
  return lines.length > 0 ? [heading(title), ...lines] : [];
}

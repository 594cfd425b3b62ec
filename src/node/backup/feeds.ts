// Which logs pass records on to which. A log *feeds* another if it lets a record go once the other has it.
//
// The two find each other by a *link*: a text that both know, each from its own name and state.
import { FORWARDS } from '../../replica/modules/forwards.ts';
import { GROUPS } from '../../replica/modules/groups.ts';
import { ORIGINS } from '../../replica/modules/origins.ts';
import type { ReplicaState } from '../../replica/state.ts';
import { isScheduleLog, targetOf } from '../../wire/schedule-log.ts';

export interface Links {
  /** To the logs that it feeds. */
  readonly outgoing: readonly string[];
  /** By which others may feed it. */
  readonly incoming: readonly string[];
  /** Changes whenever it has let a record go; 0 = it never has. */
  readonly progress: number;
}

type Feed = (log: string, state: ReplicaState) => Links;

const NO_LINKS: Links = { outgoing: [], incoming: [], progress: 0 };

/** For a source that knows the name of its target. */
export const linkTo = (target: string): string => `to ${target}`;
/** For a target that knows the name of its source. */
const linkFrom = (source: string): string => `from ${source}`;

/** One row for each way in which a log feeds another. */
const FEEDS: readonly Feed[] = [deadLetters, scheduledRecords];

export function linksOf(log: string, state: ReplicaState): Links {
  const all = FEEDS.map((feed) => feed(log, state));
  return {
    outgoing: all.flatMap(({ outgoing, progress }) => (progress > 0 ? outgoing : [])),
    incoming: [linkTo(log), ...all.flatMap(({ incoming }) => incoming)],
    progress: all.reduce((sum, { progress }) => sum + progress, 0),
  };
}

/**
 * A forward's dead-letter log is named only in the node's settings, but that log has a cursor of its source from
 * before the first letter. Letters of a forward or group that is gone since are counted by no row, so a log that
 * ever had a group has some progress.
 */
function deadLetters(log: string, { modules }: ReplicaState): Links {
  if (modules.isEmpty) return NO_LINKS;
  const groups = [...modules.of(GROUPS).groups()];
  const forwards = modules.of(FORWARDS).list();
  const letters = [...groups.map((group) => group.letters.written), ...forwards.map((row) => row.letters)];
  return {
    outgoing: [linkFrom(log), ...groups.map(({ settings }) => linkTo(settings.deadLog))],
    incoming: [...modules.of(ORIGINS).sources].map(linkFrom),
    progress: letters.reduce((sum, count) => sum + count, Number(modules.has(GROUPS))),
  };
}

function scheduledRecords(log: string, { appliedIndex }: ReplicaState): Links {
  return isScheduleLog(log)
    ? { ...NO_LINKS, outgoing: [linkTo(targetOf(log))], progress: appliedIndex }
    : NO_LINKS;
}

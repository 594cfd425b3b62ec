// Determines which logs hand records off to which. A log *feeds* another if it releases a record once the
// other log has stored it.
//
// The two logs are matched by a *link*: a string that each of them can derive from its own name and state.
import { FORWARDS } from '../../replica/modules/forwards/forwards.ts';
import { GROUPS } from '../../replica/modules/groups/groups.ts';
import { ORIGINS } from '../../replica/modules/forwards/origins.ts';
import type { ReplicaState } from '../../replica/state.ts';
import { QUEUE_GROUP } from '../../wire/groups/groups.ts';
import { resultsLogsOf } from '../../wire/groups/job-outcomes.ts';
import { isScheduleLog, targetOf } from '../../wire/schedules/schedule-log.ts';

export interface Links {
  /** Keys for the logs that this log moves records to. Each matches an `incoming` key of such a log. */
  readonly outgoing: readonly string[];
  /** Keys that match an `outgoing` key of each log that may move records to this log. */
  readonly incoming: readonly string[];
  /** Changes whenever this log hands off a record. It is 0 if the log has never done so. */
  readonly progress: number;
}

type Feed = (log: string, state: ReplicaState) => Links;

const NO_LINKS: Links = { outgoing: [], incoming: [], progress: 0 };

/** Builds the key that matches the log `target` with the logs that move records to it, under either name. */
export const linkTo = (target: string): string => `to ${target.replace(/(\.p0)+$/, '')}`;
/** Builds the key that matches the log `source` with the dead-letter logs that receive its records. */
const linkFrom = (source: string): string => `from ${source}`;
/** The key that matches every SQS queue. */
const ANY_QUEUE = 'queues';

/** One function for each way in which a log can move records to another log. */
const FEEDS: readonly Feed[] = [deadLetters, redrives, jobResults, scheduledRecords, forwardedRecords];

export function linksOf(log: string, state: ReplicaState): Links {
  const all = FEEDS.map((feed) => feed(log, state));
  return {
    outgoing: all.flatMap(({ outgoing, progress }) => (progress > 0 ? outgoing : [])),
    incoming: [linkTo(log), ...all.flatMap(({ incoming }) => incoming)],
    progress: all.reduce((sum, { progress }) => sum + progress, 0),
  };
}

/**
 * Returns the links for dead letters. A forward's dead-letter log is named only in the node's settings, but
 * that log has a cursor for its source even before the first dead letter. No row counts the dead letters of a
 * forward or group that has since been removed, so a log that ever had a group reports nonzero progress.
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

/**
 * Returns the links for move tasks and for `retry-dead` of SQS queues. A move task can have any queue as its
 * destination, and the state lists only the most recent tasks. The known destinations are linked by name as
 * well, because a log may have become a queue after it was copied.
 */
function redrives(_log: string, { modules, appliedIndex }: ReplicaState): Links {
  const queue = modules.has(GROUPS) ? modules.of(GROUPS).get(QUEUE_GROUP) : undefined;
  if (queue === undefined) return NO_LINKS;
  const known = [...modules.of(ORIGINS).sources, ...queue.moveTasks.map(({ destination }) => destination)];
  return {
    outgoing: [ANY_QUEUE, ...known.map(linkTo)],
    incoming: [ANY_QUEUE],
    progress: known.length > 0 ? appliedIndex : 0,
  };
}

/** A job is done only after its result is stored, so a backup must copy the results after the jobs. */
function jobResults(log: string, { modules }: ReplicaState): Links {
  if (!modules.has(GROUPS)) return NO_LINKS;
  const groups = [...modules.of(GROUPS).groups()].filter(({ resultsMs }) => resultsMs > 0);
  return {
    ...NO_LINKS,
    outgoing: groups.flatMap(({ name }) => resultsLogsOf(log, name).map(linkTo)),
    progress: groups.reduce((sum, { totals, voids }) => sum + totals.done + (voids?.written ?? 0), 0),
  };
}

/** The target of a forward within this cluster has a cursor for the forward's origin, from its first record on. */
function forwardedRecords(_log: string, { modules }: ReplicaState): Links {
  if (modules.isEmpty) return NO_LINKS;
  const forwards = modules.of(FORWARDS).list();
  const linkOf = ({ origin }: { readonly origin: string }): string => `origin ${origin}`;
  return {
    outgoing: forwards.flatMap((row) => [row, ...row.formerOrigins].map(linkOf)),
    incoming: [...modules.of(ORIGINS).clients()].map(linkOf),
    progress: forwards.reduce((sum, { sent }) => sum + sent, 0),
  };
}

function scheduledRecords(log: string, { appliedIndex }: ReplicaState): Links {
  return isScheduleLog(log)
    ? { ...NO_LINKS, outgoing: [linkTo(targetOf(log))], progress: appliedIndex }
    : NO_LINKS;
}

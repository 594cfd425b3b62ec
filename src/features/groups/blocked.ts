// Explains why a group does not deliver jobs although its own settings, such as a pause or a rate, allow it.
import { Blocked, IN_FLIGHT_PER_GROUP_MAX } from '../../wire/groups/groups.ts';
import { ReadAheadPause } from '../../wire/groups/lanes.ts';
import type { Dispatcher } from './dispatcher.ts';
import { DELAYED_PER_KEY_MAX } from './lanes/lanes.ts';
import { type Leader, roomUnder } from './leader.ts';

type Obstacle = [code: Blocked, reason: string];

const READ_AHEAD_LIMITS = {
  [ReadAheadPause.LANES]: 'the limit on keys with waiting jobs',
  [ReadAheadPause.JOBS]: 'the limit on waiting jobs',
  [ReadAheadPause.MEMORY]: "the node's memory budget",
} as const;

/** Returns the most serious obstacle, or null if there is none. */
export function obstacleOf(leader: Leader, dispatcher: Dispatcher): Obstacle | null {
  return (
    failure(leader, dispatcher) ??
    rowLimit(leader, dispatcher) ??
    readAheadLimit(dispatcher) ??
    keyLimit(dispatcher) ??
    drainedWorker(dispatcher)
  );
}

function failure({ replica }: Leader, { group, letters, readFailures }: Dispatcher): Obstacle | null {
  if (letters.failure !== '' && group.deaths.length > 0) {
    const reason = `dead letters cannot be written to ${group.settings.deadLog}: ${letters.failure}`;
    return [Blocked.DEAD_LETTERS, reason];
  }
  if (readFailures.reason === '' || group.backlog(replica.overlay.nextOffset) === 0) return null;
  return [Blocked.UNREADABLE, `records cannot be read: ${readFailures.reason}`];
}

function rowLimit(leader: Leader, { group, schedule }: Dispatcher): Obstacle | null {
  const maySkip = schedule.slots.lanes !== null || (group.settings.byKey && leader.table.isV5);
  const limit = maySkip ? leader.inFlightLimit(group) : leader.tightestLimit(group);
  if (group.unopenedCount(leader.replica.overlay.nextOffset) === 0 || roomUnder(limit) > 0) return null;
  const kind = leader.table.isV4 && !limit.isOfInFlight ? 'waiting' : 'open';
  if (limit.inGroup < limit.groupMax) {
    const full = `the groups of this log have ${limit.logMax} ${kind} records, which is the limit`;
    return [Blocked.LOG_FULL, `${full}: work them off, or delete a group that is not needed`];
  }
  const blocker = limit.isOfInFlight ? null : schedule.slots.worstBlocker();
  const cause =
    blocker === null
      ? 'newer records wait until some of them are settled'
      : `${blocker.blocks} of them wait for offset ${blocker.offset}, which has their key`;
  return [Blocked.GROUP_FULL, `${limit.groupMax} records are ${kind}, which is the limit: ${cause}`];
}

/** A pause of reading ahead stops the group only while none of the jobs that it has read may start. */
function readAheadLimit({ schedule, readAheadPause }: Dispatcher): Obstacle | null {
  const { lanes } = schedule.slots;
  if (readAheadPause === ReadAheadPause.NONE || !lanes?.isStalled) return null;
  const waiting = `all ${lanes.waitingJobs} jobs that the group has read ahead wait for their keys`;
  const limit = READ_AHEAD_LIMITS[readAheadPause];
  return [Blocked.READ_AHEAD, `${waiting}, and later jobs cannot be read because of ${limit}`];
}

/** The reason names no key, because keys are record content. */
function keyLimit({ schedule }: Dispatcher): Obstacle | null {
  const count = schedule.slots.lanes?.countThrottled() ?? 0;
  if (count === 0) return null;
  const keys = count === 1 ? '1 key has' : `${count} keys have`;
  const limit = `which is the limit while ${IN_FLIGHT_PER_GROUP_MAX / 2} records are open`;
  const effect = 'newer jobs with such a key wait until its retries finish or are canceled';
  return [Blocked.KEY_FULL, `${keys} at least ${DELAYED_PER_KEY_MAX} retrying jobs, ${limit}: ${effect}`];
}

function drainedWorker({ schedule }: Dispatcher): Obstacle | null {
  const { holdings, isolated } = schedule.slots;
  if (!holdings.isDraining || isolated.size === 0) return null;
  const job =
    isolated.first === undefined ? 'a suspect job' : `the suspect job at offset ${isolated.first.offset}`;
  const effect = 'one worker gets no more jobs until its running jobs end';
  return [Blocked.ISOLATION, `${job} needs an idle worker: ${effect}`];
}

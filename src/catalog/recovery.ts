// Decides whether a log can elect a leader with the replicas that are left, and otherwise from which replica
// `sidelog cluster recover` continues it.
//
// Invariant: a log is recovered only after every voter on a living node has reported its end or its loss, because a
// silent replica may have the most records.
import type { JudgedLog, JudgedReplica } from './status.ts';
import type { Id } from './types.ts';

/** The last readable entry of a replica that knows no leader, or of a damaged leader. */
export interface ReplicaEnd {
  readonly uid: Id;
  readonly replicaId: number;
  readonly term: number;
  readonly index: number;
  readonly nextOffset: number;
}

export interface RecoveryPlan {
  /** The replica that has the newest entries, or null if no replica is readable. */
  readonly source: EndedReplica | null;
  /** The log waits for a leader to delete it, so nothing is continued. */
  readonly isDeleting?: true;
  /** The source leads the log, which accepts records until it is recovered. */
  readonly hasLeader?: true;
}

type EndedReplica = JudgedReplica & { readonly end: ReplicaEnd };

/** Returns null if the log needs no recovery, or if that is not known yet. */
export function planRecovery({ log, report, replicas }: JudgedLog): RecoveryPlan | null {
  if (report !== undefined) return log.phase === 'live' ? planFromLeader(report.leader, replicas) : null;
  if (log.phase !== 'live' && log.phase !== 'deleting') return null;
  // This count includes voters whose files are gone, which `replicas` omits.
  const voterCount = log.configured.voters.length;
  const living = replicas.filter(({ isAlive, isRemoved }) => isAlive && !isRemoved);
  const voters = living.filter(({ votes }) => votes);
  // The removal of the missing nodes is enough if nothing else is wrong.
  const downCount = replicas.filter(({ votes }) => votes).length - voters.length;
  const lacksOnlyNodes = downCount * 2 >= voterCount && voters.every(({ found }) => found === undefined);
  // A log of a topic cannot be deleted and undeleted alone, so it is recovered here after that removal.
  const awaitsRemoval = replicas.some(({ votes, isAlive, isRemoved }) => votes && !isAlive && !isRemoved);
  if (lacksOnlyNodes && (log.settings.series === undefined || awaitsRemoval || voters.length === 0))
    return null;
  const usable = voters.filter(({ found }) => found?.isLost !== true);
  // A replica that has stopped after a failed write continues after a restart.
  if (!usable.every(hasEnd) || usable.some(({ found }) => found?.kind === 'stopped')) return null;
  const canWin = (candidate: EndedReplica): boolean =>
    (candidate.found === undefined || voterCount === 1) &&
    usable.filter((voter) => compareEnds(voter, candidate) <= 0).length * 2 > voterCount;
  if (usable.some(canWin)) return null;
  if (log.phase === 'deleting') return { source: null, isDeleting: true };
  const source = chooseSource(replicas);
  return source === null && voterCount === 1 ? null : { source };
}

/** If all of several voters have lost an entry, its readers wait for a repair until that loss is accepted. */
function planFromLeader(leader: Id, replicas: readonly JudgedReplica[]): RecoveryPlan | null {
  const voters = replicas.filter(({ votes }) => votes);
  const source = voters.filter(hasEnd).find(({ nodeId }) => nodeId === leader);
  return voters.length > 1 && source?.isBeyondRepair === true ? { source, hasLeader: true } : null;
}

/** Returns the living replica with the newest entries, and among those the one with the fewest damaged entries. */
export function chooseSource(replicas: readonly JudgedReplica[]): EndedReplica | null {
  const [source = null] = replicas
    .filter(({ isAlive, isRemoved }) => isAlive && !isRemoved)
    .filter(hasEnd)
    .sort((a, b) => compareEnds(b, a) || faultCount(a) - faultCount(b));
  return source;
}

/** Tells the operator what the recovery does. */
export function describeRecovery({ source, isDeleting, hasLeader }: RecoveryPlan): string {
  if (isDeleting) return 'the log is being deleted, so its deletion is completed';
  if (source === null)
    return 'no replica is readable, so the log is deleted, and its files are kept in set-aside/';
  const { found } = source;
  const damage = found?.kind === 'damaged' ? ` (${found.detail})` : '';
  const later = hasLeader
    ? 'It refuses writes during the recovery, and keeps those that it acknowledges until then'
    : 'Later records are lost, even if they were acknowledged';
  return (
    `the log continues under a new log_uid at offset ${source.end.nextOffset}, from the replica on ${source.node}${damage}. ` +
    `${later}. The other replicas are kept in set-aside/`
  );
}

function hasEnd(replica: JudgedReplica): replica is EndedReplica {
  return replica.end !== undefined;
}

/** Orders replicas as an election does. Only the greatest is certain to have every committed entry of the others. */
function compareEnds({ end: a }: EndedReplica, { end: b }: EndedReplica): number {
  return a.term - b.term || a.index - b.index;
}

function faultCount({ found }: JudgedReplica): number {
  return found === undefined ? 0 : found.ranges.reduce((sum, [first, last]) => sum + last - first + 1, 1);
}

// Applies the status of the logs (status.ts) to membership changes: what a new server must wait for before it
// is ready, and what each log would have left if a node were removed.
import type { Catalog } from './catalog.ts';
import { hasLastingDamage, names } from './diagnosis.ts';
import { memberOn } from './members.ts';
import { copiesAsked, countReplicas, isFull, serversOf, votersOfCopies } from './placement.ts';
import { hasRecords, judgeLog } from './status.ts';
import type { JudgedLog, LogStatus, StatusSight } from './status.ts';
import type { CatalogLog, Id } from './types.ts';
import { ownVotersWished } from './wishes.ts';

/** A log that has fewer in-sync replicas than it could have. */
export interface Shortfall {
  readonly log: CatalogLog;
  /** A human-readable description. */
  readonly reason: string;
  /** Why waiting may not help, or null if the missing replicas can catch up. */
  readonly obstacle: 'no majority' | 'no leader' | 'damaged source' | null;
}

/**
 * Returns the logs that have fewer in-sync replicas than are both configured and possible, on whichever nodes
 * they are stored. `self` is the calling server. `isThere` returns true for a node that is not known to be
 * down.
 */
export function shortfalls(
  catalog: Catalog,
  sight: StatusSight,
  self: Id,
  isThere: (nodeId: Id) => boolean,
): Shortfall[] {
  const loads = countReplicas(catalog);
  const servers = serversOf(catalog).filter(({ nodeId }) => isThere(nodeId));
  return [...catalog.logs.values()].flatMap((log) => {
    if (log.phase !== 'live') return [];
    const judged = judgeLog(catalog, sight, log);
    const hosts = servers.filter((node) => memberOn(log, node.nodeId) !== null || !isFull(node, loads));
    const wanted = log === catalog.own ? ownVotersWished(hosts.length) : copiesAsked(catalog, log.settings);
    // A replica is never moved off a full disk, so it is not waited for. The caller's own replica is waited
    // for even then, because the caller is meant to replace another node.
    const stuck = judged.replicas.filter(({ nodeId, disk, isCurrent }) => {
      return disk !== undefined && !isCurrent && nodeId !== self;
    });
    const possible = Math.min(wanted, hosts.length) - stuck.length;
    const filled = judged.replicas.filter(hasRecords);
    // A learner that has caught up counts, unless the log needs its vote to survive the loss of a node.
    const voting = filled.filter(({ votes }) => votes);
    if (filled.length >= possible && voting.length >= votersOfCopies(possible)) return [];
    const count = filled.length < possible ? filled.length : voting.length;
    const reason = `${log.name} has ${count} of ${possible} replicas in sync`;
    return [{ log, reason, obstacle: obstacleOf(judged, isThere) }];
  });
}

function obstacleOf({ report, replicas }: JudgedLog, isThere: (id: Id) => boolean): Shortfall['obstacle'] {
  const voters = replicas.filter(({ votes }) => votes);
  if (report !== undefined) return voters.some(hasLastingDamage) ? 'damaged source' : null;
  const there = voters.filter(({ nodeId, isRemoved }) => !isRemoved && isThere(nodeId));
  return there.length * 2 > voters.length ? 'no leader' : 'no majority';
}

/** What a log would have left without one node. */
export interface Remainder {
  readonly log: string;
  /** The remaining nodes whose replicas have all of the log's records. */
  readonly left: readonly string[];
  /** Why the log cannot do without that node, or '' if it can. */
  readonly danger: string;
}

/** Returns a `Remainder` for each log that has a replica on the named node. */
export function remainders(logs: readonly LogStatus[], node: string): Remainder[] {
  return logs.flatMap(({ name, leader, replicas, isDeleted }) => {
    const going = replicas.find((replica) => replica.node === node && !replica.isRemoved);
    if (isDeleted || going === undefined) return [];
    const others = replicas.filter((replica) => replica !== going);
    const whole = others.filter(hasRecords);
    const voters = others.filter(({ votes }) => votes);
    const slow = voters.filter(({ isCurrent, fault }) => !isCurrent || fault === 'stopped');
    // The departing node counts toward the quorum size until the other voters have agreed to remove it.
    const keepsMajority = (voters.length - slow.length) * 2 > voters.length + 1;
    let danger = '';
    if (going.votes && voters.length === 0) {
      danger = `${node} has the only vote of ${name}`;
    } else if (leader === '') {
      danger = `${name} has no leader, so it is unknown which of its replicas are in sync`;
    } else if (whole.length === 0) {
      danger = `${name} would have no in-sync replica`;
    } else if (going.votes && !keepsMajority) {
      const why = slow.length > 0 ? `${names(slow)} down or behind` : 'only two voters';
      danger = `${name} would have no majority, with ${why}`;
    }
    return [{ log: name, left: whole.map((replica) => replica.node), danger }];
  });
}

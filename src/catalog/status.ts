// The verdict on each log: how many whole replicas it has, whether it can be written, and what is wrong.
// Probes, `cluster status`, the dashboard, the metrics and `cluster remove` all ask here; none judges by
// itself. The wording is in diagnosis.ts, and what follows for a node that comes or goes in safety.ts.
//
// Invariant: what is not known counts against a replica. One whose node has not answered is not whole.
import type { Catalog } from './catalog.ts';
import { diagnose } from './diagnosis.ts';
import { holdersOf } from './members.ts';
import { replicationShown } from './placement.ts';
import type { Health } from './placement.ts';
import { describeRecovery, planRecovery } from './recovery.ts';
import type { ReplicaEnd } from './recovery.ts';
import type { CatalogLog, Id } from './types.ts';
import { isAlive } from './wishes.ts';

/** What the leader of a log says of it. */
export interface LogReport {
  /** Its node. */
  readonly leader: Id;
  readonly voters: readonly number[];
  readonly learners: readonly number[];
  /** How many committed entries each replica lacks; one that is missing here is not heard. */
  readonly behind: ReadonlyMap<number, number>;
  /** Replicas that lack what was committed a few seconds ago. The previous release does not say. */
  readonly lagging?: readonly number[] | undefined;
  /** Why the leader would refuse a record now, apart from its disk and the log's own rules. */
  readonly refusal?: string | undefined;
}

/** What a node has found wrong with one of its replicas. */
export interface ReplicaFault {
  readonly uid: Id;
  readonly replicaId: number;
  /** A damaged replica still takes entries; a stopped one does not. */
  readonly kind: 'damaged' | 'stopped';
  readonly detail: string;
  /** It is stopped because files or entries are missing or unreadable, and not because a write has failed. */
  readonly isLost?: boolean;
  /** First and last index of each damaged stretch. */
  readonly ranges: readonly (readonly [number, number])[];
}

/** A disk without room. As a leader its node refuses records. */
export interface FullDisk {
  readonly reason: string;
  /** Even the reserve is used up, so it takes no entries as a follower either. */
  readonly isExhausted: boolean;
}

export interface StatusSight {
  readonly health: Health;
  /** By uid; a log without one has no leader that could be asked. */
  readonly reports: ReadonlyMap<Id, LogReport>;
  /** By the uid of the log. */
  readonly faults?: ReadonlyMap<Id, readonly ReplicaFault[]>;
  /** By the uid of the log. */
  readonly ends?: ReadonlyMap<Id, readonly ReplicaEnd[]>;
  /** By node. */
  readonly fullDisks?: ReadonlyMap<Id, FullDisk>;
  /** For how long a node has been silent, and after which silence it is replaced (`Planner`). */
  silentMs(nodeId: Id): number;
  patienceMs(nodeId: Id): number;
  /**
   * The time since any node heard from a node that is down. Unlike `silentMs`, it does not restart with a new leader of
   * the catalog. Null if no node has heard from it since its own startup.
   */
  downMs?(nodeId: Id): number | null;
}

export interface ReplicaStatus {
  /** Name of its node. */
  readonly node: string;
  readonly votes: boolean;
  readonly isAlive: boolean;
  /** Its node is no member any more, and cannot come back. Another one may have its name. */
  readonly isRemoved: boolean;
  /** Committed entries that it lacks; null = unknown. */
  readonly behind: number | null;
  /** It has what was committed a few seconds ago. */
  readonly isCurrent: boolean;
  /** Why it is not whole even when it is current; '' = nothing is known. */
  readonly fault: '' | 'damaged' | 'stopped' | 'disk full';
  /** Every voter shares its damage, so waiting does not help. */
  readonly isBeyondRepair?: true;
}

export interface LogStatus {
  readonly name: string;
  /** Name of the node that leads it; "" = none. */
  readonly leader: string;
  readonly replicas: readonly ReplicaStatus[];
  /** Whole replicas: they vote, are current and have no fault. */
  readonly copies: number;
  readonly copiesWished: number;
  /** Its number of replicas follows the cluster's size. */
  readonly hasDefaultReplication?: true;
  /** Would its leader take a record now? A used-up budget or a closed stream does not count. */
  readonly isServed: boolean;
  /** It is listed only because its end is uncertain. */
  readonly isDeleted: boolean;
  /** What stops writes, or what waiting or the cluster can mend; "" = all is well. */
  readonly problem: string;
  /** What the cluster does about it, or what a person can do. */
  readonly remedy: string;
  /** What is worth knowing, and no reason to wait. */
  readonly note: string;
  /** What `sidelog cluster recover` would do about lost or damaged replicas. Absent if the log needs no such recovery. */
  readonly recovery?: string;
}

/** A replica with the facts from which its status follows. */
export interface JudgedReplica extends ReplicaStatus {
  readonly nodeId: Id;
  readonly found: ReplicaFault | undefined;
  readonly disk: FullDisk | undefined;
  readonly end: ReplicaEnd | undefined;
}

/** A log before its state is put into words. */
export interface JudgedLog {
  readonly log: CatalogLog;
  readonly report: LogReport | undefined;
  readonly replicas: readonly JudgedReplica[];
  readonly copies: number;
  readonly copiesWished: number;
}

/** Where the leader does not say who lags, a replica that lacks more entries than this does. */
const BEHIND_MAX = 1000;

/** `$cluster` and all logs that are not deleted, by name; and those deleted without a seal. */
export function statusOf(catalog: Catalog, sight: StatusSight): LogStatus[] {
  const listed = [...catalog.logs.values()].filter(isListed);
  listed.sort((a, b) => (a.name < b.name ? -1 : 1));
  return listed.map((log) => logStatus(catalog, sight, log));
}

function isListed({ phase, deletion }: CatalogLog): boolean {
  return phase === 'deleted' ? deletion?.sealedBy.length === 0 && !deletion.isRecovered : phase !== 'gone';
}

function logStatus(catalog: Catalog, sight: StatusSight, log: CatalogLog): LogStatus {
  const judged = judgeLog(catalog, sight, log);
  const { report, replicas, copies, copiesWished } = judged;
  const plan = planRecovery(judged);
  const { problem, remedy, note, stopsWrites } = diagnose(catalog, sight, judged, plan);
  return {
    name: log.name,
    leader: report === undefined ? '' : nameOf(catalog, report.leader),
    replicas: replicas.map(({ nodeId: _nodeId, found: _found, disk: _disk, end: _end, ...shown }) => shown),
    copies,
    copiesWished,
    ...(log.settings.replication === 0 && log !== catalog.own && { hasDefaultReplication: true }),
    isServed: log.phase === 'live' && !stopsWrites,
    isDeleted: log.phase === 'deleted',
    problem,
    remedy,
    note,
    ...(plan !== null && log !== catalog.own && { recovery: describeRecovery(plan) }),
  };
}

export function judgeLog(catalog: Catalog, sight: StatusSight, log: CatalogLog): JudgedLog {
  const report = sight.reports.get(log.uid);
  const voters = report?.voters ?? log.configured.voters;
  const faults = sight.faults?.get(log.uid) ?? [];
  const counts = (replicaId: number): boolean =>
    voters.includes(replicaId) || log.members.some((member) => member.replicaId === replicaId);
  const holders = holdersOf(log).filter(({ replicaId }) => counts(replicaId));
  const replicas = holders.map(({ replicaId, nodeId }): JudgedReplica => {
    const behind = report?.behind.get(replicaId) ?? null;
    const isHeard = behind !== null && isAlive(sight.health, nodeId);
    const found = faults.find((fault) => fault.replicaId === replicaId);
    const disk = sight.fullDisks?.get(nodeId);
    const isBeyondRepair = found?.kind === 'damaged' && !canRepair(found, voters, faults);
    return {
      node: nameOf(catalog, nodeId),
      votes: voters.includes(replicaId),
      isAlive: isAlive(sight.health, nodeId),
      behind,
      isRemoved: catalog.nodes.get(nodeId)?.standing === 'removed',
      isCurrent: isHeard && !(report?.lagging?.includes(replicaId) ?? behind > BEHIND_MAX),
      fault: found?.kind ?? (disk === undefined ? '' : 'disk full'),
      ...(isBeyondRepair && { isBeyondRepair }),
      nodeId,
      found,
      disk,
      end: sight.ends?.get(log.uid)?.find((end) => end.replicaId === replicaId),
    };
  });
  const votersWished = log.members.filter(({ votes }) => votes).length;
  const asked = log.uid === catalog.logUid ? 0 : replicationShown(catalog, log.settings);
  const copies = replicas.filter(isWhole).length;
  return { log, report, replicas, copies, copiesWished: Math.max(votersWished, asked) };
}

/** Whether some damaged stretch may be intact on another voter. If none is, no replica can be better. */
function canRepair(fault: ReplicaFault, voters: readonly number[], all: readonly ReplicaFault[]): boolean {
  const rangesOf = (replicaId: number) => all.find((one) => one.replicaId === replicaId)?.ranges ?? [];
  return fault.ranges.some(([first, last]) =>
    voters.some((voter) => rangesOf(voter).every(([from, to]) => to < first || from > last)),
  );
}

export function isWhole({ votes, isCurrent, fault }: ReplicaStatus): boolean {
  return votes && isCurrent && fault === '';
}

/** It has all records that can be had, even if its disk has no room for more. */
export function hasRecords({ isCurrent, fault, isBeyondRepair }: ReplicaStatus): boolean {
  return isCurrent && (fault === '' || fault === 'disk full' || isBeyondRepair === true);
}

function nameOf(catalog: Catalog, nodeId: Id): string {
  return catalog.nodes.get(nodeId)?.name ?? nodeId.slice(0, 8);
}

// The cluster as a person wants to read it at 3 a.m.: for each log who leads, who lags, whether it has fewer copies than
// wished and why, and what the cluster is doing about it.
import type { Catalog } from './catalog.ts';
import { holdersOf, memberOn } from './members.ts';
import { pickServers, replicationShown, serversOf } from './placement.ts';
import type { Health } from './placement.ts';
import type { CatalogLog, Id } from './types.ts';
import { hasMajority, isAlive } from './wishes.ts';

/** What the leader of a log says of it. */
export interface LogReport {
  /** Its node. */
  readonly leader: Id;
  readonly voters: readonly number[];
  readonly learners: readonly number[];
  /** How many committed entries each replica lacks; one that is missing here is not heard. */
  readonly behind: ReadonlyMap<number, number>;
}

export interface StatusSight {
  readonly health: Health;
  /** By uid; a log without one has no leader that could be asked. */
  readonly reports: ReadonlyMap<Id, LogReport>;
  /** For how long a node has been silent, and after which silence it is replaced, in milliseconds (`Planner`). */
  silentMs(nodeId: Id): number;
  patienceMs(nodeId: Id): number;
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
}

export interface LogStatus {
  readonly name: string;
  /** Name of the node that leads it; "" = none. */
  readonly leader: string;
  readonly replicas: readonly ReplicaStatus[];
  /** Replicas that vote, are alive and lack little. */
  readonly copies: number;
  readonly copiesWished: number;
  /** Can it be written? */
  readonly isServed: boolean;
  /** It is listed only because its end is uncertain. */
  readonly isDeleted: boolean;
  /** What is not as it should be; "" = all is well. */
  readonly problem: string;
  /** What the cluster does about it, or what a person can do. */
  readonly remedy: string;
}

/** A replica that lacks more entries than this is no copy yet. */
const BEHIND_MAX = 1000;

/** `$cluster` and all logs that are not deleted, by name; and those deleted without a seal. */
export function statusOf(catalog: Catalog, sight: StatusSight): LogStatus[] {
  const logs = [...catalog.logs.values()].filter((log) => log.phase !== 'gone' && (log.phase !== 'deleted' || log.deletion!.sealedBy.length === 0));
  return logs.sort((a, b) => (a.name < b.name ? -1 : 1)).map((log) => logStatus(catalog, sight, log));
}

function logStatus(catalog: Catalog, sight: StatusSight, log: CatalogLog): LogStatus {
  const report = sight.reports.get(log.uid);
  const voters = report?.voters ?? log.configured.voters;
  const replicas = holdersOf(log)
    .filter(({ replicaId }) => voters.includes(replicaId) || log.members.some((member) => member.replicaId === replicaId))
    .map(({ replicaId, nodeId }) => ({
      node: nameOf(catalog, nodeId), votes: voters.includes(replicaId), isAlive: isAlive(sight.health, nodeId), behind: report?.behind.get(replicaId) ?? null,
      isRemoved: catalog.nodes.get(nodeId)?.standing === 'removed',
    }));
  const isWhole = (one: ReplicaStatus): boolean => one.votes && one.isAlive && one.behind !== null && one.behind <= BEHIND_MAX;
  const copies = replicas.filter(isWhole).length;
  const votersWished = log.members.filter(({ votes }) => votes).length;
  const copiesWished = log.uid === catalog.logUid ? votersWished : Math.max(votersWished, replicationShown(catalog, log.settings));
  const [problem, remedy] = explain(catalog, sight, log, { replicas, copies, copiesWished, isLed: report !== undefined });
  return {
    name: log.name, leader: report === undefined ? '' : nameOf(catalog, report.leader), replicas, copies, copiesWished,
    isServed: report !== undefined && log.phase === 'live', isDeleted: log.phase === 'deleted', problem, remedy,
  };
}

function nameOf(catalog: Catalog, nodeId: Id): string {
  return catalog.nodes.get(nodeId)?.name ?? nodeId.slice(0, 8);
}

interface Figures {
  readonly replicas: readonly ReplicaStatus[];
  readonly copies: number;
  readonly copiesWished: number;
  readonly isLed: boolean;
}

/** The first thing that is wrong, and what helps. */
function explain(catalog: Catalog, sight: StatusSight, log: CatalogLog, figures: Figures): [string, string] {
  const { replicas, copies, copiesWished, isLed } = figures;
  const voters = replicas.filter(({ votes }) => votes);
  const gone = voters.filter((one) => !one.isAlive);
  if (log.phase === 'deleted') return ['it was deleted without its leader: where it ends is uncertain', 'until it expires it can be restored, perhaps without its last records'];
  if (log.phase === 'founding') return ['it is being founded', `${names(voters)} begin it; living servers are tried next`];
  if (gone.length * 2 >= voters.length) {
    const wait = gone.every(({ isRemoved }) => isRemoved) ? 'a removed or replaced node cannot come back' : `bring ${gone.length === 1 ? 'it' : 'one of them'} back; if that is impossible`;
    const remedy = `${wait}: sidelog ${log !== catalog.own && hasMajority(sight.health, catalog.own) ? `cluster recover ${log.name}` : 'recover'}`;
    return [`no majority: ${names(gone)} silent, ${voters.length - gone.length} of ${voters.length} voters left`, remedy];
  }
  if (!isLed) return ['no leader is known', `an election takes about a second; if this stays, read the messages of ${names(voters)}`];
  if (log.phase === 'deleting') return ['it is being deleted', 'its leader writes the last entry'];
  if (voters.length > 1 && copiesWished === 1) return ['it is going down to one copy', 'the one that stays is read and repaired first'];
  if (copies >= copiesWished && voters.length === 2) return [`it stops without either of ${names(voters)}`, 'another server gets a copy as soon as it joins'];
  if (copies >= copiesWished) return ['', ''];
  const silent = log.members.find(({ nodeId }) => !isAlive(sight.health, nodeId));
  if (silent !== undefined) return [`${nameOf(catalog, silent.nodeId)} is silent for ${span(sight.silentMs(silent.nodeId))}`, replacement(catalog, sight, log, silent.nodeId)];
  const slow = replicas.filter((one) => !one.isRemoved && (one.behind === null || one.behind > (one.votes ? BEHIND_MAX : 0)));
  const unheard = slow.filter(({ behind }) => behind === null);
  if (unheard.length > 0) return [`its leader does not hear ${names(unheard)}`, `if this stays, read the messages of ${names(unheard)}`];
  if (slow.length > 0) return [`${names(slow)} lacks ${slow[0]!.behind} entries`, 'it is catching up'];
  if (serversOf(catalog).length < copiesWished) {
    return [`${copiesWished} copies need ${copiesWished} servers, there are ${serversOf(catalog).length}`, 'another server gets a copy as soon as it joins'];
  }
  return ['its voters are being changed', `if this takes more than seconds, read the messages of ${names(voters)}`];
}

/** What becomes of the replica on a silent node. */
function replacement(catalog: Catalog, sight: StatusSight, log: CatalogLog, nodeId: Id): string {
  const name = nameOf(catalog, nodeId);
  const anew = `a server that joins as ${name} with an empty disk takes its place at once`;
  if (memberOn(log, nodeId) === null) return anew;
  const spare = pickServers(catalog, sight.health, new Map(), 1, log.members.map((member) => member.nodeId));
  if (spare.length === 0) return `no other server is free; ${anew}`;
  return `another server takes its place in ${span(Math.max(0, sight.patienceMs(nodeId) - sight.silentMs(nodeId)))}; ${anew}`;
}

/** Their nodes, for people. */
export function names(replicas: readonly ReplicaStatus[]): string {
  return replicas.map(({ node, isRemoved }) => (isRemoved ? `the former ${node}` : node)).join(', ');
}

/** Rounded down to the largest unit. */
function span(ms: number): string {
  const minutes = Math.floor(ms / 60_000);
  if (minutes >= 120) return `${Math.floor(minutes / 60)} h`;
  return minutes >= 1 ? `${minutes} min` : `${Math.floor(ms / 1000)} s`;
}

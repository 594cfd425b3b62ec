// Describes what is wrong with a log (status.ts) and how to fix it. Only the first matching cause is
// reported. Causes that stop writes are checked first, then causes that leave the log with too few in-sync
// replicas.
//
// A "problem" either stops writes, or can be resolved by waiting or by the cluster. Scripts wait for problems
// to clear. Everything else must be a "note", or a rolling upgrade would wait forever.
import { KAFKA_GROUPS_LOG } from '../wire/hidden-logs.ts';
import type { Catalog } from './catalog.ts';
import { memberOn } from './members.ts';
import { pickServers, serversOf } from './placement.ts';
import type { RecoveryPlan } from './recovery.ts';
import type { JudgedLog, JudgedReplica, ReplicaStatus, StatusSight } from './status.ts';
import type { CatalogLog } from './types.ts';
import { hasMajority } from './wishes.ts';
import { shellWord } from '../wire/shell-word.ts';

export interface Finding {
  readonly problem: string;
  readonly remedy: string;
}

interface Diagnosis extends Finding {
  readonly note: string;
  readonly stopsWrites: boolean;
}

export const NO_FINDING: Finding = { problem: '', remedy: '' };
export const MAKE_ROOM = 'free some space there, or trim or delete logs';
export const RECOVER_CLUSTER = 'stop all nodes, and run sidelog recover on the one with the most data';

const DELETED_NOTE =
  'it was deleted without its leader: until it expires it can be restored, perhaps without its last records';

export function diagnose(
  catalog: Catalog,
  sight: StatusSight,
  judged: JudgedLog,
  plan: RecoveryPlan | null,
): Diagnosis {
  if (judged.log.phase === 'deleted') return { ...NO_FINDING, note: DELETED_NOTE, stopsWrites: true };
  const lacksNodes = judged.replicas.some(({ votes }) => votes) && lacksMajority(judged.replicas);
  const needsRecovery = plan !== null && !plan.hasLeader && !lacksNodes;
  const outage = needsRecovery ? lossOf(catalog, judged) : outageOf(catalog, sight, judged);
  const finding = outage ?? weaknessOf(catalog, sight, judged) ?? NO_FINDING;
  const isAcceptable = plan?.hasLeader === true && judged.log !== catalog.own;
  const advice = isAcceptable ? `; to accept the loss: ${recoverCommandFor(judged.log)}` : '';
  return { ...finding, note: lastingDamage(judged.replicas) + advice, stopsWrites: outage !== null };
}

/** Whether at least half of the voters are down. */
export function lacksMajority(replicas: readonly ReplicaStatus[]): boolean {
  const voters = replicas.filter(({ votes }) => votes);
  return voters.filter(({ isAlive }) => !isAlive).length * 2 >= voters.length;
}

/** Explains why the log accepts no records. Returns null if it accepts them. */
function outageOf(catalog: Catalog, sight: StatusSight, judged: JudgedLog): Finding | null {
  const { log, report, replicas } = judged;
  const voters = replicas.filter(({ votes }) => votes);
  const isMajorityLost = (lost: readonly JudgedReplica[]): boolean => lost.length * 2 >= voters.length;
  if (log.phase === 'founding') {
    const remedy = `${names(voters)} create it; if they do not answer, other servers are tried`;
    return { problem: 'it is being created', remedy };
  }
  const down = voters.filter(({ isAlive }) => !isAlive);
  if (lacksMajority(replicas)) {
    const left = `${voters.length - down.length} of ${voters.length} voters left`;
    const remedy = wayBack(catalog, sight, log, down);
    return { problem: `no majority: ${names(down)} down, ${left}`, remedy };
  }
  const stuck = voters.filter(({ fault, disk }) => fault === 'stopped' || disk?.isExhausted === true);
  if (stuck[0] !== undefined && isMajorityLost([...new Set([...down, ...stuck])])) return faultOf(stuck[0]);
  if (report === undefined) {
    const remedy = `an election takes about a second; if this persists, read the logs of ${names(voters)}`;
    const faulty = voters.find(({ fault }) => fault !== '');
    const cause = faulty === undefined ? '' : `; ${faultOf(faulty).problem}`;
    return { problem: `no leader is known${cause}`, remedy };
  }
  if (log.phase === 'deleting') {
    return { problem: 'it is being deleted', remedy: 'its leader writes the last entry' };
  }
  const leader = replicas.find(({ nodeId }) => nodeId === report.leader);
  if (report.refusal) {
    const remedy = `if this persists, read the log of ${leader?.node ?? 'its leader'}`;
    return { problem: `its leader accepts no records: ${report.refusal}`, remedy };
  }
  // The catalog's log is exempt: its entries are small and may use the disk reserve.
  if (leader?.disk !== undefined && log !== catalog.own) {
    return { problem: `its leader ${leader.node} refuses records: ${leader.disk.reason}`, remedy: MAKE_ROOM };
  }
  return null;
}

/** Explains why the replicas on the living nodes cannot elect a leader. */
function lossOf(catalog: Catalog, { log, replicas }: JudgedLog): Finding {
  const voters = replicas.filter(({ votes }) => votes);
  const down = voters.filter(({ isAlive }) => !isAlive);
  const missingCount = log.configured.voters.length - voters.length;
  const causes = voters.flatMap((voter) => (voter.found === undefined ? [] : faultOf(voter).problem));
  if (missingCount > 0) causes.push(`the files of ${missingCount} of its voters are gone`);
  if (down.length > 0) causes.push(`${names(down)} down`);
  const command = log === catalog.own ? RECOVER_CLUSTER : recoverCommandFor(log);
  const isRepairable = voters.some((voter) => voter.fault === 'damaged' && !hasLastingDamage(voter));
  const repair = isRepairable ? 'wait for the replicas to repair each other; if this persists: ' : '';
  const first = down.length > 0 ? `bring ${names(down)} back; if that is impossible: ` : repair;
  return { problem: `no leader can be elected: ${causes.join('; ')}`, remedy: first + command };
}

function recoverCommandFor({ name }: CatalogLog): string {
  return `sidelog cluster recover ${shellWord(name)}`;
}

function wayBack(catalog: Catalog, sight: StatusSight, log: CatalogLog, down: JudgedReplica[]): string {
  const isCatalogUp = log !== catalog.own && hasMajority(sight.health, catalog.own);
  // No command can name the coordinator's log. It is replaced once its nodes are removed (plan.ts).
  const recovery =
    log.name === KAFKA_GROUPS_LOG ? 'sidelog cluster remove --force NODE' : recoverCommandFor(log);
  const command = isCatalogUp ? recovery : 'sidelog recover';
  if (down.every(({ isRemoved }) => isRemoved)) {
    return `a removed or replaced node cannot rejoin: ${command}`;
  }
  return `bring ${down.length === 1 ? 'it' : 'one of them'} back; if that is impossible: ${command}`;
}

/**
 * Explains why a writable log tolerates fewer node failures than it should. Returns null if it is healthy.
 */
function weaknessOf(catalog: Catalog, sight: StatusSight, judged: JudgedLog): Finding | null {
  const { log, replicas, copiesWished } = judged;
  const voters = replicas.filter(({ votes }) => votes);
  // Damage that cannot be repaired is a note, although such a replica is not counted as whole.
  const lasting = voters.filter((voter) => hasLastingDamage(voter) && voter.isCurrent && !voter.disk);
  const copies = judged.copies + lasting.length;
  const joins = 'start another server: it gets a replica as soon as it joins';
  if (voters.length > 1 && copiesWished === 1) {
    const remedy = 'the one that stays is read and repaired first';
    return { problem: 'it is going down to one replica', remedy };
  }
  if (copies >= copiesWished && copies === voters.length) {
    if (voters.length !== 2) return null;
    return { problem: `it stops without either of ${names(voters)}`, remedy: joins };
  }
  const present = replicas.filter(({ isRemoved }) => !isRemoved);
  // Every node has a replica of the catalog, but only its voters matter.
  const needed = present.filter(({ votes, nodeId }) => {
    return votes || log !== catalog.own || memberOn(log, nodeId)?.votes === true;
  });
  const down = needed.find(({ isAlive }) => !isAlive);
  if (down !== undefined) {
    const downMs = sight.downMs?.(down.nodeId);
    const time = `${downMs === null ? 'at least ' : ''}${span(downMs ?? sight.silentMs(down.nodeId))}`;
    const problem = `${down.node} has been down for ${time}`;
    return { problem, remedy: replacement(catalog, sight, judged, down) };
  }
  const faulty = needed.find((one) => (hasLastingDamage(one) ? one.disk !== undefined : one.fault !== ''));
  if (faulty !== undefined)
    return faultOf(hasLastingDamage(faulty) ? { ...faulty, fault: 'disk full' } : faulty);
  const lag = lagOf(needed);
  if (lag !== null) return lag;
  const servers = serversOf(catalog).length;
  if (servers < copiesWished) {
    const problem = `${copiesWished} replicas need ${copiesWished} servers, but the cluster has ${servers}`;
    return { problem, remedy: joins };
  }
  const remedy = `if this takes more than seconds, read the logs of ${names(voters)}`;
  return { problem: 'its voters are being changed', remedy };
}

function faultOf({ node, fault, found, disk }: JudgedReplica): Finding {
  if (fault === 'damaged') {
    const remedy = 'it is being repaired from another replica';
    return { problem: `the replica on ${node} is damaged: ${found?.detail}`, remedy };
  }
  if (fault === 'stopped') {
    const remedy = `if this persists, read the log of ${node}`;
    return { problem: `the replica on ${node} accepts no entries: ${found?.detail}`, remedy };
  }
  return { problem: `${node} has no room for records: ${disk?.reason}`, remedy: MAKE_ROOM };
}

function lagOf(replicas: readonly JudgedReplica[]): Finding | null {
  const unheard = replicas.filter(({ behind }) => behind === null);
  const lagging = replicas.filter(({ isCurrent }) => !isCurrent);
  const [first] = lagging;
  if (first === undefined) return null;
  const source = replicas.find(hasLastingDamage);
  if (source !== undefined && lagging.every(({ votes }) => !votes)) {
    const { node, found } = source;
    const isSoleVoter = replicas.filter(({ votes }) => votes).length === 1;
    const command = isSoleVoter
      ? `stop ${node}, and run sidelog verify --accept-loss`
      : 'sidelog cluster recover';
    return {
      problem: `${names(lagging)} cannot be filled past the damage on ${node}: ${found?.detail}`,
      remedy:
        `accept the loss (${command}), which keeps the intact records; ` +
        'below active version 9, trim the log past the end of the damaged segment (sidelog log trim)',
    };
  }
  if (unheard.length > 0) {
    const remedy = `if this persists, read the log of ${names(unheard)}`;
    return { problem: `its leader gets no response from ${names(unheard)}`, remedy };
  }
  return { problem: `${first.node} lacks ${first.behind} entries`, remedy: 'it is catching up' };
}

/** Whether the replica has damage that every voter shares, so that it cannot be repaired. */
export function hasLastingDamage({ isBeyondRepair }: JudgedReplica): boolean {
  return isBeyondRepair === true;
}

function lastingDamage(replicas: readonly JudgedReplica[]): string {
  const damaged = replicas.filter(hasLastingDamage);
  if (damaged.length === 0) return '';
  return `damage on ${names(damaged)} that no replica can repair: ${damaged[0]?.found?.detail}`;
}

/** Returns the remedy for a replica whose node is down, including when another server will take over. */
function replacement(catalog: Catalog, sight: StatusSight, judged: JudgedLog, down: JudgedReplica): string {
  const { log, copies, copiesWished } = judged;
  const { node, nodeId } = down;
  const state = `writes continue on ${copies} of ${copiesWished} replicas`;
  const advice = `${state}; restart ${node}, or start an empty node under that name`;
  if (memberOn(log, nodeId) === null) return advice;
  const taken = log.members.map((member) => member.nodeId);
  const hasSpare = pickServers(catalog, sight.health, new Map(), 1, taken).length > 0;
  const leftMs = Math.max(0, sight.patienceMs(nodeId) - sight.silentMs(nodeId));
  if (!hasSpare || leftMs === Infinity) return advice;
  return `${advice}; another server takes over in ${span(leftMs)}, or after "sidelog cluster remove ${node}"`;
}

/** Formats the node names of the replicas for a message. */
export function names(replicas: readonly ReplicaStatus[]): string {
  return replicas.map(({ node, isRemoved }) => (isRemoved ? `the former ${node}` : node)).join(', ');
}

/** Formats a duration, rounded down to whole hours, minutes or seconds. */
function span(ms: number): string {
  const minutes = Math.floor(ms / 60_000);
  if (minutes >= 120) return `${Math.floor(minutes / 60)} h`;
  return minutes >= 1 ? `${minutes} min` : `${Math.floor(ms / 1000)} s`;
}

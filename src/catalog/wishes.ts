// Which replicas a log should have next, given who is alive and where there is room. One rule after another, the most
// urgent first; each changes one thing, and the next one is looked at when that has been done.
//
// Invariant: no rule takes a vote away because its node is dead, unless a living one takes its place. A log without a
// living majority is left alone, because nobody could follow a new wish.
import { isScheduleLog } from '../wire/schedules/schedule-log.ts';
import type { Catalog } from './catalog.ts';
import type { MemberWish } from './commands.ts';
import { isChanging, isOnlyVoter, memberOn, votingNodes } from './members.ts';
import { copiesAsked, pickServers, serversOf, votersOfCopies } from './placement.ts';
import type { Health } from './placement.ts';
import { takesReplicas } from './types.ts';
import type { CatalogLog, Id, Member } from './types.ts';

/** What the rules look at. */
export interface Sight {
  readonly catalog: Catalog;
  readonly health: Health;
  /** Replicas by node, with those that are being proposed. */
  readonly loads: Map<Id, number>;
}

/** The members that `log` should have instead of its own; null = it is as it should be, or nothing can be done now. */
export function nextMembers(sight: Sight, log: CatalogLog): readonly MemberWish[] | null {
  if (log.phase !== 'live' || !hasMajority(sight.health, log)) return null;
  return moveAway(sight, log) ?? restAtOne(log) ?? grow(sight, log) ?? shrink(sight, log);
}

export function isAlive(health: Health, nodeId: Id): boolean {
  return health.get(nodeId)?.isAlive === true;
}

export function hasMajority(health: Health, log: CatalogLog): boolean {
  const voters = votingNodes(log);
  return voters.filter((nodeId) => isAlive(health, nodeId)).length * 2 > voters.length;
}

/** An earlier change is not done yet: others vote than should, or a living node has files of a replica that it should not. */
function isMoving(health: Health, log: CatalogLog): boolean {
  return log.phase === 'live' && (isChanging(log) || log.former.some(({ nodeId }) => isAlive(health, nodeId)));
}

/** Replaces a replica whose node is to have none. Without a spare server it stays where it is. */
function moveAway(sight: Sight, log: CatalogLog): readonly MemberWish[] | null {
  const { catalog, health, loads } = sight;
  const leaving = log.members.find(({ nodeId }) => !takesReplicas(catalog.nodes.get(nodeId))) ?? blockedBySoleVoter(log);
  if (leaving === undefined) return null;
  const others = log.members.filter((member) => member !== leaving);
  const [spare] = pickServers(catalog, health, loads, 1, log.members.map(({ nodeId }) => nodeId));
  if (spare !== undefined) return [...others, { nodeId: spare, votes: leaving.votes, replicaId: 0 }];
  return leaving.votes ? passVote(sight, log.members, leaving) : null;
}

/**
 * A move that is reversed wishes a new replica on the node of the old one, which must leave first. A sole voter can
 * leave only if the other wished voters suffice to replace it.
 */
function blockedBySoleVoter(log: CatalogLog): Member | undefined {
  const wished = log.members.filter(({ votes }) => votes);
  if (wished.length > 2) return undefined;
  return wished.find(({ nodeId, replicaId }) => isOnlyVoter(log, nodeId) && !log.configured.voters.includes(replicaId));
}

/** Gives the vote of a replica to a living learner, which keeps the number of copies. */
function passVote({ catalog, health }: Sight, members: readonly Member[], from: Member): MemberWish[] | null {
  const to = members.find(({ votes, nodeId }) => !votes && isAlive(health, nodeId) && takesReplicas(catalog.nodes.get(nodeId)));
  if (to === undefined) return null;
  return members.map((member) => (member === from || member === to ? { ...member, votes: member === to } : member));
}

/** One voter never becomes two (leader-steps.ts), so where a removal leaves such a wish, the second one learns. */
function restAtOne({ members, configured }: CatalogLog): MemberWish[] | null {
  const [only, ...others] = configured.voters;
  const isStuck = others.length === 0 && members.filter(({ votes }) => votes).length === 2 && members.some((member) => member.votes && member.replicaId === only);
  return isStuck ? members.map((member) => ({ ...member, votes: member.replicaId === only })) : null;
}

/** More copies, where fewer are there than were asked for; and more votes, as soon as there are copies for them. */
function grow({ catalog, health, loads }: Sight, log: CatalogLog): readonly MemberWish[] | null {
  const missing = copiesAsked(catalog, log.settings) - log.members.length;
  const picked = missing <= 0 ? [] : pickServers(catalog, health, loads, missing, log.members.map(({ nodeId }) => nodeId));
  const members: MemberWish[] = [...log.members, ...picked.map((nodeId) => ({ nodeId, votes: false, replicaId: 0 }))];
  const votersMax = votersOfCopies(Math.min(members.length, copiesAsked(catalog, log.settings)));
  const voting = withVotes(members, votersMax, ({ nodeId }) => isAlive(health, nodeId) && takesReplicas(catalog.nodes.get(nodeId)));
  return picked.length > 0 || voting !== members ? voting : null;
}

/** `members` with votes for learners until `count` vote; as they are when there are not enough that may. */
function withVotes(members: readonly MemberWish[], count: number, mayVote: (member: MemberWish) => boolean): readonly MemberWish[] {
  const missing = count - members.filter(({ votes }) => votes).length;
  const chosen = members.filter((member) => !member.votes && mayVote(member)).slice(0, Math.max(0, missing));
  if (missing <= 0 || chosen.length < missing) return members;
  return members.map((member) => (chosen.includes(member) ? { ...member, votes: true } : member));
}

/** Fewer copies, because that was asked for, or because too few servers remain for a default of five. */
function shrink({ catalog, health, loads }: Sight, log: CatalogLog): readonly MemberWish[] | null {
  const copies = copiesAsked(catalog, log.settings);
  if (log.members.length <= copies) return null;
  // The lowest stay: the living, then those that are not leaving, then those with room, then voters, then those on the emptiest servers.
  const rank = ({ nodeId, votes }: Member): number => {
    const isLeaving = !takesReplicas(catalog.nodes.get(nodeId));
    const state = !isAlive(health, nodeId) ? 6e9 : isLeaving ? 4e9 : health.get(nodeId)?.freeBytes === 0 ? 2e9 : 0;
    return state + (votes ? 0 : 1e9) + (loads.get(nodeId) ?? 0);
  };
  const kept = [...log.members].sort((a, b) => rank(a) - rank(b)).slice(0, copies);
  const voters = votersOfCopies(copies);
  return kept.map((member, i) => ({ ...member, votes: i < voters }));
}

export const OWN_VOTERS = 3;
/** From this many servers on, `$cluster` has as many voters. */
const OWN_VOTERS_MANY = 5;

/** How many voters `$cluster` should have with so many servers. */
export function ownVotersWished(servers: number): number {
  return servers >= OWN_VOTERS_MANY ? OWN_VOTERS_MANY : votersOfCopies(Math.min(servers, OWN_VOTERS));
}

/**
 * Who votes in `$cluster`: every node has its records anyway, so a voter that `isOut` is replaced without moving data.
 * Null = nothing to change.
 */
export function nextOwnVoters(sight: Sight, isOut: (nodeId: Id) => boolean): readonly MemberWish[] | null {
  const { catalog, health } = sight;
  const { own } = catalog;
  const wished = ownVotersWished(serversOf(catalog).length);
  const mayVote = ({ nodeId }: MemberWish): boolean => isAlive(health, nodeId) && takesReplicas(catalog.nodes.get(nodeId));
  // Learners of zones without a voter come first.
  const zoneOf = ({ nodeId }: Member): string => catalog.nodes.get(nodeId)?.zone ?? '';
  const zones = new Set(own.members.filter(({ votes }) => votes).map(zoneOf));
  const members = [...own.members].sort((a, b) => Number(zones.has(zoneOf(a))) - Number(zones.has(zoneOf(b))));
  const out = members.find(({ votes, nodeId }) => votes && (!takesReplicas(catalog.nodes.get(nodeId)) || isOut(nodeId)));
  const passed = out === undefined ? null : passVote(sight, members, out);
  if (passed !== null) return passed;
  // A node that had the only vote when it was replaced remains a member until it has lost that vote.
  const remaining = members.filter(({ votes, nodeId }) => votes || catalog.nodes.get(nodeId)?.standing !== 'removed');
  if (remaining.length < members.length) return remaining;
  // Of five servers one may leave, although no learner is there to take its vote.
  const leaver = members.find(({ votes, nodeId }) => votes && catalog.nodes.get(nodeId)?.standing === 'leaving');
  if (leaver !== undefined && members.filter(({ votes }) => votes).length > OWN_VOTERS) return members.map((one) => (one === leaver ? { ...one, votes: false } : one));
  const next = withVotes(members, wished, mayVote);
  return next === members ? null : next;
}

/**
 * Moves one replica from the fullest living server to the emptiest, where they differ by more than a quarter and by more
 * than two; null = they are balanced, or something is moving already.
 */
export function balance(sight: Sight): { log: CatalogLog; members: MemberWish[] } | null {
  const { catalog, health, loads } = sight;
  const servers = serversOf(catalog).map(({ nodeId }) => nodeId).filter((nodeId) => isAlive(health, nodeId));
  const load = (nodeId: Id): number => loads.get(nodeId) ?? 0;
  servers.sort((a, b) => load(a) - load(b));
  const from = servers[servers.length - 1];
  if (from === undefined || load(from) - load(servers[0]!) <= Math.max(2, load(from) >> 2)) return null;
  const logs = [...catalog.logs.values()].filter((log) => log.uid !== catalog.logUid);
  if (logs.some((log) => isMoving(health, log))) return null;
  for (const log of logs) {
    // A schedule log moves with its target.
    const moved = isScheduleLog(log.name) ? null : memberOn(log, from);
    if (log.phase !== 'live' || moved === null || !log.members.every(({ nodeId }) => isAlive(health, nodeId))) continue;
    const others = log.members.filter((member) => member !== moved);
    const [to] = pickServers(catalog, health, loads, 1, others.map(({ nodeId }) => nodeId));
    // The best place may be where it is, because of the zones.
    if (to === undefined || to === from || load(from) - load(to) <= 1 || memberOn(log, to) !== null) continue;
    return { log, members: [...others, { nodeId: to, votes: moved.votes, replicaId: 0 }] };
  }
  return null;
}

// What the leader of a log does next for it, as the catalog says: declare it live, change its voters towards the wish one
// by one, write the seal when it is deleted. And what it tells the catalog, because only a leader knows it.
//
// Order of a move: add → caught up → promote → remove; where the one to go is dead: remove → promote. Invariant: no
// change is begun after which no majority of the voters is alive and caught up, unless the wish is forced.
import { isVoter, memberOf } from '../raft/config.ts';
import type { ConfigChange, Configuration, Member as GroupMember } from '../raft/config.ts';
import type { Catalog } from './catalog.ts';
import type { Command } from './commands.ts';
import { votingNodes } from './members.ts';
import type { CatalogLog, Id, Member } from './types.ts';

/** A group as its leader sees it. */
export interface GroupSight {
  /** The newest configuration, which is committed. */
  readonly config: Configuration;
  readonly configIndex: number;
  /** The leader's own replica. */
  readonly self: number;
  isAlive(replicaId: number): boolean;
  /** Alive, and it holds nearly everything that is committed (raft/config-change.ts `isCaughtUp`). */
  isCaughtUp(replicaId: number): boolean;
}

export type LeaderStep =
  /** Propose the command `live`, and ack nothing before it is applied. */
  | { readonly kind: 'declareLive' }
  /** Commit the seal, ack nothing after it, and tell with the command `sealed`. */
  | { readonly kind: 'seal' }
  /** `generation` goes into the new configuration. */
  | { readonly kind: 'change'; readonly change: ConfigChange; readonly generation: number }
  /** Hand over to that voter, because this replica is to go. */
  | { readonly kind: 'transfer'; readonly replicaId: number };

/** Null = there is nothing to do, or somebody has to catch up or come back first. */
export function leaderStep(log: CatalogLog, group: GroupSight): LeaderStep | null {
  if (log.phase === 'founding') return { kind: 'declareLive' };
  if (log.phase === 'deleting') return { kind: 'seal' };
  // A leader with an old catalog must not undo what a newer wish has done.
  if (log.phase !== 'live' || log.generation < group.config.generation) return null;
  const step = nextChange(log, group);
  if (step === null || 'replicaId' in step) return step === null ? null : { kind: 'transfer', replicaId: step.replicaId };
  return { kind: 'change', change: step.change, generation: log.generation };
}

/**
 * True when the leader must read its whole copy before this change, because the others go and could not repair it later. Not
 * at the end of a move, where it has just been written, and not by a sole voter, which is never repaired.
 */
export function needsCheck(log: CatalogLog, { voters, generation }: Configuration, { kind }: ConfigChange): boolean {
  return kind === 'remove' && log.members.length === 1 && !log.isForced && voters.length > (generation < log.generation ? 1 : 2);
}

/** Whether the change removes a voter that is replaced on its own node. Such a voter is lost, but can still lend entries. */
export function removesLostVoter(log: CatalogLog, { voters }: Configuration, change: ConfigChange): boolean {
  if (change.kind !== 'remove' || log.isForced) return false;
  const removed = voters.find(({ replicaId }) => replicaId === change.replicaId);
  return log.members.some(({ nodeId, replicaId }) => nodeId === removed?.nodeId && replicaId !== removed.replicaId);
}

type Next = { readonly change: ConfigChange } | { readonly replicaId: number } | null;

function nextChange(log: CatalogLog, group: GroupSight): Next {
  const { config } = group;
  const { members } = log;
  // The copy that is to be the only one leads before any other goes (`needsCheck`).
  const only = members.length === 1 ? members[0]!.replicaId : group.self;
  if (only !== group.self && isVoter(config, only) && !log.isForced) return group.isCaughtUp(only) ? { replicaId: only } : null;
  const surplus = config.learners.find(({ replicaId }) => find(members, replicaId) === undefined);
  if (surplus !== undefined) return { change: { kind: 'remove', replicaId: surplus.replicaId } };
  const isFree = ({ nodeId }: Member): boolean => [...config.voters, ...config.learners].every((one) => one.nodeId !== nodeId);
  const missing = members.find((member) => memberOf(config, member.replicaId) === null && isFree(member));
  if (missing !== undefined) return { change: { kind: 'addLearner', member: { replicaId: missing.replicaId, nodeId: missing.nodeId } } };
  const changed = config.voters.length === 1 ? leaveSoleVoter(members, group) : changeVoters(log, group);
  if (changed !== null) return changed;
  // Their nodes wait for a configuration that proves that these replicas are out.
  const isAwaited = log.former.some(({ replicaId, generation }) => generation > config.generation && memberOf(config, replicaId) === null);
  return isAwaited ? { change: { kind: 'confirm' } } : null;
}

function find(members: readonly Member[], replicaId: number): Member | undefined {
  return members.find((member) => member.replicaId === replicaId);
}

/** Learners that are wished to vote. */
function incoming({ config }: GroupSight, members: readonly Member[]): Member[] {
  return members.filter(({ votes, replicaId }) => votes && !isVoter(config, replicaId));
}

/**
 * One voter becomes three in one step: with two, the loss of either would stop the log. Two vote only on the way to
 * another sole voter.
 */
function leaveSoleVoter(members: readonly Member[], group: GroupSight): Next {
  const coming = incoming(group, members);
  const [first, second] = coming.filter(({ replicaId }) => group.isCaughtUp(replicaId));
  if (first !== undefined && second !== undefined) return { change: { kind: 'grow', replicaIds: [first.replicaId, second.replicaId] } };
  const stays = find(members, group.config.voters[0]!.replicaId)?.votes === true;
  return stays || coming.length !== 1 || first === undefined ? null : { change: { kind: 'promote', replicaId: first.replicaId } };
}

function changeVoters(log: CatalogLog, group: GroupSight): Next {
  const { config, self } = group;
  const coming = incoming(group, log.members);
  const ready = coming.find(({ replicaId }) => group.isCaughtUp(replicaId));
  const going = config.voters.filter(({ replicaId }) => find(log.members, replicaId)?.votes !== true);
  const dead = going.find(({ replicaId }) => replicaId !== self && !group.isAlive(replicaId));
  // A dead voter may still come back, so it keeps its vote until somebody is ready to take it. Its own node has no room
  // for another replica before it is out.
  const blocks = dead !== undefined && coming.some(({ nodeId }) => nodeId === dead.nodeId);
  if (dead !== undefined && (ready !== undefined || blocks || coming.length === 0)) return takeVote(log, group, dead);
  if (ready !== undefined) return holds(group, [...config.voters, ready]) ? { change: { kind: 'promote', replicaId: ready.replicaId } } : null;
  // A living voter goes early only if no new voter can catch up, because each needs the node of one that is going.
  if (!coming.every(({ nodeId }) => going.some((voter) => voter.nodeId === nodeId))) return null;
  const due = coming.length === 0 ? going : going.filter((voter) => coming.some(({ nodeId }) => nodeId === voter.nodeId));
  const leaving = due.find(({ replicaId }) => replicaId !== self) ?? due[0];
  if (leaving === undefined) return null;
  if (leaving.replicaId !== self) return takeVote(log, group, leaving) ?? (dead === undefined ? null : takeVote(log, group, dead));
  const others = config.voters.filter(({ replicaId }) => replicaId !== self && group.isCaughtUp(replicaId));
  // If no voter stays, another one must still remove this replica, to make room for the new voter.
  const heir = others.find((voter) => !going.includes(voter)) ?? (going.length === config.voters.length ? others[0] : undefined);
  return heir === undefined ? null : { replicaId: heir.replicaId };
}

function takeVote(log: CatalogLog, group: GroupSight, { replicaId }: GroupMember): Next {
  const left = group.config.voters.filter((voter) => voter.replicaId !== replicaId);
  if (!holds(group, left) && !log.isForced) return null;
  return { change: { kind: find(log.members, replicaId) === undefined ? 'remove' : 'demote', replicaId } };
}

/** A majority of these voters is alive and caught up. */
function holds(group: GroupSight, voters: readonly { readonly replicaId: number }[]): boolean {
  return voters.filter(({ replicaId }) => replicaId === group.self || group.isCaughtUp(replicaId)).length * 2 > voters.length;
}

/**
 * True when a committed configuration proves that a replica does not count and never will again. `generation` is that of
 * its entry in `former`. Only then may its files go.
 */
export function isOut(config: Configuration, replicaId: number, generation: number): boolean {
  return config.generation >= generation && memberOf(config, replicaId) === null;
}

/** What the leader tells the catalog about the committed configuration; empty = the catalog knows. */
export function leaderReports(catalog: Catalog, log: CatalogLog, { config, configIndex }: GroupSight): Command[] {
  const reports: Command[] = [];
  const voters = config.voters.map(({ replicaId }) => replicaId);
  const isKnown = voters.length === log.configured.voters.length && voters.every((replicaId) => log.configured.voters.includes(replicaId));
  if (!isKnown) reports.push({ kind: 'configured', uid: log.uid, index: configIndex, voters });
  // A removed node does not say by itself that its files are gone.
  const replicas = log.former.filter(({ nodeId, replicaId, generation }) => {
    const standing = catalog.nodes.get(nodeId)?.standing ?? 'removed';
    return standing === 'removed' && isOut(config, replicaId, generation);
  });
  if (replicas.length > 0) reports.push({ kind: 'filesGone', replicas: replicas.map(({ replicaId }) => ({ uid: log.uid, replicaId })) });
  return reports;
}

/**
 * A log that this node leads and that another node should lead, because it leads far fewer; null = leads are spread well
 * enough. `leads`: how many logs each living node leads that is not about to stop. Ask every ten seconds or so: each time
 * one lead moves, of those that `mayPass` allows.
 */
export function leadToPass(
  catalog: Catalog, nodeId: Id, led: readonly Id[], leads: ReadonlyMap<Id, number>, mayPass: (uid: Id, to: Id) => boolean = () => true,
): { uid: Id; nodeId: Id } | null {
  const others = [...leads].filter(([other, count]) => other !== nodeId && led.length - count > Math.max(2, led.length >> 2));
  others.sort(([, a], [, b]) => a - b);
  for (const [other] of others) {
    const uid = led.find((one) => votingNodes(catalog.logs.get(one)).includes(other) && mayPass(one, other));
    if (uid !== undefined) return { uid, nodeId: other };
  }
  return null;
}

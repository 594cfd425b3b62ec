// How commands about nodes change the catalog, and when they are refused.
//
// A node that is removed, or whose place was taken by an emptied newcomer of the same name, stays listed until no log
// names it any more. Until then it may be the one that has the only vote.
import { ErrorCode } from '../wire/errors.ts';
import type { Catalog } from './catalog.ts';
import { done, outdated, refuse } from './commands.ts';
import type { Commands, MemberWish, Outcome, Refusal } from './commands.ts';
import { keepHolders, newLog, OWN_SETTINGS } from './log-rules.ts';
import { holdersOf, isOnlyVoter, memberOn, otherLeaver, votingNodes, withMembers, withoutHolders } from './members.ts';
import { CLUSTER_LOG, takesReplicas } from './types.ts';
import type { CatalogNode, Id } from './types.ts';

/** Logs that an error names; more would fill a screen. */
const NAMED_MAX = 3;

export function found(catalog: Catalog, command: Commands['found'], index: number, timeMs: number): Outcome {
  const { clusterId, logUid, node } = command;
  if (catalog.clusterId !== '') return catalog.clusterId === clusterId ? done(catalog.own) : outdated('it has a catalog already');
  catalog.clusterId = clusterId;
  catalog.logUid = logUid;
  catalog.activeVersion = node.activeVersionMax;
  catalog.isAdopting = true;
  catalog.nodes.set(node.nodeId, { ...node, standing: 'member', generation: index });
  const members = [{ replicaId: 1, nodeId: node.nodeId, votes: true }];
  return done(catalog.putLog(newLog({ uid: logUid, name: CLUSTER_LOG, settings: OWN_SETTINGS, members }, 'live', index, timeMs)));
}

export function addNode(catalog: Catalog, { node, replaces }: Commands['addNode'], index: number): Outcome {
  const known = catalog.nodes.get(node.nodeId);
  if (known !== undefined) return known.standing === 'removed' ? wrongNode(`${node.name} was removed: it rejoins with an empty directory`) : done(catalog.own);
  const tooOld = faultOfBuild(node, catalog.activeVersion);
  if (tooOld !== null) return tooOld;
  const holder = catalog.nodeNamed(node.name);
  if (holder !== null && holder.nodeId !== replaces) return isCalledSo(node.name);
  catalog.nodes.set(node.nodeId, { ...node, standing: 'member', generation: index });
  if (holder !== null) succeed(catalog, holder, node.nodeId, index);
  const { own } = catalog;
  if (memberOn(own, node.nodeId) === null) {
    catalog.putLog(withMembers(own, [...own.members, { nodeId: node.nodeId, votes: false, replicaId: 0 }], index));
  }
  return done(catalog.own);
}

/** The newcomer gets a new replica for each one that was on `old`, whose disk is taken for lost. */
function succeed(catalog: Catalog, old: CatalogNode, newcomerId: Id, index: number): void {
  catalog.nodes.set(old.nodeId, { ...old, standing: 'removed' });
  for (const log of catalog.logs.values()) {
    if (log.phase === 'deleted' || log.phase === 'gone') {
      keepHolders(catalog, withoutHolders(log, ({ nodeId }) => nodeId === old.nodeId));
      continue;
    }
    const member = memberOn(log, old.nodeId);
    // Without another vote the old replica is all that there is, and a founding is begun anew as a whole.
    if (member === null || log.phase === 'founding' || isOnlyVoter(log, old.nodeId)) continue;
    const others: MemberWish[] = log.members.filter((one) => one !== member);
    catalog.putLog(withMembers(log, [...others, { nodeId: newcomerId, votes: member.votes, replicaId: 0 }], index));
  }
}

export function setNode(catalog: Catalog, { node, isLeaving }: Commands['setNode'], index: number): Outcome {
  const known = catalog.nodes.get(node.nodeId);
  if (known === undefined || known.standing === 'removed') return wrongNode(`${node.name} is no member of this cluster`);
  const tooOld = faultOfBuild(node, catalog.activeVersion);
  if (tooOld !== null) return tooOld;
  const holder = catalog.nodeNamed(node.name);
  if (holder !== null && holder.nodeId !== node.nodeId) return isCalledSo(node.name);
  // One that has to wait stays a member, and asks again.
  const leaves = isLeaving && otherLeaver(catalog, node) === undefined;
  const { broker } = known;
  catalog.nodes.set(node.nodeId, { ...node, standing: leaves ? 'leaving' : 'member', generation: index, ...(broker && { broker }) });
  return done();
}

export function replaceNode(catalog: Catalog, { nodeId, generation, isReplaced }: Commands['replaceNode']): Outcome {
  const node = catalog.nodes.get(nodeId);
  if (node?.generation !== generation) return outdated('the node was started anew');
  if (node.standing !== (isReplaced ? 'member' : 'replaced')) return outdated(`the node is ${node.standing}`);
  catalog.nodes.set(nodeId, { ...node, standing: isReplaced ? 'replaced' : 'member' });
  return done();
}

export function removeNode(catalog: Catalog, command: Commands['removeNode'], index: number): Outcome {
  const node = catalog.nodes.get(command.nodeId);
  if (node === undefined) return wrongNode('no such node');
  if (node.standing === 'removed') return done();
  const others = [...catalog.nodes.values()].filter((other) => other !== node && takesReplicas(other));
  if (others.length === 0) return wrongNode('it is the only server of its cluster');
  if (!command.force && node.standing !== 'leaving' && !command.dead.includes(node.nodeId)) return wrongNode(`${node.name} is alive: stop it first`);
  const problem = faultOfRemoval(catalog, command);
  if (problem !== null) return problem;
  catalog.nodes.set(node.nodeId, { ...node, standing: 'removed' });
  for (const log of catalog.logs.values()) {
    if (log.phase === 'deleted' || log.phase === 'gone') keepHolders(catalog, withoutHolders(log, ({ nodeId }) => nodeId === node.nodeId));
    // What only it could seal is ended by the catalog's leader (plan.ts).
    else if (memberOn(log, node.nodeId) !== null && !(log.phase === 'deleting' && isOnlyVoter(log, node.nodeId))) {
      catalog.putLog(withMembers(log, log.members.filter(({ nodeId }) => nodeId !== node.nodeId), index, command.force));
    }
  }
  return done();
}

/** Why the logs cannot do without that node. */
function faultOfRemoval(catalog: Catalog, { nodeId, dead, force, acceptOneCopy }: Commands['removeNode']): Refusal | null {
  const only: string[] = [];
  const stopped: string[] = [];
  const lonely: string[] = [];
  for (const log of catalog.logs.values()) {
    if (memberOn(log, nodeId) === null || ['deleting', 'deleted', 'gone'].includes(log.phase)) continue;
    const voters = votingNodes(log);
    const others = voters.filter((voter) => voter !== nodeId);
    const isWishedElsewhere = log.members.some((member) => member.votes && member.nodeId !== nodeId);
    if (others.length === 0 || !isWishedElsewhere) only.push(log.name);
    else if (others.length < voters.length && others.filter((voter) => !dead.includes(voter)).length * 2 <= others.length) stopped.push(log.name);
    else if (log.members.length === 2 && log.settings.replication !== 1 && log !== catalog.own) lonely.push(log.name);
  }
  if (only.length > 0) return wrongNode(`it has the only vote of ${listed(only)}: let the node leave, or delete that first (if it is dead: sidelog cluster recover LOG)`);
  if (stopped.length > 0 && !force) return wrongNode(`without it ${listed(stopped)} would have no majority`);
  if (lonely.length > 0 && !acceptOneCopy) return wrongNode(`without it there is one copy of ${listed(lonely)}: accept that, or add a node first`);
  return null;
}

function listed(names: readonly string[]): string {
  const more = names.length - NAMED_MAX;
  return names.slice(0, NAMED_MAX).join(', ') + (more > 0 ? ` and ${more} more` : '');
}

export function forgetNode(catalog: Catalog, { nodeId }: Commands['forgetNode']): Outcome {
  const node = catalog.nodes.get(nodeId);
  if (node === undefined) return done();
  if (node.standing !== 'removed') return outdated('the node is a member');
  for (const log of catalog.logs.values()) {
    if (holdersOf(log).some((holder) => holder.nodeId === nodeId)) return outdated(`${log.name} still names the node`);
  }
  catalog.nodes.delete(nodeId);
  return done();
}

export function upgrade(catalog: Catalog, { activeVersion }: Commands['upgrade']): Outcome {
  if (activeVersion <= catalog.activeVersion) return done();
  for (const node of catalog.nodes.values()) {
    const tooOld = node.standing === 'removed' ? null : faultOfBuild(node, activeVersion);
    if (tooOld === null) continue;
    const message = `${tooOld.options.message}: start it with a newer sidelog, or remove it from the cluster`;
    return refuse(tooOld.code, { ...tooOld.options, message });
  }
  catalog.activeVersion = activeVersion;
  return done();
}

/** Why a node cannot be in a cluster of that version; null = it can. */
export function faultOfBuild({ name, version, activeVersionMax }: Pick<CatalogNode, 'name' | 'version' | 'activeVersionMax'>, activeVersion: number): Refusal | null {
  if (activeVersionMax >= activeVersion) return null;
  const message = `${name} runs ${version}, which is too old for active version ${activeVersion} of the cluster`;
  return refuse(ErrorCode.INVALID_ARGUMENT, { field: 'version', message, limit: activeVersionMax });
}

function isCalledSo(name: string): Refusal {
  return wrongNode(`another node is called ${name}: give each a --node-name of its own`);
}

function wrongNode(message: string): Refusal {
  return refuse(ErrorCode.INVALID_ARGUMENT, { field: 'node', message });
}

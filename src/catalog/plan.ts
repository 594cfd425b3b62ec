// What the leader of the catalog proposes by itself: copies where they are missing, a new place for what was on a server
// that is dead for long, foundings begun anew, an end to what expired in the trash.
//
// A failure alone changes nothing: a reboot is no reason to move data. Patience is measured on this leader's monotonic
// clock, and begins anew with each leader, so that no wrong clock and no sleeping machine can cut it short.
import { KAFKA_GROUPS_LOG } from '../wire/hidden-logs.ts';
import type { Catalog } from './catalog.ts';
import type { Command } from './commands.ts';
import { holdersOf, isNeededBy, memberOn, votingNodes } from './members.ts';
import { countReplicas, noteMove, pickServers, placeLog, serversOf } from './placement.ts';
import type { Health } from './placement.ts';
import { KEEP_MS_UNKNOWN, sourcesOf } from './log-rules.ts';
import { followTarget } from './schedule-logs.ts';
import { takesReplicas } from './types.ts';
import type { CatalogLog, CatalogNode, Id } from './types.ts';
import { balance, isAlive, nextMembers, nextOwnVoters } from './wishes.ts';
import type { Sight } from './wishes.ts';

export interface PlanSettings {
  /** After this silence the replicas of a server get a new place, in milliseconds. */
  readonly deadServerAfterMs: number;
}

export const PLAN_DEFAULTS: PlanSettings = { deadServerAfterMs: 24 * 3600 * 1000 };

/** The same where a server has joined since: it was probably started in place of the dead one. */
export const NEWCOMER_AFTER_MS = 10 * 60 * 1000;
/** A dead server without replicas is forgotten after a week, a dead forwarder after an hour: it has nothing to lose. */
const EMPTY_SERVER_AFTER_MS = 7 * 24 * 3600 * 1000;
const FORWARDER_AFTER_MS = 3600 * 1000;
/** One that leaves is removed when it has stopped: until then it needs the others for its clients. */
const LEFT_AFTER_MS = 1_000;

/** A founding that takes longer is begun anew; each further attempt gets twice the time, up to 32 times. */
export const FOUNDING_MS = 10_000;
const FOUNDING_DOUBLINGS_MAX = 5;

/** Commands of one call. More would only wait behind each other. */
const COMMANDS_MAX = 32;

/** What the catalog's leader knows besides the catalog. */
export interface PlanFacts {
  /** Its monotonic clock, in milliseconds. */
  readonly nowMs: number;
  readonly health: Health;
  /** For how long a log has surely been deleted, in milliseconds. */
  deletedForMs(log: CatalogLog): number;
  /** A new random id. */
  newId(): Id;
}

/** Begins with a leadership of `$cluster` and ends with it. */
export class Planner {
  readonly #settings: PlanSettings;
  /** Since when nodes are silent, and since when they are known. */
  readonly #silentSince = new Map<Id, number>();
  readonly #knownSince = new Map<Id, number>();
  /** Since when logs are being founded, and since when they are known as deleted. */
  readonly #foundingSince = new Map<Id, number>();
  readonly #deletedSince = new Map<Id, number>();

  constructor(settings: PlanSettings = PLAN_DEFAULTS) {
    this.#settings = settings;
  }

  /**
   * The next commands, to be proposed in this order; empty when all is well. Call it again when they were applied, and
   * now and then, because time passes: every second or so.
   */
  next(catalog: Catalog, facts: PlanFacts): Command[] {
    this.#observe(catalog, facts);
    if (catalog.clusterId === '' || catalog.isAdopting) return [];
    const sight: Sight = { catalog, health: facts.health, loads: countReplicas(catalog) };
    const commands = this.#nodes(sight, facts);
    // What logs need depends on it.
    if (commands.some(({ kind }) => kind === 'replaceNode')) return commands;
    commands.push(...this.#logs(sight, facts));
    return commands.length > 0 ? commands.slice(0, COMMANDS_MAX) : balanced(sight);
  }

  /** For how long a node has been silent, in milliseconds; 0 = it is alive. */
  silentMs(nodeId: Id, nowMs: number): number {
    return nowMs - (this.#silentSince.get(nodeId) ?? nowMs);
  }

  /** After which silence the replicas of a server get a new place, in milliseconds. */
  patienceMs(catalog: Catalog, health: Health, nodeId: Id): number {
    const { deadServerAfterMs } = this.#settings;
    return this.#hasNewcomer(catalog, health, nodeId) ? Math.min(NEWCOMER_AFTER_MS, deadServerAfterMs) : deadServerAfterMs;
  }

  #observe(catalog: Catalog, { nowMs, health }: PlanFacts): void {
    for (const { nodeId } of catalog.nodes.values()) {
      if (isAlive(health, nodeId)) this.#silentSince.delete(nodeId);
      else if (!this.#silentSince.has(nodeId)) this.#silentSince.set(nodeId, nowMs);
      if (!this.#knownSince.has(nodeId)) this.#knownSince.set(nodeId, nowMs);
    }
    for (const [phase, since] of [['founding', this.#foundingSince], ['deleted', this.#deletedSince]] as const) {
      for (const log of catalog.logs.values()) if (log.phase === phase && !since.has(log.uid)) since.set(log.uid, nowMs);
      forget(since, (uid) => catalog.logs.get(uid)?.phase === phase);
    }
    for (const map of [this.#silentSince, this.#knownSince]) forget(map, (nodeId) => catalog.nodes.has(nodeId));
  }

  // Nodes

  #nodes(sight: Sight, facts: PlanFacts): Command[] {
    const { catalog, health } = sight;
    const dead = [...catalog.nodes.keys()].filter((nodeId) => !isAlive(health, nodeId));
    const commands: Command[] = [];
    for (const node of catalog.nodes.values()) {
      const { nodeId, generation, standing } = node;
      const silentMs = this.silentMs(nodeId, facts.nowMs);
      if (standing === 'removed') {
        if (isUnnamed(catalog, nodeId)) commands.push({ kind: 'forgetNode', nodeId });
      } else if (standing === 'replaced' && silentMs === 0) {
        commands.push({ kind: 'replaceNode', nodeId, generation, isReplaced: false });
      } else if (this.#isOver(catalog, node, silentMs)) {
        commands.push({ kind: 'removeNode', nodeId, dead, force: false, acceptOneCopy: false });
      } else if (standing === 'member' && node.role === 'server' && this.#shouldBeReplaced(sight, nodeId, silentMs)) {
        commands.push({ kind: 'replaceNode', nodeId, generation, isReplaced: true });
      }
    }
    return commands;
  }

  /** Holds nothing, and left or will hardly come back. */
  #isOver(catalog: Catalog, { nodeId, role, standing }: CatalogNode, silentMs: number): boolean {
    const patienceMs = standing === 'leaving' ? LEFT_AFTER_MS : role === 'forwarder' ? FORWARDER_AFTER_MS : EMPTY_SERVER_AFTER_MS;
    if (silentMs < patienceMs) return false;
    // As the last server it has nowhere to leave to.
    if (serversOf(catalog).every((other) => other.nodeId === nodeId)) return false;
    if (standing === 'leaving') return ![...catalog.logs.values()].some((log) => isNeededBy(log, nodeId));
    return memberOn(catalog.own, nodeId)?.votes !== true && isUnnamed(catalog, nodeId, catalog.logUid);
  }

  #shouldBeReplaced({ catalog, health, loads }: Sight, nodeId: Id, silentMs: number): boolean {
    if (silentMs === 0 || silentMs < this.patienceMs(catalog, health, nodeId)) return false;
    // Without a spare server for any of its logs it remains a member: its replicas may come back.
    return [...catalog.logs.values()].some((log) => {
      if (log.phase !== 'live' || log.uid === catalog.logUid || memberOn(log, nodeId) === null) return false;
      return pickServers(catalog, health, loads, 1, log.members.map((member) => member.nodeId)).length > 0;
    });
  }

  /** A living server has joined since that node fell silent. */
  #hasNewcomer(catalog: Catalog, health: Health, nodeId: Id): boolean {
    const sinceMs = this.#silentSince.get(nodeId) ?? Infinity;
    return serversOf(catalog).some((other) => isAlive(health, other.nodeId) && this.#knownSince.get(other.nodeId)! > sinceMs);
  }

  // Logs

  #logs(sight: Sight, facts: PlanFacts): Command[] {
    const { catalog } = sight;
    const commands: Command[] = [];
    const ownVoters = nextOwnVoters(sight, (nodeId) => this.silentMs(nodeId, facts.nowMs) >= Math.min(NEWCOMER_AFTER_MS, this.#settings.deadServerAfterMs));
    if (ownVoters !== null) commands.push(wish(catalog.own, ownVoters));
    for (const log of catalog.logs.values()) {
      if (commands.length >= COMMANDS_MAX) break;
      const command = log.uid === catalog.logUid ? null : this.#log(sight, facts, log);
      if (command !== null) commands.push(command);
    }
    return commands;
  }

  #log(sight: Sight, facts: PlanFacts, log: CatalogLog): Command | null {
    if (log.phase === 'founding') return this.#founding(sight, facts, log);
    if (log.phase === 'deleting') return canEnd(sight.catalog, log) ? null : { kind: 'deleteLog', uid: log.uid, force: true, keepMs: KEEP_MS_UNKNOWN };
    if (log.phase === 'deleted') return isExpired(sight.catalog, facts, log, this.#deletedSince.get(log.uid)!) ? { kind: 'purge', uid: log.uid } : null;
    // No operator can name this log to recover it. The next client creates a new one, and the members join again.
    if (log.name === KAFKA_GROUPS_LOG && log.phase === 'live' && !canEnd(sight.catalog, log)) {
      return { kind: 'deleteLog', uid: log.uid, force: true, keepMs: KEEP_MS_UNKNOWN };
    }
    const members = nextMembers(sight, log);
    if (members === null) return log.phase === 'live' ? followTarget(sight.catalog, facts.health, log) : null;
    noteMove(sight.loads, log.members, members);
    return wish(log, members);
  }

  #founding({ catalog, health }: Sight, facts: PlanFacts, log: CatalogLog): Command | null {
    const sinceMs = this.#foundingSince.get(log.uid)!;
    if (facts.nowMs - sinceMs < FOUNDING_MS << Math.min(log.attempt, FOUNDING_DOUBLINGS_MAX)) return null;
    if (log.source !== null) return restoreElsewhere(catalog, health, facts, log);
    const members = placeLog(catalog, health, log.settings);
    if (members.length === 0) return null;
    return { kind: 'withdraw', uid: log.uid, anew: { uid: facts.newId(), members, sourceReplicaId: 0 } };
  }
}

function forget(map: Map<Id, number>, isThere: (id: Id) => boolean): void {
  for (const id of map.keys()) if (!isThere(id)) map.delete(id);
}

/** No log names the node, except perhaps that of `exceptUid`. */
function isUnnamed(catalog: Catalog, nodeId: Id, exceptUid: Id = ''): boolean {
  for (const log of catalog.logs.values()) {
    if (log.uid !== exceptUid && holdersOf(log).some((holder) => holder.nodeId === nodeId)) return false;
  }
  return true;
}

function wish({ uid, generation }: CatalogLog, members: Extract<Command, { kind: 'setMembers' }>['members']): Command {
  return { kind: 'setMembers', uid, generation, members, force: false };
}

/** Its leader may still seal it: a majority of the voters is on nodes that may come back. */
function canEnd({ nodes }: Catalog, log: CatalogLog): boolean {
  const voters = votingNodes(log);
  return voters.filter((nodeId) => (nodes.get(nodeId)?.standing ?? 'removed') !== 'removed').length * 2 > voters.length;
}

function isExpired(catalog: Catalog, facts: PlanFacts, log: CatalogLog, knownSinceMs: number): boolean {
  const { keepMs, restoredAs } = log.deletion!;
  if (restoredAs !== null && catalog.logs.get(restoredAs)?.phase === 'founding') return false;
  // This node may have no note of the deletion, or a wrong clock has dated it in the future.
  return Math.max(facts.deletedForMs(log), facts.nowMs - knownSinceMs) >= keepMs;
}

/** A log is restored where its seal is. A slow node is waited for; a dead one is left for another that has the seal. */
function restoreElsewhere(catalog: Catalog, health: Health, facts: PlanFacts, log: CatalogLog): Command | null {
  const { uid, replicaId } = log.source!;
  const source = catalog.logs.get(uid);
  if (log.members.some(({ nodeId }) => isAlive(health, nodeId))) return null;
  const sealed = source === undefined || source.deletion!.sealedBy.length === 0 ? [] : sourcesOf(source);
  const other = sealed.find(
    (member) => member.replicaId !== replicaId && isAlive(health, member.nodeId) && takesReplicas(catalog.nodes.get(member.nodeId)),
  );
  // A removed node never comes back, and the name must not stay taken.
  if (other === undefined) return canEnd(catalog, log) ? null : { kind: 'withdraw', uid: log.uid, anew: null };
  const members = [{ nodeId: other.nodeId, votes: true, replicaId: 0 }];
  return { kind: 'withdraw', uid: log.uid, anew: { uid: facts.newId(), members, sourceReplicaId: other.replicaId } };
}

function balanced(sight: Sight): Command[] {
  const move = balance(sight);
  return move === null ? [] : [wish(move.log, move.members)];
}

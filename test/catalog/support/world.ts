// A cluster in which the shipped rules decide everything: the catalog on each node, its leader's plans, what nodes do
// with their replicas, what leaders do with their voters. Only the logs are a model (group.ts). Time passes in ticks.
//
// After each command the invariants of the catalog are checked, and after each change of voters that a majority remains.
import * as assert from 'uvu/assert';
import { Catalog } from '../../../src/catalog/catalog.ts';
import { encodeCommand } from '../../../src/catalog/commands.ts';
import type { Command, Outcome } from '../../../src/catalog/commands.ts';
import { isOut, leaderReports, leaderStep } from '../../../src/catalog/leader-steps.ts';
import { joinCommand, placeLog } from '../../../src/catalog/placement.ts';
import type { Health } from '../../../src/catalog/placement.ts';
import { Planner } from '../../../src/catalog/plan.ts';
import { needsConfirmation, replicaSteps } from '../../../src/catalog/replica-steps.ts';
import type { ReplicaStep } from '../../../src/catalog/replica-steps.ts';
import type { StatusSight } from '../../../src/catalog/status.ts';
import type { CatalogLog, Id, NodeFacts } from '../../../src/catalog/types.ts';
import { settingsFromWish } from '../../../src/replica/settings.ts';
import type { LogSettings } from '../../../src/replica/settings.ts';
import { CatalogChecker } from './checker.ts';
import { Group } from './group.ts';
import { SomeNode } from './node.ts';

export const KEEP_MS = 24 * 3600 * 1000;
export const LOGS_MAX = 1000;
export const FIGURES = { logStart: 0, committedEnd: 0, fence: 0, bytes: 0, term: 1 };

/** What chance decides; a story has it all go well. */
export interface Luck {
  /** Does this message, step or entry get through in this tick? */
  happens(): boolean;
  /** Does a node start anew in this tick? */
  restarts(): boolean;
}

export class World {
  /** The highest active version of the nodes that start from now on. */
  activeVersionMax = 1;
  #ids = 0;
  nowMs = 1_000_000;
  readonly nodes = new Map<Id, SomeNode>();
  readonly groups = new Map<Id, Group>();
  readonly clusterId = this.newId();
  readonly logUid = this.newId();
  /** The newest state of the catalog. */
  readonly catalog = new Catalog();
  readonly entries: { bytes: Buffer; timeMs: number }[] = [];
  readonly events: string[] = [];
  /** How often each kind of command had an effect, and each change of a configuration. */
  readonly counts = new Map<string, number>();
  readonly #checker = new CatalogChecker();
  readonly #deletedAt = new Map<Id, number>();
  readonly #luck: Luck;
  #planner = new Planner();
  #plannerOf = '';
  #lastRefusal = '';

  constructor(luck: Luck = { happens: () => true, restarts: () => false }) {
    this.#luck = luck;
  }

  newId(): Id {
    this.#ids++;
    return this.#ids.toString(16).padStart(32, '0');
  }

  // Nodes

  /** Starts a node with an empty disk. The first one founds the cluster, the others join as soon as it answers. */
  start(name: string, more: Partial<NodeFacts> = {}): SomeNode {
    const facts: NodeFacts = { nodeId: this.newId(), name, address: `${name}:8400`, zone: '', version: '1.0.0', activeVersionMax: this.activeVersionMax, role: 'server', ...more };
    const node = new SomeNode(facts);
    this.nodes.set(facts.nodeId, node);
    if (this.catalog.clusterId === '') {
      const voters = [{ replicaId: 1, nodeId: facts.nodeId }];
      this.groups.set(this.logUid, new Group(this, this.logUid, voters));
      this.#haveOwnReplica(node, 1);
      this.groups.get(this.logUid)!.elect();
      this.propose({ kind: 'found', clusterId: this.clusterId, logUid: this.logUid, node: facts });
      this.propose({ kind: 'adopt', nodeId: facts.nodeId, logs: [], isLast: true });
    }
    return node;
  }

  #haveOwnReplica(node: SomeNode, replicaId: number): void {
    node.replicas.set(this.logUid, { replicaId, settings: settings(), state: 'here', length: 0 });
  }

  node(name: string): SomeNode {
    const found = [...this.nodes.values()].filter((node) => node.name === name).pop();
    if (found === undefined) throw new Error(`no node ${name}`);
    return found;
  }

  nameOf(nodeId: Id): string {
    return this.nodes.get(nodeId)?.name ?? nodeId;
  }

  health(): Health {
    return new Map([...this.nodes].map(([nodeId, { isAlive, freeBytes }]) => [nodeId, { isAlive, freeBytes }]));
  }

  /** How patient the catalog's leader is with silent nodes. */
  get patience(): Pick<StatusSight, 'silentMs' | 'patienceMs'> {
    return {
      silentMs: (nodeId) => this.#planner.silentMs(nodeId, this.nowMs),
      patienceMs: (nodeId) => this.#planner.patienceMs(this.catalog, this.health(), nodeId),
    };
  }

  // The catalog

  /** Null = `$cluster` has no leader. */
  propose(command: Command): Outcome | null {
    if (this.groups.get(this.logUid)?.leader == null) return null;
    const bytes = encodeCommand(command);
    this.entries.push({ bytes, timeMs: this.nowMs });
    const outcome = this.catalog.apply(bytes, this.entries.length, this.nowMs);
    this.#checker.check(this.catalog, command, outcome);
    if (outcome.ok) this.count(command.kind);
    return outcome;
  }

  count(what: string): void {
    this.counts.set(what, (this.counts.get(what) ?? 0) + 1);
  }

  /** Lets a node's catalog apply up to `count` more entries; sometimes it starts anew from a snapshot. */
  follow(node: SomeNode, count = Infinity): void {
    for (let i = 0; i < count && node.applied < this.entries.length; i++) {
      const { bytes, timeMs } = this.entries[node.applied]!;
      node.catalog.apply(bytes, ++node.applied, timeMs);
    }
    if (!this.#luck.restarts()) return;
    node.catalog = Catalog.decode(node.catalog.encode());
    if (node.applied === this.entries.length) assert.ok(node.catalog.encode().equals(this.catalog.encode()), `the catalog of ${node.name} differs`);
  }

  create(name: string, wish: Partial<LogSettings> = {}): Outcome | null {
    const asked = settings(wish);
    return this.propose({ kind: 'createLog', uid: this.newId(), name, settings: asked, members: placeLog(this.catalog, this.health(), asked), logsMax: LOGS_MAX });
  }

  log(name: string): CatalogLog {
    const log = this.catalog.named(name);
    if (log === null) throw new Error(`no log ${name}`);
    return log;
  }

  // What happens by itself

  /** Passes time in ticks of a second, and of up to `leapMs` when nothing has happened for a while. */
  pass(ms: number, leapMs = 60_000): void {
    const endMs = this.nowMs + ms;
    for (let quiet = 0; this.nowMs < endMs; quiet++) {
      const before = this.entries.length + this.events.length;
      this.nowMs = Math.min(endMs, this.nowMs + (quiet < 20 ? 1000 : leapMs));
      this.tick();
      if (this.entries.length + this.events.length !== before) quiet = 0;
    }
  }

  tick(): void {
    for (const group of this.groups.values()) group.elect();
    this.#join();
    for (const node of this.nodes.values()) if (node.isAlive && this.#luck.happens()) this.follow(node);
    this.#plan();
    for (const node of this.nodes.values()) if (node.isAlive && this.#isMember(node)) this.#replicas(node);
    for (const group of this.groups.values()) this.#lead(group);
    for (const group of this.groups.values()) group.replicate(() => this.#luck.happens());
  }

  #isMember({ facts }: SomeNode): boolean {
    return this.catalog.nodes.has(facts.nodeId);
  }

  #join(): void {
    for (const node of this.nodes.values()) {
      if (!node.isAlive || this.#isMember(node) || node.replicas.has(this.logUid) || !this.#luck.happens()) continue;
      const outcome = this.propose(joinCommand(this.catalog, this.health(), node.facts));
      if (outcome?.ok === false) this.#refused(`${node.name} may not join: ${outcome.options.message}`);
      if (outcome?.ok !== true) continue;
      this.#haveOwnReplica(node, this.catalog.own.members.find(({ nodeId }) => nodeId === node.facts.nodeId)!.replicaId);
      this.events.push(`${node.name} has joined`);
    }
  }

  /** Told once in a row, though it tries again and again. */
  #refused(event: string): void {
    if (this.#lastRefusal !== event) this.events.push(event);
    this.#lastRefusal = event;
  }

  #plan(): void {
    const leader = this.groups.get(this.logUid)?.leader;
    if (leader == null) return;
    if (leader.facts.nodeId !== this.#plannerOf) this.#planner = new Planner();
    this.#plannerOf = leader.facts.nodeId;
    this.follow(leader);
    const facts = { nowMs: this.nowMs, health: this.health(), deletedForMs: this.#deletedForMs, newId: () => this.newId() };
    for (const command of this.#planner.next(leader.catalog, facts)) {
      const outcome = this.propose(command);
      if (outcome?.ok === true && command.kind !== 'setMembers') this.events.push(this.#tell(command));
    }
  }

  readonly #deletedForMs = (log: CatalogLog): number => {
    if (!this.#deletedAt.has(log.uid)) this.#deletedAt.set(log.uid, this.nowMs);
    return this.nowMs - this.#deletedAt.get(log.uid)!;
  };

  #tell(command: Command): string {
    if ('nodeId' in command) return `${command.kind} ${this.nameOf(command.nodeId)}${'isReplaced' in command && !command.isReplaced ? ': it is back' : ''}`;
    return 'uid' in command ? `${command.kind} ${this.#logName(command.uid)}` : command.kind;
  }

  #logName(uid: Id): string {
    return this.catalog.logs.get(uid)?.name ?? 'a log';
  }

  // Replicas

  #replicas(node: SomeNode): void {
    const steps = (): ReplicaStep[] => replicaSteps(node.catalog, node.facts.nodeId, (uid) => node.replicas.get(uid) ?? null);
    let todo = steps();
    if (todo.some(needsConfirmation)) {
      // A confirmed read needs a leader of `$cluster`; then this node has the newest catalog.
      if (this.groups.get(this.logUid)!.leader === null) todo = todo.filter((step) => !needsConfirmation(step));
      else {
        this.follow(node);
        todo = steps();
      }
    }
    for (const step of todo) if (this.#luck.happens()) this.#carryOut(node, step);
  }

  #carryOut(node: SomeNode, step: ReplicaStep): void {
    if (step.kind === 'tell') {
      this.propose(step.command);
      return;
    }
    const { uid } = step.log;
    const group = this.groups.get(uid);
    const local = node.replicas.get(uid);
    switch (step.kind) {
      case 'found':
        node.replicas.set(uid, { replicaId: step.replicaId, settings: step.log.settings, state: 'here', length: 0 });
        if (group === undefined) this.groups.set(uid, new Group(this, uid, step.founders));
        else assert.is(this.catalog.logs.get(uid)!.phase, 'founding', 'a log is founded once');
        return;
      case 'join':
        node.replicas.set(uid, { replicaId: step.replicaId, settings: step.log.settings, state: 'here', length: 0 });
        return;
      case 'restore':
        return this.#restore(node, step.log, step.replicaId);
      case 'alter':
        local!.settings = step.log.settings;
        return;
      case 'leave':
        if (group?.leader == null || !isOut(group.config, step.replicaId, step.generation)) return;
        local!.state = 'trash';
        return;
      case 'bury':
        local!.state = 'trash';
        return;
      case 'remove':
        assert.is(this.catalog.logs.get(uid)?.phase ?? 'gone', 'gone', 'files of a log that can be restored are kept');
        node.replicas.delete(uid);
    }
  }

  #restore(node: SomeNode, log: CatalogLog, replicaId: number): void {
    const source = node.replicas.get(log.source!.uid);
    if (source?.state !== 'trash') {
      this.propose({ kind: 'withdraw', uid: log.uid, anew: null });
      return;
    }
    const { acked } = this.groups.get(log.source!.uid)!;
    const isCertain = (this.catalog.logs.get(log.source!.uid)?.deletion?.sealedBy.length ?? 1) > 0;
    assert.ok(!isCertain || source.length >= acked, 'a restored log has every acked record');
    node.replicas.delete(log.source!.uid);
    node.replicas.set(log.uid, { ...source, replicaId, state: 'here' });
    this.groups.set(log.uid, new Group(this, log.uid, [{ replicaId, nodeId: node.facts.nodeId }], source.length));
  }

  // Leaders of logs

  #lead(group: Group): void {
    const { leader, uid } = group;
    const log = leader?.catalog.logs.get(uid);
    if (leader === null || log === undefined || !this.#luck.happens()) return;
    for (const report of leaderReports(leader.catalog, log, group)) this.propose(report);
    const step = leaderStep(log, group);
    if (step === null) return;
    switch (step.kind) {
      case 'declareLive':
        this.propose({ kind: 'live', uid });
        return;
      case 'seal':
        return this.#seal(group);
      case 'transfer':
        assert.ok(group.isCaughtUp(step.replicaId));
        group.self = step.replicaId;
        return;
      case 'change':
        this.count(step.change.kind);
        group.change(step.change, step.generation, log.isForced);
        if (step.change.kind !== 'confirm') this.events.push(`${log.name}: ${this.#membersOf(group)}`);
    }
  }

  #seal(group: Group): void {
    group.isSealed = true;
    group.replicate(() => this.#luck.happens());
    const sealedBy = group.config.voters.map(({ replicaId }) => replicaId).filter((replicaId) => group.lengthOf(replicaId) >= group.lengthOf(group.self));
    if (sealedBy.length * 2 > group.config.voters.length) this.propose({ kind: 'sealed', uid: group.uid, sealedBy, figures: FIGURES, keepMs: KEEP_MS });
  }

  #membersOf({ config }: Group): string {
    const names = (list: GroupList): string => list.map(({ nodeId }) => this.nameOf(nodeId)).join(' ');
    return `${names(config.voters)}${config.voters.length === 1 ? ' votes' : ' vote'}${config.learners.length === 0 ? '' : `, ${names(config.learners)} learning`}`;
  }
}

type GroupList = Group['config']['voters'];

export function settings(wish: Partial<LogSettings> = {}): LogSettings {
  const base = { durability: 1, replication: 0, intervalMs: 0, retainBytes: 0, retainMs: 0, segmentBytes: 0, compressions: 0 };
  return settingsFromWish({ ...base, ...wish }, 1 << 20) as LogSettings;
}

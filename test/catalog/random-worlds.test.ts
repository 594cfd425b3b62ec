// Random clusters: nodes that die, come back, lose their disks and lag behind, while logs are created, written, deleted
// and restored. The invariants are checked after each step (support/checker.ts, support/group.ts). Then everything heals,
// and each log must get the copies that it should have.
//
// Replay one world with SEED=n.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { canRestore } from '../../src/catalog/log-rules.ts';
import { holdersOf, isChanging } from '../../src/catalog/members.ts';
import { copiesAsked, serversOf } from '../../src/catalog/placement.ts';
import { remainders } from '../../src/catalog/safety.ts';
import { ACTIVE_VERSION_MAX } from '../../src/catalog/types.ts';
import { Prng } from '../support/prng.ts';
import { seeds } from '../support/seeds.ts';
import { statusNow } from './support/script.ts';
import type { SomeNode } from './support/node.ts';
import { KEEP_MS, LOGS_MAX, World } from './support/world.ts';

const test = suite('catalog/random worlds');
const SEEDS = seeds(100);
const STEPS = Number(process.env['STEPS'] ?? 80);
const NODES_MAX = 6;
const totals = new Map<string, number>();

class RandomWorld {
  readonly prng: Prng;
  readonly luck: { chance: number };
  readonly world: World;

  constructor(seed: number) {
    this.prng = new Prng(seed);
    this.luck = { chance: this.prng.pick([1, 0.9, 0.5]) };
    this.world = new World({ happens: () => this.luck.chance === 1 || this.prng.chance(this.luck.chance), restarts: () => this.prng.chance(0.01) });
    // Half of the worlds give a log five replicas once there are five servers.
    this.world.activeVersionMax = seed % 2 === 0 ? ACTIVE_VERSION_MAX : 1;
    this.world.start('n1');
  }

  /** The newest node of each name. */
  get nodes(): SomeNode[] {
    return [...new Map([...this.world.nodes.values()].map((node) => [node.name, node])).values()];
  }

  step(): void {
    const { prng, world } = this;
    const logs = [...world.catalog.logs.values()].filter(({ uid }) => uid !== world.logUid);
    const log = logs.length === 0 ? null : prng.pick(logs);
    const node = prng.pick(this.nodes);
    switch (prng.next(16)) {
      case 0:
        if (this.nodes.length < NODES_MAX) world.start(`n${this.nodes.length + 1}`, { zone: prng.pick(['', 'a', 'b']), role: prng.chance(0.1) ? 'forwarder' : 'server' });
        return;
      case 1: case 2:
        node.isAlive = false;
        return;
      case 3: case 4: case 5:
        node.isAlive = true;
        return;
      case 6:
        if (this.canLose(node)) this.#empty(node);
        return;
      case 7:
        if (log !== null && this.canLose(node, log.uid) && node.replicas.get(log.uid)?.state === 'here') node.replicas.get(log.uid)!.state = 'lost';
        return;
      case 8: case 9:
        world.create(`log${prng.next(12)}`, prng.pick([{}, {}, { replication: 1 }, { replication: 3 }, { replication: 5 }, { durability: 3 }]));
        return;
      case 10:
        if (log !== null) world.propose({ kind: 'deleteLog', uid: log.uid, force: prng.chance(0.1), keepMs: prng.pick([0, KEEP_MS]) });
        return;
      case 11:
        if (log !== null) this.#undelete(log.uid);
        return;
      case 12:
        if (log !== null) world.propose({ kind: 'alterLog', uid: log.uid, change: { retainBytes: -1, retainMs: 5, replication: prng.pick([0, 1, 3, 5]), compressions: 0 } });
        return;
      case 13:
        if (prng.chance(0.3)) this.#remove(node);
        else if (prng.chance(0.3)) world.propose({ kind: 'setNode', node: node.facts, isLeaving: prng.chance(0.5) });
        return;
      default:
        for (const group of world.groups.values()) group.write(() => prng.chance(0.7));
    }
  }

  /** Without that disk a majority of the voters of each log still has every acked record. */
  canLose(node: SomeNode, only?: string): boolean {
    for (const { uid, config, acked } of this.world.groups.values()) {
      if ((only !== undefined && only !== uid) || config.voters.every(({ nodeId }) => nodeId !== node.facts.nodeId)) continue;
      if (!['founding', 'live', 'deleting'].includes(this.world.catalog.logs.get(uid)?.phase ?? '')) continue;
      const left = config.voters.filter(({ nodeId, replicaId }) => {
        const replica = this.world.nodes.get(nodeId)!.replicas.get(uid);
        return nodeId !== node.facts.nodeId && replica?.replicaId === replicaId && replica.state === 'here' && replica.length >= acked;
      });
      if (left.length * 2 <= config.voters.length) return false;
    }
    return true;
  }

  #empty(node: SomeNode): void {
    node.isAlive = false;
    node.replicas.clear();
    this.world.start(node.name, { zone: node.facts.zone, role: node.facts.role });
  }

  #undelete(uid: string): void {
    const { world, prng } = this;
    const log = world.catalog.logs.get(uid)!;
    const from = log.members.filter(({ replicaId }) => canRestore(log, replicaId));
    if (from.length > 0) world.propose({ kind: 'undelete', uid, newUid: world.newId(), name: `log${prng.next(12)}`, replicaId: prng.pick(from).replicaId, logsMax: LOGS_MAX });
  }

  #remove(node: SomeNode): void {
    // A node refuses such a request before it proposes the command (node/cluster/facts.ts).
    if (remainders(statusNow(this.world), node.name).some(({ danger }) => danger !== '')) return;
    const dead = [...this.world.nodes.values()].filter(({ isAlive }) => !isAlive).map(({ facts }) => facts.nodeId);
    this.world.propose({ kind: 'removeNode', nodeId: node.facts.nodeId, dead, force: false, acceptOneCopy: this.prng.chance(0.5) });
  }

  heal(): void {
    this.luck.chance = 1;
    for (const node of this.nodes) node.isAlive = true;
    // Removed nodes come back with empty disks.
    for (const node of this.nodes) if (node.replicas.has(this.world.logUid) && !this.#counts(node)) this.#empty(node);
    this.world.tick();
    for (const node of this.nodes) if (this.#counts(node)) this.world.propose({ kind: 'setNode', node: node.facts, isLeaving: false });
    this.world.pass(26 * 3_600_000, 600_000);
  }

  #counts({ facts }: SomeNode): boolean {
    const standing = this.world.catalog.nodes.get(facts.nodeId)?.standing;
    return standing !== undefined && standing !== 'removed';
  }

  checkHealed(): void {
    const { catalog } = this.world;
    for (const log of catalog.logs.values()) {
      if (log.phase === 'deleted' || log.phase === 'gone') continue;
      assert.is(log.phase, 'live', `${log.name} ended as ${log.phase}`);
      assert.not.ok(isChanging(log), `${log.name} never got the voters that are wished`);
      if (log.uid !== catalog.logUid) assert.is(log.members.length, Math.min(copiesAsked(catalog, log.settings), serversOf(catalog).length), `copies of ${log.name}`);
    }
    for (const { name, problem } of statusNow(this.world)) assert.ok(problem === '' || !problem.includes('majority'), `${name}: ${problem}`);
    for (const { name, nodeId, standing } of catalog.nodes.values()) {
      const logs = [...catalog.logs.values()].filter((log) => holdersOf(log).some((holder) => holder.nodeId === nodeId));
      assert.is(standing, 'member', `${name} is still ${standing}: ${logs.map((log) => `${log.name} ${log.phase}`).join()}`);
    }
    for (const node of this.world.nodes.values()) if (node.isAlive) this.world.follow(node);
  }
}

test('random worlds keep the invariants, and heal', () => {
  for (const seed of SEEDS) {
    try {
      const random = new RandomWorld(seed);
      for (let i = 0; i < STEPS; i++) {
        random.step();
        random.world.pass(random.prng.pick([0, 1000, 1000, 3000, 3000, 12_000, 700_000]));
      }
      random.heal();
      random.checkHealed();
      for (const [what, count] of random.world.counts) totals.set(what, (totals.get(what) ?? 0) + count);
    } catch (error) {
      console.log(`replay with: SEED=${seed} STEPS=${STEPS} node test/run.mjs catalog/random`);
      throw error;
    }
  }
});

test('together they reached every command and every change', () => {
  if (process.env['REPORT'] !== undefined) console.log(totals);
  if (SEEDS.length < 50) return;
  const all = [
    'found', 'adopt', 'addNode', 'setNode', 'replaceNode', 'removeNode', 'forgetNode', 'createLog', 'live', 'withdraw', 'alterLog', 'deleteLog', 'sealed',
    'purge', 'filesGone', 'undelete', 'configured', 'renew', 'setMembers', 'addLearner', 'promote', 'demote', 'remove', 'grow',
  ];
  for (const what of all) assert.ok((totals.get(what) ?? 0) > 0, `no world reached: ${what}`);
});

test.run();

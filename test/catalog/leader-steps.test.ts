// What the leader of a log begins next, case by case: `wish` against `has`. A replica n lies on node n.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { isOut, leaderReports, leaderStep, leadToPass } from '../../src/catalog/leader-steps.ts';
import type { GroupSight } from '../../src/catalog/leader-steps.ts';
import { newLog } from '../../src/catalog/log-rules.ts';
import type { CatalogLog, Member } from '../../src/catalog/types.ts';
import { World, settings } from './support/world.ts';

const test = suite('catalog/leader steps');

const id = (n: number): string => n.toString(16).padStart(32, '0');

interface Case {
  /** Replicas that are wished to vote, and to learn. */
  wish: readonly [readonly number[], readonly number[]];
  has: readonly [readonly number[], readonly number[]];
  self?: number;
  dead?: readonly number[];
  behind?: readonly number[];
  /** Of the wish is 9. */
  generation?: number;
  more?: Partial<CatalogLog>;
}

function step({ wish, has, self = 1, dead = [], behind = [], generation = 1, more = {} }: Case): unknown {
  const member = (votes: boolean) => (n: number): Member => ({ replicaId: n, nodeId: id(n), votes });
  const members = [...wish[0].map(member(true)), ...wish[1].map(member(false))].sort((a, b) => a.replicaId - b.replicaId);
  const log = { ...newLog({ uid: id(100), name: 'orders', settings: settings(), members }, 'live', 9, 0), ...more };
  return leaderStep(log, sight(has, generation, self, dead, behind));
}

function sight([voters, learners]: Case['has'], generation = 1, self = 1, dead: readonly number[] = [], behind: readonly number[] = []): GroupSight {
  const place = (n: number): { replicaId: number; nodeId: string } => ({ replicaId: n, nodeId: id(n) });
  return {
    config: { voters: voters.map(place), learners: learners.map(place), generation }, configIndex: 5, self,
    isAlive: (n) => !dead.includes(n), isCaughtUp: (n) => !dead.includes(n) && !behind.includes(n),
  };
}

function change(kind: string, more: object): object {
  return { kind: 'change', change: { kind, ...more }, generation: 9 };
}

test('all is as wished: nothing', () => {
  assert.is(step({ wish: [[1, 2, 3], []], has: [[1, 2, 3], []] }), null);
});

test('a new replica learns first, and votes once it has caught up', () => {
  assert.equal(step({ wish: [[1, 2, 4], []], has: [[1, 2, 3], []] }), change('addLearner', { member: { replicaId: 4, nodeId: id(4) } }));
  assert.is(step({ wish: [[1, 2, 4], []], has: [[1, 2, 3], [4]], behind: [4] }), null);
  assert.equal(step({ wish: [[1, 2, 4], []], has: [[1, 2, 3], [4]] }), change('promote', { replicaId: 4 }));
  assert.equal(step({ wish: [[1, 2, 4], []], has: [[1, 2, 3, 4], []] }), change('remove', { replicaId: 3 }));
});

test('a dead voter goes before its successor votes, but not before that is ready', () => {
  assert.is(step({ wish: [[1, 2, 4], []], has: [[1, 2, 3], [4]], dead: [3], behind: [4] }), null);
  assert.equal(step({ wish: [[1, 2, 4], []], has: [[1, 2, 3], [4]], dead: [3] }), change('remove', { replicaId: 3 }));
  assert.equal(step({ wish: [[1, 2, 4], []], has: [[1, 2], [4]] }), change('promote', { replicaId: 4 }));
});

test('one voter becomes three in one step, never two', () => {
  assert.is(step({ wish: [[1, 2, 3], []], has: [[1], [2, 3]], dead: [3] }), null);
  assert.is(step({ wish: [[1, 2, 3], []], has: [[1], [2, 3]], behind: [2] }), null);
  assert.equal(step({ wish: [[1, 2, 3], []], has: [[1], [2, 3]] }), change('grow', { replicaIds: [2, 3] }));
  assert.is(step({ wish: [[1, 2], []], has: [[1], [2]] }), null);
});

test('the only copy moves over two voters, and the leader hands over before it goes', () => {
  assert.equal(step({ wish: [[2], []], has: [[1], [2]] }), change('promote', { replicaId: 2 }));
  assert.is(step({ wish: [[2], []], has: [[1, 2], []], behind: [2] }), null);
  assert.equal(step({ wish: [[2], []], has: [[1, 2], []] }), { kind: 'transfer', replicaId: 2 });
  assert.equal(step({ wish: [[2], []], has: [[1, 2], []], self: 2 }), change('remove', { replicaId: 1 }));
});

test('no vote is taken where the others would be no majority, unless that is forced', () => {
  assert.is(step({ wish: [[1, 3], []], has: [[1, 2, 3], []], dead: [3] }), null);
  assert.equal(step({ wish: [[1, 3], []], has: [[1, 2, 3], []], dead: [3], more: { isForced: true } }), change('remove', { replicaId: 2 }));
  assert.is(step({ wish: [[1], []], has: [[1, 2, 3], []], self: 1, behind: [2, 3] }), null);
});

test('a voter that is wished to learn is demoted', () => {
  assert.equal(step({ wish: [[1, 2, 4], [3]], has: [[1, 2, 3, 4], []] }), change('demote', { replicaId: 3 }));
});

test('a lost replica makes room for the new one on its node', () => {
  const members = [1, 2].map((n) => ({ replicaId: n, nodeId: id(n), votes: true }));
  const renewed = { members: [...members, { replicaId: 4, nodeId: id(3), votes: true }] };
  assert.equal(step({ wish: [[1], []], has: [[1, 2, 3], []], dead: [3], more: renewed }), change('remove', { replicaId: 3 }));
  assert.equal(step({ wish: [[1], []], has: [[1, 2], []], more: renewed }), change('addLearner', { member: { replicaId: 4, nodeId: id(3) } }));
});

test('after a reversed move, the voter that occupies the node of the new one goes first', () => {
  // Replica 9 is wished on node 4, and cannot exist until replica 4 has left.
  const next = (staying: number[], has: Case['has'], self: number, dead: number[] = []): unknown => {
    const members = [...staying, 9].map((n) => ({ replicaId: n, nodeId: id(n === 9 ? 4 : n), votes: true }));
    return step({ wish: [[1], []], has, self, dead, behind: [5, 9], more: { members } });
  };
  assert.equal(next([1, 2], [[1, 2, 3, 4], []], 1), change('remove', { replicaId: 4 }));
  assert.equal(next([2, 3], [[1, 2, 3, 4], []], 4), { kind: 'transfer', replicaId: 2 });
  assert.equal(next([], [[2, 3, 4], []], 4), { kind: 'transfer', replicaId: 2 });
  assert.equal(next([], [[2, 3, 4], []], 2, [3]), change('remove', { replicaId: 3 }));
  assert.equal(next([1, 2], [[1, 2, 3, 4], []], 1, [3]), change('remove', { replicaId: 4 }), 'replica 3 may return');
  assert.is(next([2, 5], [[2, 3, 4], [5]], 2), null, 'replica 5 catches up first');
});

test('an older wish is ignored', () => {
  assert.is(step({ wish: [[1, 2, 4], []], has: [[1, 2, 3], []], generation: 10 }), null);
});

test('the generation is noted for nodes that wait for proof, also when nothing else changes', () => {
  const former = [{ replicaId: 4, nodeId: id(4), generation: 9 }];
  assert.equal(step({ wish: [[1, 2, 3], []], has: [[1, 2, 3], []], more: { former } }), change('confirm', {}));
  assert.is(step({ wish: [[1, 2, 3], []], has: [[1, 2, 3], []], generation: 9, more: { former } }), null);
});

test('files may go only with a configuration of that wish, or a newer one, that lacks the replica', () => {
  const { config } = sight([[1, 2, 3], [5]], 9);
  assert.is(isOut(config, 4, 9), true);
  assert.is(isOut(config, 4, 10), false);
  assert.is(isOut(config, 3, 9), false);
  assert.is(isOut(config, 5, 9), false);
});

test('a log begins with `live` and ends with the seal', () => {
  assert.equal(step({ wish: [[1], []], has: [[1], []], more: { phase: 'founding' } }), { kind: 'declareLive' });
  assert.equal(step({ wish: [[1, 2, 4], []], has: [[1, 2, 3], []], more: { phase: 'deleting' } }), { kind: 'seal' });
  assert.is(step({ wish: [[1], []], has: [[1], []], more: { phase: 'deleted' } }), null);
});

test('the leader tells the catalog who votes, and which replicas of removed nodes are out', () => {
  const { catalog } = new World();
  const members = [1, 2].map((n) => ({ replicaId: n, nodeId: id(n), votes: true }));
  const log = { ...newLog({ uid: id(100), name: 'orders', settings: settings(), members }, 'live', 9, 0), former: [{ replicaId: 3, nodeId: id(3), generation: 9 }] };
  assert.equal(leaderReports(catalog, log, sight([[1, 2], []], 8)), []);
  assert.equal(leaderReports(catalog, log, sight([[1, 2, 3], []], 8)), [{ kind: 'configured', uid: log.uid, index: 5, voters: [1, 2, 3] }]);
  assert.equal(leaderReports(catalog, log, sight([[1, 2], []], 9)), [{ kind: 'filesGone', replicas: [{ uid: log.uid, replicaId: 3 }] }]);
});

test('leads are passed to a voter that leads far fewer', () => {
  const world = new World();
  world.start('n1');
  for (const name of ['n2', 'n3']) world.start(name);
  world.pass(5000);
  for (let i = 0; i < 6; i++) world.create(`log${i}`);
  world.pass(5000);
  const [n1, n2, n3] = ['n1', 'n2', 'n3'].map((name) => world.node(name).facts.nodeId) as [string, string, string];
  const led = [...world.catalog.logs.keys()].filter((uid) => uid !== world.logUid);
  assert.equal(leadToPass(world.catalog, n1, led, new Map([[n1, 6], [n2, 1], [n3, 0]])), { uid: led[0], nodeId: n3 });
  assert.is(leadToPass(world.catalog, n1, led, new Map([[n1, 6], [n2, 4], [n3, 4]])), null);
});

test.run();

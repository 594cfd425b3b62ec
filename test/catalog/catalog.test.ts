// Commands of the catalog one by one: what is refused and how the protocol says so, what can be repeated, and that equal
// commands give equal bytes.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { Catalog } from '../../src/catalog/catalog.ts';
import { ACTIVE_VERSION_MAX } from '../../src/catalog/types.ts';
import { encodeCommand } from '../../src/catalog/commands.ts';
import type { Command, Outcome } from '../../src/catalog/commands.ts';
import { joinCommand, placeLog, replicationShown } from '../../src/catalog/placement.ts';
import type { CatalogLog, NodeFacts } from '../../src/catalog/types.ts';
import { ControlType, StateError } from '../../src/replica/control.ts';
import { MODULES } from '../../src/replica/modules/states.ts';
import { errorName } from '../../src/wire/errors.ts';
import { FIGURES, settings } from './support/world.ts';

const test = suite('catalog');

const id = (n: number): string => n.toString(16).padStart(32, '0');

function node(n: number, more: Partial<NodeFacts> = {}): NodeFacts {
  return { nodeId: id(n), name: `n${n}`, address: `n${n}:8400`, zone: '', version: '1.0.0', activeVersionMax: 1, role: 'server', ...more };
}

class Some {
  catalog = new Catalog();
  readonly entries: Buffer[] = [];

  /** A cluster of `nodes` nodes. */
  constructor(nodes = 3) {
    this.do({ kind: 'found', clusterId: id(900), logUid: id(901), node: node(1) });
    this.do({ kind: 'adopt', nodeId: id(1), logs: [], isLast: true });
    for (let n = 2; n <= nodes; n++) this.do({ kind: 'addNode', node: node(n), replaces: null });
  }

  do(command: Command): Outcome {
    this.entries.push(encodeCommand(command));
    return this.catalog.apply(this.entries[this.entries.length - 1]!, this.entries.length, 1000 * this.entries.length);
  }

  /** Founds a log on these nodes; the first leader leads. */
  log(uid: number, name: string, nodes: readonly number[]): CatalogLog {
    this.create(uid, name, nodes);
    const outcome = this.do({ kind: 'live', uid: id(uid) });
    return (outcome as { log: CatalogLog }).log;
  }

  create(uid: number, name: string, nodes: readonly number[], logsMax = 100): Outcome {
    return this.do({ kind: 'createLog', uid: id(uid), name, settings: settings(), members: nodes.map((n) => ({ nodeId: id(n), votes: true, replicaId: 0 })), logsMax });
  }
}

function refusal(outcome: Outcome): string {
  if (outcome.ok) return 'ok';
  return [errorName(outcome.code), outcome.options.field ?? outcome.options.logUid?.toString('hex').replace(/^0+/, '')].join(' ').trim();
}

test('a name belongs to one log, until the end of that log is certain', () => {
  const some = new Some();
  some.create(10, 'orders', [1, 2, 3]);
  assert.is(refusal(some.create(11, 'orders', [1])), 'LOG_EXISTS a');
  some.do({ kind: 'live', uid: id(10) });
  some.do({ kind: 'deleteLog', uid: id(10), force: false, keepMs: 5 });
  assert.is(refusal(some.create(11, 'orders', [1])), 'LOG_EXISTS a');
  some.do({ kind: 'sealed', uid: id(10), sealedBy: [1, 2], figures: FIGURES, keepMs: 5 });
  assert.is(refusal(some.create(11, 'orders', [1])), 'ok');
  assert.is(some.catalog.named('orders')!.uid, id(11));
});

test('a command that is sent again has its effect once', () => {
  const some = new Some();
  const first = some.create(10, 'orders', [1, 2, 3]);
  const again = some.create(10, 'orders', [1, 2]);
  assert.equal(again, first);
  const before = some.catalog.encode();
  for (const entry of some.entries.slice(0, 4)) some.catalog.apply(entry, 100, 100);
  some.do({ kind: 'live', uid: id(10) });
  some.do({ kind: 'live', uid: id(10) });
  assert.is(some.catalog.encode().toString(), before.toString().replace('"phase":"founding"', '"phase":"live"'));
});

test('a deletion that is asked for again is answered as the first time', () => {
  const some = new Some();
  some.log(10, 'orders', [1]);
  const asked = { kind: 'deleteLog', uid: id(10), force: false, keepMs: 5 } as const;
  some.do(asked);
  some.do({ kind: 'sealed', uid: id(10), sealedBy: [1], figures: FIGURES, keepMs: 5 });
  assert.is(refusal(some.do(asked)), 'ok');
  some.do({ kind: 'purge', uid: id(10) });
  assert.is(refusal(some.do(asked)), 'ok');
});

test('a uid is not used again', () => {
  const some = new Some();
  some.log(10, 'orders', [1]);
  assert.is(refusal(some.create(10, 'events', [1])), 'INVALID_ARGUMENT log_uid');
});

test('what clients ask for is refused as on a single node', () => {
  const some = new Some();
  const change = { retainBytes: -1, retainMs: -1, replication: 0, compressions: 0 };
  assert.is(refusal(some.do({ kind: 'alterLog', uid: id(10), change })), 'LOG_NOT_FOUND');
  assert.is(refusal(some.do({ kind: 'deleteLog', uid: id(10), force: true, keepMs: 0 })), 'LOG_NOT_FOUND');
  assert.is(refusal(some.do({ kind: 'undelete', uid: id(10), newUid: id(11), name: 'x', replicaId: 1, logsMax: 9 })), 'LOG_NOT_FOUND');
  some.create(10, 'orders', [1]);
  // Nobody has heard yet that it exists.
  assert.is(refusal(some.do({ kind: 'alterLog', uid: id(10), change })), 'LOG_NOT_FOUND');
  some.do({ kind: 'live', uid: id(10) });
  assert.is(refusal(some.do({ kind: 'alterLog', uid: id(10), change: { ...change, replication: 2 } })), 'INVALID_ARGUMENT replication');
  assert.is(refusal(some.create(11, 'events', [1], 1)), 'INVALID_ARGUMENT log');
});

test('nobody deletes or alters $cluster', () => {
  const some = new Some();
  assert.is(refusal(some.do({ kind: 'deleteLog', uid: id(901), force: true, keepMs: 0 })), 'LOG_NOT_FOUND');
  assert.is(refusal(some.create(10, '$cluster', [1])), 'LOG_EXISTS 385');
});

test('a command that was computed from an older catalog has no effect', () => {
  const some = new Some(4);
  const log = some.log(10, 'orders', [1, 2, 3]);
  const members = [...log.members.slice(0, 2), { nodeId: id(4), votes: true, replicaId: 0 }];
  assert.is(refusal(some.do({ kind: 'setMembers', uid: log.uid, generation: log.generation, members, force: false })), 'ok');
  const now = some.catalog.named('orders')!;
  assert.equal(now.members.map(({ replicaId }) => replicaId), [1, 2, 4]);
  assert.equal(now.former, [{ replicaId: 3, nodeId: id(3), generation: now.generation }]);
  assert.is(refusal(some.do({ kind: 'setMembers', uid: log.uid, generation: log.generation, members, force: false })), 'NO_LEADER');
  // Since then the node was started, so it is not dead.
  const { generation } = some.catalog.nodes.get(id(4))!;
  some.do({ kind: 'setNode', node: node(4), isLeaving: false });
  assert.is(refusal(some.do({ kind: 'replaceNode', nodeId: id(4), generation, isReplaced: true })), 'NO_LEADER');
});

test('a log gets no replica on a node that left meanwhile', () => {
  const some = new Some();
  some.do({ kind: 'setNode', node: node(3), isLeaving: true });
  assert.is(refusal(some.create(10, 'orders', [1, 2, 3])), 'NO_LEADER');
  assert.is(some.catalog.named('orders'), null);
});

test('a founding ends once: live, or withdrawn and begun anew', () => {
  const some = new Some();
  some.create(10, 'orders', [1, 2, 3]);
  const anew = { uid: id(11), members: [{ nodeId: id(1), votes: true, replicaId: 0 }], sourceReplicaId: 0 };
  assert.is(refusal(some.do({ kind: 'withdraw', uid: id(10), anew })), 'ok');
  assert.is(refusal(some.do({ kind: 'live', uid: id(10) })), 'LOG_NOT_FOUND');
  const now = some.catalog.named('orders')!;
  assert.equal([now.uid, now.askedAs, now.attempt], [id(11), id(10), 1]);
  some.do({ kind: 'live', uid: id(11) });
  assert.is(refusal(some.do({ kind: 'withdraw', uid: id(11), anew: null })), 'NO_LEADER');
  // Its founders may have files of it, so it is listed until they say that these are gone.
  assert.is(some.catalog.logs.get(id(10))!.phase, 'gone');
  some.do({ kind: 'filesGone', replicas: [1, 2, 3].map((replicaId) => ({ uid: id(10), replicaId })) });
  assert.is(some.catalog.logs.has(id(10)), false);
});

test('a node is removed only where each log can do without it', () => {
  const some = new Some();
  some.log(10, 'solo', [3]);
  const remove = (n: number, dead: readonly number[], more = {}): Outcome =>
    some.do({ kind: 'removeNode', nodeId: id(n), dead: dead.map(id), force: false, acceptOneCopy: false, ...more });
  assert.is(refusal(remove(9, [])), 'INVALID_ARGUMENT node');
  assert.match((remove(3, []) as { options: { message: string } }).options.message, 'n3 is alive');
  assert.match((remove(3, [3], { force: true }) as { options: { message: string } }).options.message, 'the only vote of solo');
  some.log(11, 'orders', [1, 2, 3]);
  assert.match((remove(2, [2, 3]) as { options: { message: string } }).options.message, 'without it orders would have no majority');
  assert.is(refusal(remove(2, [2])), 'ok');
  assert.equal(some.catalog.named('orders')!.members.map(({ nodeId }) => nodeId), [id(1), id(3)]);
  // Its replicas still count until the leaders have taken them out.
  assert.is(refusal(some.do({ kind: 'forgetNode', nodeId: id(2) })), 'NO_LEADER');
});

test('a name moves to a newcomer only from a dead node', () => {
  const some = new Some();
  some.log(10, 'orders', [1, 2, 3]);
  const newcomer = node(7, { name: 'n2' });
  const alive = { isAlive: true, freeBytes: 1 };
  assert.is(refusal(some.do(joinCommand(some.catalog, new Map([[id(2), alive]]), newcomer))), 'INVALID_ARGUMENT node');
  assert.is(refusal(some.do(joinCommand(some.catalog, new Map(), newcomer))), 'ok');
  assert.is(some.catalog.nodeNamed('n2')!.nodeId, id(7));
  assert.equal(some.catalog.named('orders')!.members.map(({ nodeId }) => nodeId), [id(1), id(3), id(7)]);
  assert.is(refusal(some.do({ kind: 'setNode', node: node(2), isLeaving: false })), 'INVALID_ARGUMENT node');
});

test('the default means three copies as soon as there are three servers', () => {
  assert.equal([1, 2, 3, 4].map((nodes) => replicationShown(new Some(nodes).catalog, settings())), [1, 1, 3, 3]);
  assert.is(replicationShown(new Some(3).catalog, settings({ replication: 1 })), 1);
  assert.is(replicationShown(new Some(3).catalog, settings({ durability: 3 })), 1);
});

test('from active version 10, the default means five copies as soon as there are five servers', () => {
  const shown = (activeVersion: number) => [4, 5, 6].map((nodes) => {
    const { catalog } = new Some(nodes);
    catalog.activeVersion = activeVersion;
    return replicationShown(catalog, settings());
  });
  assert.equal([shown(9), shown(10)], [[3, 3, 3], [3, 5, 5]]);
});

test('a log that is created while servers are down has five voters, if three of them live', () => {
  const { catalog } = new Some(5);
  catalog.activeVersion = 10;
  const votersWith = (living: number): number => {
    const health = new Map([1, 2, 3, 4, 5].map((n) => [id(n), { isAlive: n <= living, freeBytes: 1 }]));
    return placeLog(catalog, health, settings()).filter(({ votes }) => votes).length;
  };
  assert.equal([0, 1, 2, 3, 4, 5].map(votersWith), [0, 1, 3, 5, 5, 5]);
});

test('the logs that a node had before are entered once, in parts', () => {
  const some = new Some(0);
  some.catalog = new Catalog();
  some.do({ kind: 'found', clusterId: id(900), logUid: id(901), node: node(1) });
  const log = { createdMs: 5, settings: settings(), replicaId: 4, deletion: null };
  const part = (isLast: boolean, ...logs: { uid: string; name: string }[]): Command => ({ kind: 'adopt', nodeId: id(1), logs: logs.map((one) => ({ ...log, ...one })), isLast });
  some.do(part(false, { uid: id(10), name: 'a' }));
  assert.is(refusal(some.create(11, 'b', [1])), 'NO_LEADER');
  some.do(part(false, { uid: id(10), name: 'a' }, { uid: id(11), name: 'b' }));
  some.do(part(true));
  some.do(part(false, { uid: id(12), name: 'c' }));
  assert.equal([...some.catalog.logs.values()].map(({ name, phase, nextReplicaId }) => [name, phase, nextReplicaId]), [['$cluster', 'live', 2], ['a', 'live', 5], ['b', 'live', 5]]);
});

test('equal commands give equal bytes, and these are read back', () => {
  const some = new Some();
  some.log(10, 'orders', [1, 2, 3]);
  some.do({ kind: 'deleteLog', uid: id(10), force: true, keepMs: 5 });
  const other = new Catalog();
  some.entries.forEach((entry, i) => {
    const halfway = Catalog.decode(other.encode());
    assert.ok(halfway.encode().equals(other.encode()));
    other.apply(entry, i + 1, 1000 * (i + 1));
  });
  assert.ok(other.encode().equals(some.catalog.encode()));
});

test('a command of a newer version, or a broken one, stops the replica and changes nothing', () => {
  const some = new Some();
  const before = some.catalog.encode();
  const codeOf = (text: string): string => {
    try {
      some.catalog.apply(Buffer.from(text), 50, 50);
      return 'applied';
    } catch (error) {
      return (error as StateError).code;
    }
  };
  assert.is(codeOf('{"kind":"splitLog"}'), 'UNKNOWN_CONTROL');
  assert.is(codeOf('{"kind":"toString"}'), 'UNKNOWN_CONTROL');
  assert.is(codeOf('{"kind":"live"}'), 'BAD_CONTROL');
  assert.is(codeOf('{"kind":"live","uid":7}'), 'BAD_CONTROL');
  assert.is(codeOf('[]'), 'BAD_CONTROL');
  assert.is(codeOf('null'), 'BAD_CONTROL');
  assert.is(codeOf('{'), 'BAD_CONTROL');
  assert.ok(some.catalog.encode().equals(before));
  for (const image of ['', '{}', before.toString().replace('"format":1', '"format":2'), before.toString().replace('"member"', '"guest"')]) {
    assert.throws(() => some.catalog.restore(Buffer.from(image)), (error: StateError) => error.code === 'BAD_SNAPSHOT');
  }
  assert.ok(some.catalog.encode().equals(before));
});

test('fields that this version does not know stay out', () => {
  const some = new Some();
  const command = { ...JSON.parse(some.entries[2]!.toString('utf8')), colour: 'red' };
  command.node = { ...command.node, nodeId: id(8), name: 'n8', mood: 'good' };
  some.catalog.apply(Buffer.from(JSON.stringify(command)), 50, 50);
  assert.is(some.catalog.nodeNamed('n8')!.nodeId, id(8));
  assert.not.match(some.catalog.encode().toString(), /colour|mood/);
});

test('a new type of control entry needs a new active version: an older follower would stop at it', () => {
  const typesOfVersion: Record<number, number[]> = {
    1: [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 32],
    2: [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 32],
    3: [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 32],
    4: [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 32],
    5: [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 32],
    6: [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 32],
    7: [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 32],
    8: [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 32],
    9: [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 32],
    10: [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 32],
  };
  assert.equal(Object.values(ControlType), typesOfVersion[ACTIVE_VERSION_MAX]);
  const modules = MODULES.map(({ id, activeVersion }) => `${id} from version ${activeVersion}`);
  assert.equal(modules, [
    '1 from version 2', '2 from version 2', '3 from version 2', '4 from version 3', '5 from version 3',
    '6 from version 3', '9 from version 4', '7 from version 4', '11 from version 4', '12 from version 4', '13 from version 6',
    '14 from version 6', '15 from version 6', '16 from version 6', '17 from version 7', '18 from version 7', '20 from version 7',
    '21 from version 8', '22 from version 8', '24 from version 8', '25 from version 8', '30 from version 8',
    '31 from version 8', '32 from version 9', '33 from version 9', '36 from version 9', '37 from version 9',
    '44 from version 10', '45 from version 10', '46 from version 10', '48 from version 10', '49 from version 10',
  ]);
});

test.run();

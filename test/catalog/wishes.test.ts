// Placements that a log's leader could never reach, and what the catalog's leader wishes instead.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { countReplicas } from '../../src/catalog/placement.ts';
import { nextOwnVoters } from '../../src/catalog/wishes.ts';
import { World } from './support/world.ts';

const test = suite('catalog/wishes');

function clusterOf(...names) {
  const world = new World();
  for (const name of names) world.start(name);
  world.pass(10_000);
  return world;
}

test('the only copy of a log settles after its move is reversed', () => {
  const world = clusterOf('n1', 'n2', 'n3');
  world.create('orders', { replication: 1 });
  world.pass(5_000);
  const home = world.log('orders').members[0].nodeId;
  const away = [...world.nodes.keys()].find((nodeId) => nodeId !== home);
  for (const nodeId of [away, home]) {
    const { uid, generation } = world.log('orders');
    const members = [{ nodeId, votes: true, replicaId: 0 }];
    assert.ok(world.propose({ kind: 'setMembers', uid, generation, members, force: false }).ok);
  }
  world.pass(60_000);
  const { members, configured, former } = world.log('orders');
  assert.equal([members.length, configured.voters, former], [1, [members[0].replicaId], []]);
});

test('a removed node leaves the catalog once it has no vote', () => {
  const world = clusterOf('n1', 'n2', 'n3', 'n4');
  const { catalog } = world;
  const learner = catalog.own.members.find(({ votes }) => !votes);
  catalog.nodes.set(learner.nodeId, { ...catalog.nodes.get(learner.nodeId), standing: 'removed' });
  const sight = { catalog, health: world.health(), loads: countReplicas(catalog) };
  const voters = catalog.own.members.filter(({ votes }) => votes);
  assert.equal(
    nextOwnVoters(sight, () => false),
    voters,
  );
});

test.run();

// Forwards whose log or dead-letter log has lost a segment file.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { ADMIN, Edge, Endpoint, forwardTo, Hub } from './edge.ts';
import { SiteDamage } from './site-damage.ts';

const test = suite('a forward after damage');

/** The forward has sent a and c, and has skipped b. */
async function withSkippedSegment() {
  const endpoint = new Endpoint();
  const edge = await Edge.start([forwardTo(endpoint)]);
  const damage = new SiteDamage(edge, 'orders');
  endpoint.answer = () => 503;
  for (const value of ['a', 'b', 'c']) {
    await edge.produce([value]);
    damage.roll();
  }
  await damage.removeSegment(1);
  endpoint.answer = () => 200;
  endpoint.requests = [];
  await edge.crash();
  await edge.advance(12_000);
  assert.equal(endpoint.requests.flat(), ['a', 'c']);
  assert.is(damage.replica.logStart, 0);
  return { edge, endpoint, damage };
}

async function retryDead(edge: Edge, endpoint: Endpoint): Promise<string[]> {
  endpoint.answer = () => 200;
  endpoint.requests = [];
  await edge.run(edge.forwards.retryDead(ADMIN, 'out', {}));
  return endpoint.requests.flat();
}

/** Each value has become a dead letter in a segment of its own. */
async function withLetters(values: string[]) {
  const endpoint = new Endpoint();
  const edge = await Edge.start([forwardTo(endpoint)]);
  const damage = new SiteDamage(edge, 'orders.dead');
  endpoint.answer = () => 400;
  for (const value of values) {
    await edge.produce([value]);
    damage.roll();
  }
  return { edge, endpoint, damage };
}

test('the command in the status sends the records of a segment that is put back', async () => {
  const { edge, endpoint, damage } = await withSkippedSegment();
  assert.match((await edge.status()).lastError, 'put the file back');
  await damage.putBack();
  await edge.crash();
  await edge.advance(12_000);
  assert.match((await edge.status()).lastError, 'records, run "sidelog forward move out 1"');
  await edge.run(edge.forwards.move(ADMIN, 'out', 1));
  await edge.advance(6_000);
  assert.equal(endpoint.requests.flat(), ['a', 'c', 'b', 'c']);
  assert.is((await edge.status()).lastError, '');
  assert.is(damage.replica.logStart, 3);
});

for (const remedy of ['dismiss', 'accepting the loss']) {
  test(`${remedy} lets drop-read pass a missing segment`, async () => {
    const { edge, damage } = await withSkippedSegment();
    await (remedy === 'dismiss' ? edge.run(edge.forwards.dismiss(ADMIN, 'out')) : damage.acceptLoss());
    await edge.crash();
    await edge.advance(6_000);
    assert.is((await edge.status()).lastError, '');
    assert.is(damage.replica.logStart, 3);
  });
}

test('a buffer at its budget stops waiting for a missing segment', async () => {
  const { edge, damage } = await withSkippedSegment();
  await edge.run(edge.logs.alter({ log: 'orders' }, { budgetBytes: 8 * 2 ** 20 }));
  for (let count = 0; count < 20; count++) {
    await edge.produce(['x'.repeat(500_000)]);
    await edge.advance(2_000);
  }
  assert.ok(damage.replica.logStart > 3);
});

test('records at reused offsets reach the hub', async () => {
  const hub = await Hub.start();
  const edge = await Edge.start([forwardTo(hub)]);
  const damage = new SiteDamage(edge, 'orders');
  await edge.produce(['a']);
  damage.roll();
  await edge.produce(['b', 'c']);
  assert.match(await damage.loseSegment(-1), 'the forward out continues at offset 1');
  await edge.crash();
  await edge.produce(['d']);
  assert.equal(await hub.values(), ['a', 'b', 'c', 'd']);
});

for (const later of [[], ['b']]) {
  test(`dead letters survive the loss of the forward's row, with ${later.length} later deliveries`, async () => {
    const { edge, endpoint } = await withLetters(['a']);
    const damage = new SiteDamage(edge, 'orders');
    damage.roll();
    endpoint.answer = ([value]) => (later.includes(value) ? 200 : 503);
    await edge.produce(['b']);
    await damage.loseSegment(0, { withSnapshots: true });
    endpoint.answer = () => 200;
    await edge.crash();
    assert.equal(await retryDead(edge, endpoint), ['a']);
  });
}

test('new dead letters at reused offsets are retried, and the resent ones stay closed', async () => {
  const { edge, endpoint, damage } = await withLetters(['a', 'b', 'c']);
  assert.equal(await retryDead(edge, endpoint), ['a', 'b', 'c']);
  await damage.removeSegment(-1);
  await damage.loseSegment(-1);
  await edge.crash();
  endpoint.answer = () => 400;
  await edge.produce(['d', 'e']);
  assert.equal(await retryDead(edge, endpoint), ['d', 'e']);
});

test('a retry does not close the dead letters of a missing segment', async () => {
  const { edge, endpoint, damage } = await withLetters(['a', 'b', 'c']);
  await damage.removeSegment(1);
  await edge.crash();
  assert.equal(await retryDead(edge, endpoint), ['a', 'c']);
  await damage.putBack();
  await edge.crash();
  assert.equal(await retryDead(edge, endpoint), ['b']);
});

test.run();

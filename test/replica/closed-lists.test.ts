// Listing logs that are closed: nothing is opened or written, and every field is what the open log says.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { Reader } from '../../src/wire/bytes.ts';
import { fenceRequest, listLogsRequest, listLogsResponse } from '../../src/wire/messages.ts';
import { Durability, Op } from '../../src/wire/ops.ts';
import { EMPTY, encode, records, sized, World } from './support.ts';

const test = suite('replica/closed-lists');
const NAMES = ['default', 'empty', 'fenced', 'long', 'trimmed'];

async function list(world: World) {
  const client = await world.connect();
  const id = client.send(Op.LIST_LOGS, encode(listLogsRequest, { prefix: '' }));
  await world.settle();
  return client.answers(id).flatMap(({ payload }) => listLogsResponse.read(new Reader(payload)).logs);
}

async function filled(): Promise<World> {
  const world = await World.start();
  const client = await world.connect();
  for (const log of NAMES.slice(1)) await client.createLog(log);
  await client.produce('default', records('a', 'b'));
  assert.is((await client.call(Op.FENCE, fenceRequest, { log: 'fenced', token: 7 }, EMPTY)).code, 'OK');
  for (let i = 0; i < 8; i++) {
    for (const log of ['long', 'trimmed']) await client.produce(log, sized(400_000));
  }
  await client.trim('trimmed', 5);
  await world.advance(3_000);
  await client.produce('long', records('last'));
  return world;
}

const ENDINGS = {
  'an orderly stop': (world: World) => world.restart(),
  'kill -9': (world: World) => world.crash({ mode: 'process', keep: 'all' }),
};

for (const [ending, restart] of Object.entries(ENDINGS)) {
  test(`after ${ending} a list opens and writes nothing, and is as before but for the next term`, async () => {
    const before = await filled();
    const expected = (await list(before)).map((log) => ({ ...log, term: log.term + 1 }));
    const world = await restart(before);
    const { counters, replicas } = world.node;
    const written = counters.diskBytesWritten;
    assert.equal(await list(world), expected);
    assert.equal([counters.logsOpened, counters.diskBytesWritten], [0, written]);
    assert.equal(
      expected.map(({ logStart, committedEnd, fence }) => [logStart, committedEnd, fence].join()),
      ['0,2,0', '0,0,0', '0,0,7', '0,9,0', '5,8,0'],
    );
    for (const slot of replicas.slots()) void replicas.opener.open(slot);
    await world.settle();
    const opened = await list(world);
    assert.is(opened.length, expected.length);
    for (const [i, { term }] of opened.entries()) assert.ok(term >= expected[i].term, 'no term decreases');
  });
}

test('an acked record that a power cut left behind the durable mark is listed', async () => {
  const before = await World.start();
  const client = await before.connect();
  for (const value of ['a', 'b', 'c']) await client.produce('default', records(value));
  const world = await before.crash({ mode: 'power', keep: 'none' });
  assert.is((await list(world))[0]!.committedEnd, 3);
});

test('records of a log without fsync are listed after kill -9, as a reader finds them', async () => {
  const before = await World.start();
  const client = await before.connect();
  await client.createLog('soft', { durability: Durability.MEMORY });
  await client.produce('soft', records('a', 'b'));
  const world = await before.crash({ mode: 'process', keep: 'all' });
  assert.is((await list(world))[1]!.committedEnd, 2);
});

test('a record that is produced while its log is being listed is stored, and listed next time', async () => {
  const world = await (await filled()).restart();
  const client = await world.connect();
  client.send(Op.LIST_LOGS, encode(listLogsRequest, { prefix: '' }));
  assert.is((await client.produce('default', records('c'))).value.baseOffset, 2);
  assert.is((await list(world))[0]!.committedEnd, 3);
});

test.run();

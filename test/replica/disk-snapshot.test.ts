// The term of a single node's log, which lets a reader notice a return to a disk snapshot.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { From } from '../../src/wire/ops.ts';
import { records, World } from './support.ts';

const test = suite('replica/disk-snapshot');

/** Returns the term of the new record. */
async function produce(world: World): Promise<number> {
  return (await (await world.connect()).produce('default', records('a'))).value.term;
}

/** Starts a node on a copy of a stopped node's disk. */
function startCopy({ disk, clock }: World, seed: number): Promise<World> {
  return World.start({ disk: disk.after({ mode: 'process', keep: 'all' }), clock, seed });
}

test('a reader of lost records fails, even if the clock returns with the snapshot', async () => {
  const snapshot = await World.start();
  const keptTerm = await produce(snapshot);
  await snapshot.stop();
  const lostTerm = await produce(await startCopy(snapshot, 1));
  const returned = await startCopy(snapshot, 2);
  await produce(returned);
  await produce(returned);
  const client = await returned.connect();
  const read = async (value: number, prevTerm: number): Promise<string> =>
    (await client.fetch('default', { from: From.OFFSET, value, prevTerm })).code;
  assert.equal([await read(1, keptTerm), await read(2, lostTerm)], ['OK', 'LOG_CHANGED']);
});

test('the term jumps once per process, and not for a log that the process has created', async () => {
  const termsOverReopening = async (world: World): Promise<number[]> => {
    const first = await produce(world);
    await (await world.connect()).createLog(`other-${first}`);
    await world.advance(120_000);
    assert.ok(world.node.directory.find('default').here.replica === null, 'the log was closed');
    return [first, await produce(world)];
  };
  const created = await World.start({ openLogsMax: 1, unusedMs: 10_000 });
  assert.equal(await termsOverReopening(created), [1, 2]);
  const [first, second] = await termsOverReopening(await created.restart());
  assert.ok(first > 3, `term ${first}`);
  assert.is(second, first + 1);
});

test('records with terms above 2^32 survive crashes, and keep their terms', async () => {
  let world = await World.start();
  const terms: number[] = [];
  for (let i = 0; i < 50; i++) {
    terms.push(await produce(world));
    world = await world.crash({ mode: 'process', keep: 'all' });
  }
  assert.ok(terms.at(-1) > 2 ** 32);
  const client = await world.connect();
  for (const [offset, prevTerm] of terms.entries()) {
    assert.is((await client.fetch('default', { from: From.OFFSET, value: offset + 1, prevTerm })).code, 'OK');
  }
});

test.run();

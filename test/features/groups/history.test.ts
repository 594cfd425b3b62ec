// What a log keeps beyond the life of a group: where a deleted group stopped, and the salt of job ids.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { DELETED_GROUPS_MAX, DeletedGroups } from '../../../src/replica/modules/groups/deleted-groups.ts';
import { GROUPS, GroupTable } from '../../../src/replica/modules/groups/groups.ts';
import { Reader, Writer } from '../../../src/wire/bytes.ts';
import { From } from '../../../src/wire/ops.ts';
import { World } from '../../replica/support.ts';
import { Operator } from './operator.ts';
import { offsetsOf, ok, replicaOf, Worker, withGroup } from './support.ts';

const test = suite('groups: history');

const tableOf = (world: World): GroupTable => replicaOf(world).state.modules.of(GROUPS);

function setVersion(world: World, value: number): void {
  Object.defineProperty(world.node.directory.activeVersion, 'current', { value, configurable: true });
}

/** The jobs 0 and 2 are done, 1 is running, and 3 waits. */
async function withDeletedGroup(): Promise<World> {
  const { world, worker } = await withGroup({}, ['a', 'b', 'c', 'd']);
  const [first, , third] = await worker.claim(3);
  await worker.settle([first, third]);
  await new Operator(world).do('delete');
  return world;
}

for (const [title, settings, offsets] of [
  ['at the oldest unfinished job by default', {}, [1, 2, 3]],
  ['at that job with any settings', { maxHeld: 9 }, [1, 2, 3]],
  ['at the start that its caller names', { from: From.EARLIEST }, [0, 1, 2, 3]],
] as const) {
  test(`after a crash, a group that is created again starts ${title}`, async () => {
    const world = await (await withDeletedGroup()).crash();
    await new Operator(world).do('create', settings);
    assert.equal(offsetsOf(await (await Worker.of(world)).claim(9)), offsets);
    assert.is(tableOf(world).deleted.size, 0);
  });
}

test('a group of another name starts at the earliest record', async () => {
  const other = new Operator(await withDeletedGroup(), { group: 'sms' });
  await other.do('create', {});
  assert.is((await other.do('describe')).backlog, 4);
});

test('a snapshot has the deleted group and the salt, and the group holds back no record', async () => {
  const table = tableOf(await withDeletedGroup());
  const w = new Writer();
  table.write(w);
  const copy = new GroupTable();
  copy.read(new Reader(w.copy()));
  assert.equal([copy.deleted.offsetOf('mail'), copy.idSalt], [1, table.idSalt]);
  assert.is(copy.lowestOffset, new GroupTable().lowestOffset);
  copy.trimmed(1);
  assert.is(copy.deleted.size, 0);
});

test('a log remembers a limited number of deletions, and none beyond its end', () => {
  const deleted = new DeletedGroups();
  for (let n = 0; n <= DELETED_GROUPS_MAX; n++) deleted.remember(`g${n}`, n);
  deleted.rewind(5);
  assert.equal(
    ['g0', 'g1', 'g9'].map((name) => deleted.offsetOf(name)),
    [undefined, 1, 5],
  );
});

test('below active version 10 a log stores neither, and later its salt applies only to new jobs', async () => {
  const world = await World.start();
  setVersion(world, 9);
  const worker = await Worker.of(world);
  ok(await worker.client.createLog('jobs'));
  ok(await worker.create());
  await worker.produce('a', 'b');
  await worker.settle(await worker.claim());
  ok(await worker.delete());
  assert.equal([tableOf(world).idSalt, tableOf(world).deleted.size], [null, 0]);
  setVersion(world, 10);
  ok(await worker.create());
  assert.is(ok(await worker.tryClaim({ wantsIdSalt: true })).idSalt.fromOffset, 2);
  assert.is(ok(await worker.tryClaim()).idSalt, undefined);
});

test.run();

// Orders of events that simulated worlds once met by luck, each played on purpose.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import type { LoopOptions } from '../../src/raft/driver/loop.ts';
import { isLost, TermStore } from '../../src/replica/group/start.ts';
import { RaftStateJournal } from '../../src/segment/raft-state/journal.ts';
import { SimDisk } from '../support/sim-disk.ts';
import { records, TestClock, valuesOf, World } from './support.ts';

const test = suite('replica/interruptions');

test('a lost replica that stores its term again stays lost', async () => {
  const disk = new SimDisk();
  const logUid = Buffer.alloc(16, 7);
  const journal = await RaftStateJournal.open(disk);
  await journal.put({ logUid, replicaId: 2, term: 5, vote: 0, state: 'lost' });
  const options = { identity: { replicaId: 2 }, serving: 'lost' } as LoopOptions;
  assert.is(await new TermStore(journal, logUid, options).put(5, 0), 'stored');
  assert.ok(isLost(await RaftStateJournal.open(disk.crash({ keep: 'none' })), logUid, 2));
});

test('no log is made while a full disk has not taken the journal of votes', async () => {
  const disk = new SimDisk();
  const makeRoom = disk.fail(({ call, path }) =>
    call === 'write' && path.includes('raft-state') ? 'ENOSPC' : null,
  );
  const world = await World.start({ disk, createDefault: false });
  const client = await world.connect();
  assert.is.not((await client.createLog('early')).code, 'OK');
  const journal = await RaftStateJournal.open(disk.after({ keep: 'none' }));
  assert.not.ok(journal.mayMissReplicas, 'after a power cut its replica would count as lost');
  makeRoom();
  assert.is((await client.createLog('late')).code, 'OK');
});

test('an undelete that the next start finishes outlasts a power cut', async () => {
  const first = await World.start({ createDefault: false });
  const owner = await first.connect();
  await owner.createLog('gone');
  await owner.produce('gone', records('a'));
  const restoreUid = (await owner.describe('gone')).value.logUid;
  await owner.deleteLog('gone');
  await first.stop();
  let finishedByStart = 0;
  for (let operation = 1, isAnswered = false; !isAnswered; operation++) {
    const disk = first.disk.after({ mode: 'process' });
    const world = await World.start({ disk, clock: first.clock, createDefault: false, seed: 8 });
    const client = await world.connect();
    void disk.haltAt(disk.operationCount + operation);
    isAnswered = (await client.createLog('back', { restoreUid }).catch(() => null))?.code === 'OK';
    const restarted = await world.crash({ mode: 'process' });
    if ((await (await restarted.connect()).produce('back', records('b'))).code !== 'OK') continue;
    if (!isAnswered) finishedByStart++;
    const trash = await restarted.disk.after({ keep: 'none' }).list('trash');
    assert.equal(trash, [], `killed at call ${operation}, it would be in both places`);
    const afterCut = await restarted.crash({ keep: 'none' });
    const { value } = await (await afterCut.connect()).fetch('back');
    assert.equal(valuesOf(value.batches), ['0:a', '1:b'], `killed at call ${operation}`);
  }
  assert.ok(finishedByStart > 0);
});

test('a log is not deleted once the node has begun to stop', async () => {
  const world = await World.start();
  const client = await world.connect();
  await client.produce('default', records('a'));
  await world.stop();
  assert.is((await client.deleteLog('default')).code, 'SHUTTING_DOWN');
  const next = await world.crash({ mode: 'process' });
  assert.equal(valuesOf((await (await next.connect()).fetch('default')).value.batches), ['0:a']);
});

test('a log that was made while the clock showed a year before 1970 opens again', async () => {
  const clock = new TestClock();
  clock.wall = -86_400_000;
  const world = await World.start({ clock });
  assert.is((await (await world.connect()).produce('default', records('a'))).code, 'OK');
  const next = await world.restart();
  assert.equal(valuesOf((await (await next.connect()).fetch('default')).value.batches), ['0:a']);
});

test.run();

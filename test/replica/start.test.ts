// What a replica with peers knows about its state when it is opened.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { RaftScan } from '../../src/replica/group/start.ts';
import { ReplicaState } from '../../src/replica/state.ts';
import { segmentName } from '../../src/segment/head.ts';
import { batchOf, createLog, DIRECTORY, openLog } from '../segment/support.ts';
import { SimDisk } from '../support/sim-disk.ts';

const test = suite('replica/start');

test('a replica that lacks its oldest segment needs a copy, also if no mark has a commit index', async () => {
  const disk = new SimDisk();
  const written = await createLog(disk);
  const batch = batchOf('a', 1, 100);
  for (let segment = 0; segment < 2; segment++) {
    if (segment > 0) written.completeSegment();
    written.append(batch, 0, batch.length, 1, 1000);
    await written.whenIdle();
  }
  await written.close();
  await disk.unlink(`${DIRECTORY}/${segmentName(1)}`);
  const log = await openLog(disk);
  assert.equal([log.firstIndex, log.commitIndex], [2, 0]);
  const voters = [1, 2, 3].map((replicaId) => ({ replicaId, nodeId: `${replicaId}` }));
  const scan = new RaftScan(new ReplicaState(Buffer.alloc(16)), 1, { voters, learners: [], generation: 0 });
  await scan.applyCommitted(log);
  assert.ok(scan.garbled);
});

test('the replay at startup reads in small pieces, because many logs open at once', async () => {
  const disk = new SimDisk();
  const written = await createLog(disk, { segmentBytes: 8 * 1024 * 1024 });
  const batch = batchOf('a', 1, 50_000);
  for (let i = 0; i < 60; i++) written.append(batch, 0, batch.length, 1, 1000);
  await written.whenIdle();
  await written.close();
  const log = await openLog(disk);
  const sizes: number[] = [];
  const read = log.read.bind(log);
  log.read = async (...args) => {
    const range = await read(...args);
    sizes.push(range.bytes);
    return range;
  };
  const state = new ReplicaState(Buffer.alloc(16));
  const voters = [{ replicaId: 1, nodeId: '1' }];
  await new RaftScan(state, 1, { voters, learners: [], generation: 0 }).applyCommitted(log);
  assert.is(state.appliedIndex, 60);
  assert.ok(Math.max(...sizes) <= 512 * 1024, `${sizes}`);
});

test.run();

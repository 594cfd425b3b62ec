// The disk of one follower is full. That costs its copy, and nothing else: the others free what is trimmed, and its apps read on.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { ErrorCode } from '../../src/wire/errors.ts';
import {
  deleteLogRequest, fetchRequest, fetchResponse, listLogsRequest, listLogsResponse, trimRequest, trimResponse,
} from '../../src/wire/messages.ts';
import { FETCH_LINEARIZABLE, From, Op } from '../../src/wire/ops.ts';
import { kill, partOf, replicaOn, Story } from '../sim/story.ts';

const test = suite('cluster/full-follower');

const LOG = 'orders';
const MIB = 1024 * 1024;
const VALUE = 'x'.repeat(60_000);

/** 100 records, 6 MB, of which the follower has room for half. */
async function filled() {
  const story = await new Story(3).start();
  await story.create(story.nodes[0]!, LOG);
  const leader = story.leaderOf(LOG)!;
  const full = story.nodes.find((node) => node !== leader)!;
  full.disk.totalBytes = full.disk.usedBytes + 3 * MIB;
  const write = async (): Promise<void> => {
    for (let i = 0; i < 100; i++) await story.produce(leader, LOG, VALUE);
  };
  const trim = (offset: number, at = leader) => story.call(at, Op.TRIM, trimRequest, { log: LOG, offset }, trimResponse);
  await write();
  await story.pass(2);
  assert.ok(replicaOn(full, LOG)!.committedEnd < 60);
  return { story, leader, full, write, trim };
}

test('its apps read what it has no room for', async () => {
  const { story, full } = await filled();
  assert.is((await story.read(full, LOG)).length, 100);
});

test('who waits there for records that will not come is told to ask again', async () => {
  const { story, leader, full } = await filled();
  full.disk.totalBytes += 100 * MIB;
  await story.until(() => replicaOn(full, LOG)!.committedEnd === 100 && !full.node!.context.space.full);
  const request = { log: LOG, from: From.OFFSET, flags: 0, value: 100, positionName: '', minBytes: 1, maxBytes: MIB, maxWaitMs: 30_000 };
  const replica = replicaOn(full, LOG)!;
  const link = await story.connect(full);
  let status = 0;
  link.deliver(() => link.call(Op.FETCH, fetchRequest, request, fetchResponse, (outcome) => (status = outcome.ok ? -1 : outcome.error.status)));
  await story.until(() => replica.readers.count > 0);
  full.disk.fail(({ call }) => (call === 'write' ? 'ENOSPC' : null));
  await story.produce(leader, LOG, VALUE);
  await story.until(() => status === ErrorCode.NOT_LEADER, 2);
});

test('a trim through it is answered at once', async () => {
  const { story, full, trim } = await filled();
  const beganUs = story.scheduler.nowUs;
  await trim(10, full);
  assert.ok(story.scheduler.nowUs - beganUs < 1_000_000);
});

test('while the others are no majority, it serves what it has', async () => {
  const { story, leader, full } = await filled();
  kill(leader);
  await story.pass(20);
  assert.is((await story.read(full, LOG)).length, replicaOn(full, LOG)!.committedEnd);
});

test('while the others are no majority, it refuses a linearizable read, and keeps running', async () => {
  const { story, leader, full } = await filled();
  const request = { log: LOG, from: From.EARLIEST, flags: FETCH_LINEARIZABLE, value: 0, positionName: '', minBytes: 0, maxBytes: 1, maxWaitMs: 0 };
  const replica = replicaOn(full, LOG)!;
  replica.group.requestRead();
  await story.until(() => replica.group.isBehind);
  kill(...story.nodes.filter((node) => node !== leader && node !== full));
  await story.pass(20);
  const refusal = await story.call(full, Op.FETCH, fetchRequest, request, fetchResponse).catch((error) => error);
  assert.is(refusal.retriable, true, String(refusal));
});

test('the leader frees what is trimmed, also while it offers a new copy that does not fit, again and again', async () => {
  const { story, leader, full, write, trim } = await filled();
  for (const offset of [70, 170, 270]) {
    await trim(offset);
    await story.until(() => replicaOn(leader, LOG)!.log.sizeBytes < 3 * MIB, 20);
    await write();
  }
  full.disk.totalBytes += 100 * MIB;
  await story.until(() => replicaOn(full, LOG)?.committedEnd === 400);
});

test('a trim reaches it, if there is room for what is left', async () => {
  const { story, full, trim } = await filled();
  full.disk.totalBytes = full.disk.usedBytes + 200_000;
  await trim(100);
  await story.until(() => replicaOn(full, LOG)?.logStart === 100, 30);
  await story.until(() => full.disk.usedBytes < 2 * MIB);
});

/** Not a byte can be written on `full`, in no file. */
async function unwritable() {
  const story = await new Story(3).start();
  const full = story.nodes[2]!;
  await story.create(full, LOG);
  full.disk.totalBytes = full.disk.usedBytes;
  full.disk.fail(({ call }) => (['write', 'writeNow', 'makeDirectory'].includes(call) ? 'ENOSPC' : null));
  await story.produce(story.nodes[0]!, LOG, 'first').catch(() => {});
  await story.pass(3);
  return { story, full };
}

for (const replication of [3, 1] as const) {
  test(`a log of ${replication} replicas is created, used, listed and deleted through it`, async () => {
    const { story, full } = await unwritable();
    await story.create(full, 'new', { replication });
    await story.produce(full, 'new', 'one');
    assert.equal(await story.read(full, 'new'), ['0:one']);
    const { logs } = await story.call(full, Op.LIST_LOGS, listLogsRequest, { prefix: 'new' }, listLogsResponse);
    assert.equal(logs.map(({ log, committedEnd }) => [log, committedEnd]), [['new', 1]]);
    await story.call(full, Op.DELETE_LOG, deleteLogRequest, { log: 'new' }, { read: () => null });
    assert.is(await story.read(full, 'new').catch(({ status }) => status), ErrorCode.LOG_NOT_FOUND);
  });
}

test('it serves a log that was created elsewhere, and gets its replica when there is room', async () => {
  const { story, full } = await unwritable();
  await story.create(story.nodes[0]!, 'new');
  await story.produce(full, 'new', 'one');
  assert.equal(await story.read(full, 'new'), ['0:one']);
  full.disk.clearFaults();
  full.disk.totalBytes += 100 * MIB;
  await story.until(() => replicaOn(full, 'new')?.committedEnd === 1);
  const { own } = partOf(full);
  await story.until(() => own.catalog === own.replica?.state.machine);
});

test('when all disks are full, creating a log is refused for that reason', async () => {
  const story = await new Story(3).start();
  for (const { disk } of story.nodes) disk.totalBytes = disk.usedBytes;
  await story.pass(3);
  assert.is(await story.create(story.nodes[0]!, LOG).catch(({ status }) => status), ErrorCode.STORAGE_FULL);
});

test.run();

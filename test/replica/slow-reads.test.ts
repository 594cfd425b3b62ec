// A request waits for the disk while its log is trimmed or deleted.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import type { LogReplica } from '../../src/replica/replica.ts';
import { baseOffset, batchTerm } from '../../src/wire/batch.ts';
import { NONE } from '../../src/wire/limits.ts';
import { putPositionRequest, trimRequest, trimResponse } from '../../src/wire/messages.ts';
import { From, Op } from '../../src/wire/ops.ts';
import { HeldOperation } from '../support/held-operation.ts';
import { EMPTY, encode, sized, type TestClient, World } from './support.ts';

const test = suite('replica/slow-reads');

const RECORD_COUNT = 7;

interface ColdWorld {
  readonly slow: HeldOperation;
  readonly world: World;
  readonly client: TestClient;
  readonly replica: LogReplica;
  /** The term of all records. */
  readonly term: number;
}

/** A node whose default log is only on disk. Each sealed segment has two records, each followed by a control entry. */
async function coldWorld(): Promise<ColdWorld> {
  const slow = new HeldOperation();
  const first = await World.start({ diskOptions: { schedule: slow.schedule } });
  const writer = await first.connect();
  for (let offset = 0; offset < RECORD_COUNT; offset++) {
    await writer.produce('default', sized(400_000));
    const position = { log: 'default', name: 'reader', offset, expected: NONE };
    await writer.call(Op.PUT_POSITION, putPositionRequest, position, EMPTY);
  }
  const term = batchTerm((await writer.fetch('default')).value.batches, 0);
  const world = await first.restart();
  const client = await world.connect();
  await client.fetch('default', { from: From.NEXT });
  const replica = world.node.directory.find('default')!.here!.replica!;
  assert.is(replica.log.segmentSummaries()[0]!.nextOffset, 2);
  return { slow, world, client, replica, term };
}

/** Trims the first segment while the node's reads wait for their turn, as they do behind slow reads of other logs. */
async function trimWhileQueued({ world, replica }: ColdWorld, send: () => void): Promise<void> {
  const { readGate } = world.node.context;
  for (let i = 0; i < readGate.limit; i++) readGate.enter();
  send();
  await world.settle();
  replica.writes.trimByRetention(2);
  await world.advance(3_000);
  assert.is(replica.log.firstOffset, 2);
  for (let i = 0; i < readGate.limit; i++) readGate.leave();
  await world.settle();
}

function errorEvents(world: World): string[] {
  return world.events.filter(({ level }) => level === 'error').map(({ event }) => event);
}

test('a FETCH with prev_term succeeds if the segment before its offset is trimmed meanwhile', async () => {
  const cold = await coldWorld();
  const { world, client, term } = cold;
  let id = 0;
  await trimWhileQueued(cold, () => {
    id = client.sendFetch('default', { value: 2, prevTerm: term });
  });
  assert.is(client.fetched(id)!.code, 'OK');
  assert.is(baseOffset(client.fetched(id)!.value.batches, 0), 2);
  assert.equal(errorEvents(world), []);
});

test('a TRIM succeeds if retention deletes the segment with its offset meanwhile', async () => {
  const cold = await coldWorld();
  const { world, client } = cold;
  let id = 0;
  await trimWhileQueued(cold, () => {
    id = client.send(Op.TRIM, encode(trimRequest, { log: 'default', offset: 1 }));
  });
  assert.is(client.result(id, trimResponse)!.code, 'OK');
  assert.equal(errorEvents(world), []);
});

test('a subscription continues if only the control entries before its next record are trimmed', async () => {
  const cold = await coldWorld();
  const { world, client } = cold;
  const id = client.sendSubscribe('default', { value: 1, creditBytes: 1 });
  await world.settle();
  const firstSize = client.delivered(id).bytes.length;
  await trimWhileQueued(cold, () => client.credit(id, firstSize));
  const { bytes, end } = client.delivered(id);
  assert.is(end?.code, undefined);
  assert.is(baseOffset(bytes, firstSize), 2);
});

test('a FETCH does not wait for more records of a log that was deleted during its read', async () => {
  const { slow, world, client } = await coldWorld();
  slow.hold(({ call, path }) => call === 'read' && path.endsWith('.seg'));
  const id = client.sendFetch('default', { value: RECORD_COUNT - 1, minBytes: 500_000, maxWaitMs: 30_000 });
  await world.settle();
  assert.ok(slow.isHeld);
  await client.deleteLog('default');
  slow.release();
  await world.settle();
  assert.is(client.fetched(id)?.code, 'LOG_NOT_FOUND');
});

test('the count of trimmed segments ignores the segments that begin during a trim', async () => {
  const { slow, world, client } = await coldWorld();
  slow.hold(({ call, path }) => call === 'unlink' && path.endsWith('.seg'));
  await client.trim('default', 2);
  await world.advance(3_000);
  assert.ok(slow.isHeld);
  for (let i = 0; i < 6; i++) await client.produce('default', sized(400_000));
  slow.release();
  await world.settle();
  assert.is(world.node.counters.segmentsTrimmed, 1);
});

test.run();

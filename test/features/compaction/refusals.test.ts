// What a compacted log cannot be combined with, in either order.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { DeadLetterWriter } from '../../../src/features/dead-letters/writer.ts';
import { createGroup } from '../../../src/http/groups/calls.ts';
import { SERVER_IDENTITY } from '../../../src/serve/permissions/policy.ts';
import { buildBatch, CONDITIONAL_PRODUCER } from '../../../src/wire/batch.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { trimRequest, trimResponse } from '../../../src/wire/messages.ts';
import { ENABLE_COMPACTION } from '../../../src/wire/operations/compaction.ts';
import { Op } from '../../../src/wire/ops.ts';
import type { Logs } from '../../../src/wire/session/logs.ts';
import { NO_NOTE } from '../../../src/wire/streams/stream.ts';
import { LOG } from '../key-index/support.ts';
import { CompactedNode, EXPIRY_MS, RETAIN_MS } from './support.ts';
import { schedulesOf } from '../schedules/calls.ts';

const test = suite('compaction: refusals');

const log = { log: LOG };
const TRIM = { op: Op.TRIM, request: trimRequest, response: trimResponse, retry: 'always' } as const;
const enable = (logs: Logs) => logs.invoke(ENABLE_COMPACTION, { ...log, retainMs: RETAIN_MS });

const CONFLICTS: Record<string, (logs: Logs, node: CompactedNode) => Promise<unknown>> = {
  'a group': (logs) => createGroup(logs, log, 'workers', {}),
  'drop-read': (logs) => logs.alter(log, { dropRead: true }),
  'a size limit': (logs) => logs.alter(log, { retainBytes: 1 << 20 }),
  'a closed log': (logs) =>
    logs.append(log, { batch: Buffer.alloc(0), note: { ...NO_NOTE, closes: true }, expectedOffset: NONE }),
  'dead letters': (_, { world }) => {
    const source = { log: 'other', kind: 'group', name: 'workers' } as const;
    return new DeadLetterWriter(world.service.open(SERVER_IDENTITY), LOG, source, 1 << 20).prepare();
  },
};

test('every kind of append needs keys, but a record that was already scheduled is delivered', async () => {
  const node = await CompactedNode.startPlain();
  const batch = buildBatch([{ key: 'k', value: '1' }, { value: 'no key' }]);
  const schedule = (logs) => schedulesOf(logs).add(log, { batch, due: { afterMs: 2_000 } });
  const once = (logs, key) =>
    logs.appendOnce(log, [{ idempotencyKey: Buffer.from(key), fingerprint: Buffer.alloc(16), batch }]);
  assert.equal([await node.attempt(schedule), await node.attempt((logs) => once(logs, 'old'))], ['ok', 'ok']);
  await node.enable();
  const none = Buffer.alloc(0);
  for (const append of [
    schedule,
    (logs) => once(logs, 'new'),
    (logs) => logs.append(log, { batch, note: NO_NOTE, expectedOffset: NONE }),
    (logs) => logs.appendOrigin(log, { origin: 'edge', expected: NONE, next: 1, check: none, batch }),
  ]) {
    assert.is(
      await node.attempt(append),
      'INVALID_ARGUMENT: the log is compacted, so every record must have a key',
    );
  }
  assert.is(await node.attempt((logs) => once(logs, 'old')), 'ok');
  await node.pass(4_000);
  assert.is(await node.contents(), 'k=1 =no key k=1 =no key');
});

for (const [name, conflict] of Object.entries(CONFLICTS)) {
  test(`compaction and ${name} are refused in either order`, async () => {
    const compacted = await CompactedNode.start();
    assert.match(
      await compacted.attempt((logs) => conflict(logs, compacted)),
      /^INVALID_ARGUMENT: .*is compacted, so it cannot/,
    );
    const plain = await CompactedNode.startPlain();
    await plain.keyed.use((logs) => conflict(logs, plain));
    assert.match(await plain.attempt(enable), /^INVALID_ARGUMENT: .*cannot be compacted, because/);
    assert.is((await plain.describe()).enabled, 0);
    assert.is(plain.keyed.replica().descriptor.settings.retainMs, 0);
  });
}

test('a compacted log cannot be trimmed, and cannot lose its index, its retention time or its compaction', async () => {
  const node = await CompactedNode.start();
  await node.write('a=1');
  const changes = [{ keyIndex: false }, { retainMs: 0 }, { compact: false }];
  for (const change of changes)
    assert.match(await node.attempt((logs) => logs.alter(log, change)), /is compacted/);
  assert.match(await node.attempt((logs) => logs.invoke(TRIM, { ...log, offset: 1 })), /is compacted/);
  assert.is(await node.attempt(enable), 'ok');
  assert.is(await node.contents(), 'a=1');
});

test('compaction needs a retention time', async () => {
  const node = await CompactedNode.startPlain();
  assert.match(
    await node.attempt((logs) => logs.alter(log, { compact: true })),
    /must have a retention time/,
  );
});

test('a size limit that reaches a compacted log through a race deletes nothing', async () => {
  const node = await CompactedNode.start();
  const { directory } = node.world.node;
  await node.keyed.use(() =>
    directory.alter(directory.find(LOG)!, {
      retainBytes: 1,
      retainMs: NONE,
      replication: 0,
      compressions: 0,
    }),
  );
  for (let i = 0; i < 30; i++) await node.write(`k${i}=${'v'.repeat(100_000)}`);
  await node.pass(EXPIRY_MS);
  assert.is((await node.table()).size, 30);
});

test('a stream under a key is found behind other records, and no longer counts once it is trimmed', async () => {
  const node = await CompactedNode.startPlain();
  const replica = node.keyed.replica();
  const batch = buildBatch([{ key: 'stream', value: 'data' }], {
    producerId: CONDITIONAL_PRODUCER,
    epoch: 1,
  });
  await node.write('a=1');
  replica.appendRecords(batch, 0, batch.length, replica.nextAppendTime);
  for (let i = 0; i < 30; i++) await node.write(`k${i}=${'v'.repeat(100_000)}`);
  assert.match(await node.attempt(enable), /holds streams/);
  await node.keyed.use((logs) => logs.invoke(TRIM, { ...log, offset: 2 }));
  assert.is(await node.attempt(enable), 'ok');
});

test.run();

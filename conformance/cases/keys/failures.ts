// docs/protocol/keys.md: keys across crashes, disk damage, leader changes and partitions.
import { area } from '../../engine/case.ts';
import type { Context } from '../../engine/context.ts';
import type { Client } from '../../net/client.ts';
import { demandError } from '../../net/client.ts';
import { buildBatch, encodeRecord } from '../../wire/batch.ts';
import { tlv } from '../../wire/codec.ts';
import { RETRIABLE } from '../../wire/errors.ts';
import { READ_FLAGS } from '../../wire/names.ts';
import { expectDuplicate, expectStored } from '../appends/checks.ts';
import { featured } from '../featured.ts';
import { committedEnd, put } from '../help.ts';
import { clusterCase, type Led, type Nodes } from '../nodes.ts';
import { following, startWaiting } from './follow.ts';
import {
  appendIf,
  byKey,
  enableIndex,
  indexedLog,
  keyedBatch,
  offsetsOfKey,
  readKey,
  UNCOMPRESSED_ONLY,
  waitForIndex,
} from './indexed-log.ts';

const define = area('keys', 'keys');
const OP = 'APPEND_IF';
const CURRENT = 4;
const LINEARIZABLE = { flags: READ_FLAGS.linearizable };

const killed = define(
  'killed',
  'The setting, the records and the append ids survive a kill under load and a restart.',
  'INDEX-16',
  {
    exclusive: true,
    needs: ['hook:kill', 'hook:start'],
    kills: ['srv:append-ids-in-memory', 'srv:index-setting-in-memory'],
  },
  async (t) => {
    const { log: disabled } = await indexedLog(t, 'a');
    const { client, log } = await indexedLog(t, 'trimmed', 'a');
    await client.ok('SET_KEY_INDEX', { log: disabled, enabled: 0 });
    await client.ok('TRIM', { log, offset: 1n });
    const history = byKey(log, 'a', { from: 1n });
    const records = await readKey(t, client, history);
    const requests = Array.from({ length: 100 }, (_, i) => appendIf(log, { [`k${i}`]: 1 }, i + 1));
    const ids = requests.map((request) => client.request(OP, request));
    const first = (await client.okAnswer(OP, ids[10]!)).fields;
    for (const how of ['kill', 'stop'] as const) {
      if (!t.target.hooks.has(how)) continue;
      await t.restart(how);
      const after = await featured(t);
      await waitForIndex(t, after, log);
      await after.refused(OP, appendIf(log, { a: 1 }), 'KEY_CHANGED');
      t.equal(await readKey(t, after, history), records, `the key's records after ${how}`);
      const receipts = await Promise.all(requests.map((request) => after.ok(OP, request)));
      expectDuplicate(t, receipts[10]!, first, `a retry after ${how}`);
      t.equal(await committedEnd(after, log), 102n, 'committed_end after every append was retried');
      await after.refused(
        'FETCH_KEY',
        byKey(log, 'trimmed', { flags: READ_FLAGS.last }),
        'OFFSET_OUT_OF_RANGE',
      );
      await after.refused('FETCH_KEY', byKey(disabled, 'a'), 'NO_KEY_INDEX');
      if (t.has('append-id-check'))
        await after.refused(
          OP,
          { ...requests[10], batch: keyedBatch('k10', 'k10') },
          'IDEMPOTENCY_KEY_REUSED',
        );
    }
  },
);

const damaged = define(
  'damaged',
  'A key whose record is damaged is not mistaken for a key without records.',
  'INDEX-18',
  { exclusive: true, needs: ['hook:damage', 'hook:stop', 'hook:start'], kills: ['accept:DATA_LOSS'] },
  async (t) => {
    const { client, log } = await indexedLog(t);
    const records = Array.from({ length: 20 }, (_, i) => ({
      key: `k${i}`,
      value: `record number ${i} `.repeat(20),
    }));
    for (const record of records) await client.ok('PRODUCE', put(log, buildBatch({ records: [record] })));
    t.disruptive = true;
    await t.hook('stop');
    await t.hook('damage', { log });
    await t.start();
    const after = await featured(t);
    const read = await after.call('FETCH_KEY', byKey(log, 'k0'));
    // The server may have an intact copy.
    if (read.error === null)
      t.equal(read.fields.records[0]?.record, encodeRecord(records[0]!), 'the damaged record');
    else demandError(read, 'FETCH_KEY', ['DATA_LOSS', 'OVERLOADED']);
    await after.refused(OP, appendIf(log, { k0: 0 }), [
      'KEY_CHANGED',
      'DATA_LOSS',
      'OVERLOADED',
      'LOG_STOPPED',
    ]);
  },
);

/** Creates an indexed log with three voters, and returns a connection to each follower. */
async function replicatedLog(t: Context, nodes: Nodes): Promise<Led & { followers: Client[] }> {
  const led = await nodes.log();
  const leader = await featured(t, { endpoint: led.leader });
  await leader.ok('ALTER_LOG', { log: led.log, compressions: UNCOMPRESSED_ONLY });
  await enableIndex(t, leader, led.log);
  const followers = await Promise.all(led.others.map((endpoint) => featured(t, { endpoint })));
  for (const client of [leader, ...followers]) await waitUntilServed(nodes, client, led.log);
  return { ...led, followers };
}

async function waitUntilServed(nodes: Nodes, client: Client, log: string): Promise<void> {
  await nodes.until('a FETCH_KEY without a retriable error', async () => {
    const { error } = await client.call('FETCH_KEY', byKey(log, 'a', LINEARIZABLE));
    return error === null || (error.class & RETRIABLE) === 0;
  });
}

const failover = clusterCase(
  'keys',
  'Followers serve requests by key, and the next leader finds the same records, conflicts and retries.',
  'INDEX-17 INDEX-25',
  {
    exclusive: true,
    needs: ['feature:keys', 'hook:kill', 'hook:start'],
    kills: ['srv:append-ids-in-memory'],
  },
  async (t, nodes) => {
    const { log, leader, followers } = await replicatedLog(t, nodes);
    const [one, other] = followers as [Client, Client];
    const request = appendIf(log, { a: 0 }, 7);
    const waiting = t.has('follow-key') ? await startWaiting(t, other, following(log, 'a', 0n)) : null;
    const first = await one.ok(OP, request);
    t.equal(
      await offsetsOfKey(t, one, byKey(log, 'a')),
      [0],
      'the offsets at the node that acknowledged the append',
    );
    if (waiting !== null)
      t.equal(
        (await other.okAnswer('FETCH_KEY', waiting)).fields.records.length,
        1,
        "the records of a follower's wait",
      );
    await nodes.end(leader, 'kill');
    await nodes.led(log);
    for (const client of followers) await waitUntilServed(nodes, client, log);
    for (const client of followers) {
      expectDuplicate(t, await client.ok(OP, request), first, 'a retry under the next leader');
      await client.refused(OP, appendIf(log, { a: 0 }, 8), 'KEY_CHANGED', {
        conflict: { condition: 0, offset: 0n },
      });
      if (t.has('append-id-check'))
        await client.refused(OP, { ...request, batch: keyedBatch('a', 'a') }, 'IDEMPOTENCY_KEY_REUSED');
    }
    expectStored(t, await one.ok(OP, appendIf(log, { a: 1 })), 1, 'an append under the next leader');
    t.equal(
      await offsetsOfKey(t, other, byKey(log, 'a', LINEARIZABLE)),
      [0, 1],
      'the offsets of a linearizable read',
    );
  },
);

const partition = clusterCase(
  'keys-partitioned',
  'A partitioned follower serves no stale linearizable read, and ends its waiting requests.',
  'INDEX-25 FOLLOW-12',
  {
    exclusive: true,
    needs: ['feature:keys', 'hook:partition', 'hook:heal'],
    kills: ['request-zero:FETCH_KEY.flags', 'key-wait-never-wakes'],
  },
  async (t, nodes) => {
    const { log, others, followers } = await replicatedLog(t, nodes);
    const [isolated, connected] = followers as [Client, Client];
    const waiting = t.has('follow-key') ? await startWaiting(t, isolated, following(log, 'a', 0n)) : null;
    await nodes.hold(others[0]!, 'partition');
    await connected.ok(OP, appendIf(log, { a: 0 }));
    const read = isolated.request('FETCH_KEY', byKey(log, 'a', LINEARIZABLE));
    await isolated.barrier();
    if (waiting !== null) await isolated.refusedAnswer('FETCH_KEY', waiting, 'NO_LEADER', {}, t.ms(20_000));
    await nodes.free(others[0]!, 'heal');
    const { error, fields } = await isolated.answer('FETCH_KEY', read, t.ms(35_000));
    if (error === null) t.equal(fields.records.length, 1, 'the number of records in a linearizable read');
    else t.ok((error.class & RETRIABLE) !== 0, 'the error is retriable', error.name);
  },
);

const current = clusterCase(
  'current-reads',
  'With the TLV current, a follower reports the record that the leader has just acknowledged.',
  'CLUS-38',
  { needs: ['feature:keys'], kills: ['answer:DESCRIBE_LOG.committed_end'] },
  async (t, nodes) => {
    const { log, leader, followers } = await replicatedLog(t, nodes);
    const writer = await featured(t, { endpoint: leader });
    const [reader] = followers as [Client];
    const ext = [tlv(CURRENT, Buffer.alloc(0))];
    const reads = {
      FETCH: () => reader.ok('FETCH', { log, max_bytes: 1 << 20, ext }),
      FETCH_KEY: () => reader.ok('FETCH_KEY', byKey(log, 'a', { ext })),
      FIND_OFFSET: () => reader.ok('FIND_OFFSET', { log, time: 2n ** 52n, ext }),
      DESCRIBE_LOG: () => reader.ok('DESCRIBE_LOG', { log, ext }),
    };
    for (const [op, read] of Object.entries(reads)) {
      for (let round = 0; round < 5; round++) {
        const ack = await writer.ok('PRODUCE', put(log, keyedBatch('a')));
        t.equal((await read()).committed_end, ack.next_offset, `the committed_end of ${op}`);
      }
    }
  },
);

export const failureCases = [killed, damaged, failover, partition, current];

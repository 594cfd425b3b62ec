// One of everything that a data directory can hold: written through a release, and checked through this build.
import * as assert from 'uvu/assert';
import { readAll } from '../support/clients.ts';
import { current, withClient } from './release.ts';
import { checkVersion3Contents, writeVersion3Contents } from './version3-contents.ts';

const MiB = 1024 * 1024;
const LOGS = ['default', 'orders', 'trimmed', 'lazy'];
const JSON_TYPE = { 'Content-Type': 'application/json' };
const HTTP_PRODUCER = { ...JSON_TYPE, 'Producer-Id': 'web', 'Producer-Epoch': '0', 'Producer-Seq': '0' };
const BUDGET = { budgetBytes: 64 * MiB, dropRead: true };
/** Of a description, what neither a new start nor a restore may change. */
const LASTING = [
  ...['log', 'logStart', 'committedEnd', 'fence', 'durability', 'intervalMs'],
  ...['retainBytes', 'retainMs', 'segmentBytes', 'compressions'],
];

const stream = (address, path, request) => fetch(`http://${address}/v1/stream/${path}`, request);

/** Returns what `checkContents` and `checkTrash` compare with. */
export async function writeContents(release, address) {
  const written = await withClient(release, address, async (client) => {
    await client.produce('default', [
      { value: Buffer.from('plain') },
      { value: null, key: Buffer.from('no value') },
    ]);
    const producer = await writeOrders(client);
    await writeTrimmed(client);
    await client.logs.create('lazy', { durability: 'interval', intervalMs: 20 });
    await client.logs.create('gone');
    await client.produce('gone', { value: Buffer.from('from the trash') });
    const { logUid: trashUid } = await client.logs.describe('gone');
    await client.logs.delete('gone');
    return { producer, trashUid, logs: await readLogs(client) };
  });
  if (release.isSingleNode) return written;
  await release.command(['log', 'create', 'shipped', '--to', address]);
  await release.command(['produce', 'shipped', '--resume', 'file', '--to', address], { input: 'a\nb\n' });
  const version3 = release.activeVersion >= 3 ? await writeVersion3Contents(release, address) : null;
  return { ...written, streams: await writeStreams(address), version3 };
}

async function writeOrders(client) {
  await client.logs.create('orders', { retainMs: 7 * 86_400_000, compressions: ['none', 'gzip'] });
  const producer = client.producer('orders', { name: 'shop', compression: 'gzip', batchRecords: 10 });
  const info = await producer.ready();
  for (let i = 0; i < 100; i++) {
    const [key, value] = [`key ${i}`, `order ${i} `.repeat(20)].map((text) => Buffer.from(text));
    producer.append({ key, value, headers: [['origin', key]] });
  }
  await producer.close();
  await client.fence('orders', 7);
  await client.positions.put('orders', 'billing', 42);
  await client.logs.alter('orders', { retainBytes: 1024 * MiB });
  return info;
}

/** Its first segments are deleted, so its position, fence and settings last only in a snapshot. */
async function writeTrimmed(client) {
  await client.logs.create('trimmed', { segmentBytes: MiB });
  await client.positions.put('trimmed', 'early', 0);
  await client.fence('trimmed', 3);
  for (let i = 0; i < 20; i++) {
    await client.produce('trimmed', { value: Buffer.alloc(MiB / 4, i) }, { fence: 3 });
  }
  await client.logs.trim('trimmed', 12);
}

async function writeStreams(address) {
  const requests = [
    ['events', { method: 'PUT', headers: { ...JSON_TYPE, 'Stream-TTL': '86400' } }],
    ['events', { method: 'POST', headers: { ...HTTP_PRODUCER, 'Stream-Seq': 'm' }, body: '[1,{"a":2}]' }],
    [`events?${new URLSearchParams(BUDGET)}`, { method: 'PATCH' }],
    ['closed', { method: 'PUT', headers: { 'Content-Type': 'text/plain' } }],
    [
      'closed',
      { method: 'POST', headers: { 'Content-Type': 'text/plain', 'Stream-Closed': 'true' }, body: 'end' },
    ],
  ];
  for (const [path, request] of requests) {
    const response = await stream(address, path, request);
    assert.ok(response.ok, `${request.method} ${path}: ${await response.text()}`);
  }
  return readStreams(address);
}

async function readLogs(client) {
  const logs = [];
  for (const log of LOGS) {
    const description = await client.logs.describe(log);
    const records = (await readAll(client, log)).map((record) => ({
      offset: record.offset,
      times: [record.appendTime, record.clientTime],
      key: record.key?.toString(),
      value: record.value?.toString('base64'),
      headers: record.headers.map(String),
    }));
    const positions = (await client.positions.list(log)).map(({ name, offset }) => [name, offset]);
    const lasting = Object.fromEntries(LASTING.map((field) => [field, description[field]]));
    logs.push({ ...lasting, positions, records, logUid: description.logUid });
  }
  return logs;
}

async function readStreams(address) {
  const streams = [];
  for (const name of ['events', 'closed']) {
    const { headers } = await stream(address, name, { method: 'HEAD' });
    const body = await (await stream(address, `${name}?offset=-1`)).text();
    const [type, ttl, closed] = ['Content-Type', 'Stream-TTL', 'Stream-Closed'].map((key) =>
      headers.get(key),
    );
    streams.push({ body, type, ttl, closed });
  }
  return streams;
}

/** Also appends, to see that the rules still hold. A restore gives each log a new log_uid. */
export async function checkContents(address, written, { isRestored = false } = {}) {
  await withClient(current, address, async (client) => {
    for (const [i, found] of (await readLogs(client)).entries()) {
      const expected = { ...written.logs[i], ...(isRestored ? { logUid: found.logUid } : {}) };
      // As text, because a diff of megabytes takes minutes.
      assert.ok(
        JSON.stringify(found.records) === JSON.stringify(expected.records),
        `records of ${found.log}`,
      );
      assert.equal({ ...found, records: [] }, { ...expected, records: [] });
    }
    const refusal = await client
      .produce('orders', { value: Buffer.from('stale') }, { fence: 6 })
      .catch((error) => error);
    assert.is(refusal.code, 'FENCED');
    const producer = client.producer('orders', { name: 'shop', fence: 7 });
    const { producerId, epoch } = await producer.ready();
    assert.equal([producerId, epoch], [written.producer.producerId, written.producer.epoch + 1]);
    assert.is((await producer.send({ value: Buffer.from('new') })).offset, 100);
  });
  if (written.streams === undefined) return;
  await current.command(['produce', 'shipped', '--resume', 'file', '--to', address], { input: 'a\nb\nc\n' });
  assert.is(await current.command(['consume', 'shipped', '--to', address]), 'a\nb\nc\n');
  await checkStreams(address, written.streams);
  if (written.version3 !== null) await checkVersion3Contents(address, written.version3, { isRestored });
}

async function checkStreams(address, expected) {
  const post = async (name, headers) =>
    (await stream(address, name, { method: 'POST', headers, body: '3' })).status;
  assert.is(await post('events', HTTP_PRODUCER), 204, 'a repeated append is recognised');
  assert.is(await post('events', { ...JSON_TYPE, 'Stream-Seq': 'a' }), 409, 'Stream-Seq must rise');
  assert.is(await post('closed', { 'Content-Type': 'text/plain' }), 409, 'a closed stream takes nothing');
  assert.equal(await readStreams(address), expected);
  const { budgetBytes, dropRead } = await (await stream(address, 'events?buffer')).json();
  assert.equal({ budgetBytes, dropRead }, BUDGET);
}

export async function checkTrash(address, { trashUid }) {
  await withClient(current, address, async (client) => {
    const trash = await client.logs.list({ trash: true });
    assert.equal(
      trash.map(({ log, logUid }) => [log, logUid]),
      [['gone', trashUid]],
    );
    await client.logs.restore('gone', trashUid);
    assert.is(String((await readAll(client, 'gone'))[0].value), 'from the trash');
  });
}

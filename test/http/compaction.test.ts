// The HTTP API on compacted logs. All tests share one wait for a pass.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { serve } from '../support/in-process.ts';
import { endAll, type Server, until } from '../support/sidecar.ts';
import { Sqs } from './sqs/support.ts';
import { head, Raw, send } from './support.ts';

const test = suite('http/compaction');
const COMPACTED = { compact: true, retainMs: 3_600_000 };
let server: Server;
/** Follows the log `expired` as a stream, since before it was compacted. */
let earlyStream: Raw;

const api = (path: string, method?: string, body?: unknown) =>
  send(`http://${server.address}/v1/logs/${path}`, method, body);

test.before(async () => {
  server = await serve();
  await api('expired', 'PUT', { compressions: ['none'] });
  const records = [
    ['a', 'first'],
    ['b', 'erased'],
    [null, 'keyless'],
    ['a', 'latest'],
    ['b', null],
  ];
  await api(
    'expired/records',
    'POST',
    records.map(([key, value]) => ({ key, value })),
  );
  earlyStream = new Raw(server.port, head('GET', '/v1/stream/expired?offset=now&live=sse'));
  await earlyStream.sees(/upToDate/);
  await api('expired', 'PATCH', { compact: true, retainMs: 1_000 });
});
test.after(async () => {
  earlyStream?.socket.destroy();
  await endAll();
});

async function afterPass(): Promise<void> {
  await until(async () => (await api('expired')).json.logStart >= 5, 90_000);
  await api('expired', 'PATCH', COMPACTED);
}

test('PUT creates a compacted log, also concurrently, and PATCH cannot turn compaction off', async () => {
  const responses = await Promise.all([1, 2, 3, 4].map(() => api('table', 'PUT', COMPACTED)));
  assert.equal(responses.map(({ status }) => status).sort(), [200, 200, 200, 201]);
  const { compact, keyIndex, retainMs, compressions } = responses[0]!.json;
  assert.equal([compact, keyIndex, retainMs, compressions], [true, true, COMPACTED.retainMs, ['none']]);
  assert.is((await api('table', 'PUT', { compact: false })).status, 409);
  assert.match((await api('table', 'PATCH', { compact: false })).json.message, /cannot become a plain log/);
  assert.is((await api('default')).json.compact, false);
});

test('PUT refuses contradicting settings before it creates a log', async () => {
  const contradictions = [
    { retainMs: undefined },
    { retainBytes: 1 << 30 },
    { dropRead: true },
    { keyIndex: false },
    { contentType: 'text/plain' },
    { durability: 'memory' },
    { compressions: ['gzip'] },
  ];
  for (const other of contradictions) {
    assert.is((await api('refused', 'PUT', { ...COMPACTED, ...other })).status, 400, JSON.stringify(other));
  }
  assert.is((await api('refused')).status, 404);
});

test('a retried PUT completes an interrupted creation, but does not compact another log', async () => {
  await api('interrupted', 'PUT', { compressions: ['none'] });
  const { status, json } = await api('interrupted', 'PUT', COMPACTED);
  assert.equal([status, json.compact, json.retainMs], [200, true, COMPACTED.retainMs]);
  await api('other', 'PUT');
  assert.is((await api('other', 'PUT', COMPACTED)).status, 409);
});

test('PATCH warns once that positions will receive copies', async () => {
  await api('altered', 'PUT', { compressions: ['none'] });
  await api('altered/positions/reader', 'PUT', { offset: 0 });
  assert.match((await api('altered', 'PATCH', COMPACTED)).json.warning, /its named position.*copies/);
  assert.is((await api('altered', 'PATCH', COMPACTED)).json.warning, undefined);
});

test('SQS refuses a compacted log, and does not change its retention', async () => {
  await api('queue', 'PUT', COMPACTED);
  const input = { QueueName: 'queue', Attributes: { MessageRetentionPeriod: '60' } };
  const message = await new Sqs(server.address).refused('CreateQueue', input, 'InvalidParameterValue');
  assert.match(message, 'queue is a compacted log');
  assert.is((await api('queue')).json.retainMs, COMPACTED.retainMs);
});

test('every read marks a copy, which can be appended elsewhere', async () => {
  await afterPass();
  for (const query of [
    '',
    'key=a',
    'key=a&wait=30s',
    'key=a&last=true',
    'key=a&from=earliest',
    'key=a&scan=true',
  ]) {
    const { records } = (await api(`expired/records?${query}`)).json;
    assert.equal([records.length, records[0].value, records[0].copy], [1, 'latest', true], query);
    assert.is((await api('default/records', 'POST', records)).status, 200);
  }
  assert.not.match((await api('default/records')).text, 'copy');
  for (const start of ['', '&from=earliest']) {
    const events = new Raw(server.port, head('GET', `/v1/logs/expired/records?key=a${start}&live=sse`));
    assert.match(await events.last(/event: control/), /"copy":true.*"value":"latest"/);
  }
});

test('a stream read is refused, even if it began before the log was compacted', async () => {
  await afterPass();
  const { status, text } = await send(`http://${server.address}/v1/stream/table?offset=-1`);
  assert.is(status, 400);
  assert.match(text, /compacted.*\/records/);
  assert.not.match(await earlyStream.sees(/event: error/), 'latest');
});

test('an overtaken read is told to clear its state, and the status has the counts', async () => {
  await afterPass();
  const { status, json } = await api('expired/records?from=1');
  assert.is(status, 410);
  assert.match(json.message, /from=table and an empty state/);
  assert.match(
    (await api('expired/records?key=a&from=1')).json.message,
    /last=true.*discard the key's value/,
  );
  assert.match(
    (await api('expired/records?key=a&from=1&scan=true')).json.message,
    /from=table and an empty state/,
  );
  const { enabled, liveKeys, keylessExpired, overdueNodes, failure } = (await api('expired/compaction')).json;
  assert.equal([enabled, liveKeys, keylessExpired, overdueNodes, failure], [true, 1, 1, [], '']);
  assert.is((await api('default/compaction')).json.enabled, false);
});

test('after a pass, the offset 0 still means that a key must be new', async () => {
  await afterPass();
  const append = async (key: string, since: string) =>
    (await api(`expired/records?unchangedSince=${encodeURIComponent(since)}`, 'POST', { key, value: null }))
      .status;
  assert.is(await append('a', '0'), 409);
  assert.is(await append('b', '1'), 410);
  assert.is(await append('b', '{"b":0,"c":99}'), 400);
  assert.is(await append('b', '0'), 200);
  const { records } = (await api('expired/records?key=b&last=true')).json;
  assert.equal([records[0].value, records[0].copy], [null, undefined]);
});

test.run();

// Logs, records and positions in JSON, on the built server.
import { gzipSync } from 'node:zlib';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { run, serve } from '../support/in-process.ts';
import { endAll } from '../support/sidecar.ts';
import type { Server } from '../support/sidecar.ts';
import { send } from './support.ts';

const test = suite('http/json-api');
let server: Server;
let logs = '';

test.before(async () => {
  server = await serve({ args: ['--http-origin', 'https://app.example'] });
  logs = `http://${server.address}/v1/logs`;
});
test.after(endAll);

const valuesIn = async (log: string, query = '') =>
  (await send(`${logs}/${log}/records${query}`)).json.records.map(({ value }: { value: unknown }) => value);

test('a log is created once, with its settings, and another wish is a conflict', async () => {
  const wanted = {
    retainMs: 60_000,
    budgetBytes: 1 << 20,
    contentType: 'application/json',
    ttlSeconds: 3600,
  };
  const answers = await Promise.all([1, 2, 3, 4].map(() => send(`${logs}/made`, 'PUT', wanted)));
  assert.equal(answers.map(({ status }) => status).sort(), [200, 200, 200, 201]);
  for (const { json } of answers) assert.equal({ ...json, ...wanted }, json);
  const other = await send(`${logs}/made`, 'PUT', { retainMs: 1 });
  assert.equal([other.status, other.json.code], [409, 'LOG_EXISTS']);
  assert.match(other.json.message, 'retainMs');
  const { json } = await send(`${logs}/made`, 'PATCH', { retainMs: 0, dropRead: true });
  assert.equal([json.retainMs, json.dropRead, json.budgetBytes], [0, true, 1 << 20]);
  assert.is((await send(`${logs}/made?logUid=${'0'.repeat(32)}`, 'DELETE')).json.code, 'LOG_CHANGED');
  assert.is((await send(`${logs}/made?logUid=${json.logUid}`, 'DELETE')).status, 204);
  assert.is((await send(`${logs}/made`)).json.code, 'LOG_NOT_FOUND');
});

test('a PUT that is refused creates nothing', async () => {
  const wrong = [
    { ttlSeconds: 5 },
    { retain: 1 },
    { durability: 'memory', replication: 3 },
    { budgetBytes: 5 },
    [],
  ];
  for (const body of wrong)
    assert.is((await send(`${logs}/refused`, 'PUT', body)).status, 400, JSON.stringify(body));
  assert.is((await send(`${logs}/refused`)).status, 404);
});

test('logs are listed in pages', async () => {
  for (const name of ['page-c', 'page-a', 'page-b']) await send(`${logs}/${name}`, 'PUT');
  const first = (await send(`${logs}?prefix=page-&limit=2`)).json;
  const second = (await send(`${logs}?prefix=page-&limit=2&after=${first.next}`)).json;
  assert.equal(
    [...first.logs, ...second.logs].map(({ log }) => log),
    ['page-a', 'page-b', 'page-c'],
  );
  assert.is(second.next, null);
});

test('records keep keys, headers, bytes and digits, and read as consume prints them', async () => {
  await send(`${logs}/whole`, 'PUT');
  const body = `[
    {"key":"k","value":"é","headers":[["a","1"],["a",{"base64":"/w=="}]],"clientTime":5},
    {"key":7,"value":{"id":9007199254740993}},
    {"value":null}
  ]`;
  const acked = await send(`${logs}/whole/records`, 'POST', body, { 'content-type': 'application/json' });
  assert.equal([acked.status, acked.json.baseOffset, acked.json.nextOffset], [200, 0, 3]);
  const { json } = await send(`${logs}/whole/records`);
  const { stdout } = await run(['consume', 'whole', '--format', 'json', '--to', server.address]);
  assert.equal(
    json.records,
    stdout
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line)),
  );
  assert.equal(json.records[0].headers, [
    ['a', '1'],
    ['a', { base64: '/w==' }],
  ]);
  assert.equal([json.records[1].key, json.records[1].value], ['7', '{"id":9007199254740993}']);
  await send(`${logs}/whole/records`, 'POST', json.records);
  assert.equal(await valuesIn('whole', '?from=3'), await valuesIn('whole', '?limit=3'));
  const part = (await send(`${logs}/whole/records?from=1&limit=1`)).json;
  assert.equal([part.records.length, part.nextOffset, part.committedEnd, part.upToDate], [1, 2, 6, false]);
});

test('JSON records with the default type of fetch are refused, and other lines are stored', async () => {
  await send(`${logs}/mislabeled`, 'PUT');
  const post = (query: string, body: string, type = 'text/plain;charset=UTF-8') =>
    send(`${logs}/mislabeled/records${query}`, 'POST', body, { 'content-type': type });
  const record = '{"key":"a","value":null}';
  for (const body of [record, `[${record},${record}]`, `${record}\n${record}\n`]) {
    const { status, json } = await post('', body);
    assert.equal([status, json.message.includes('send Content-Type: application/json')], [415, true]);
  }
  await post('?format=lines', record);
  await post('', record, 'text/plain');
  await post('', '{"level":"info","value":1}');
  assert.equal(await valuesIn('mislabeled'), [record, record, '{"level":"info","value":1}']);
});

test('lines are records, as shippers and editors write them', async () => {
  await send(`${logs}/lines`, 'PUT');
  const post = (query: string, body: string | Buffer, headers: Record<string, string>) =>
    send(`${logs}/lines/records${query}`, 'POST', body, headers);
  const ndjson = { 'content-type': 'application/x-ndjson' };
  await post('', '\ufeffone\r\n\r\ntwo', { 'content-type': 'text/plain' });
  await post('?format=lines', gzipSync('{"msg":1}\n{"msg":2}\n'), { ...ndjson, 'content-encoding': 'gzip' });
  await post('', '\n{"value":"a"}\r\n\n{"value":"b"}\n', ndjson);
  const bad = await post('', '{"value":"c"}\n{"msg":3}\n', ndjson);
  assert.match(bad.json.message, /^line 2: .*format=lines/);
  assert.equal(await valuesIn('lines'), ['one', '', 'two', '{"msg":1}', '{"msg":2}', 'a', 'b']);
});

test('a producer can repeat a request, and an expected offset is checked', async () => {
  await send(`${logs}/once`, 'PUT');
  const producer = (seq: number) => ({
    'producer-id': 'p',
    'producer-epoch': '0',
    'producer-seq': String(seq),
  });
  const post = (query: string, headers = {}) =>
    send(`${logs}/once/records${query}`, 'POST', { value: 'v', headers: { stream: 'mine' } }, headers);
  assert.is((await post('', producer(0))).json.duplicate, false);
  assert.is((await post('', producer(0))).json.duplicate, true);
  const gap = (await post('', producer(5))).json;
  assert.equal([gap.code, gap.expectedSeq], ['SEQ_GAP', 1]);
  const late = await post('?expectedOffset=0');
  assert.equal([late.status, late.json.code, late.json.nextOffset], [409, 'OFFSET_MISMATCH', 1]);
  assert.is((await post('?expectedoffset=0')).status, 400);
  const { records } = (await send(`${logs}/once/records`)).json;
  assert.equal(
    records.map(({ headers }: { headers: unknown }) => headers),
    [[['stream', 'mine']]],
  );
});

test('a read waits for the next record', async () => {
  await send(`${logs}/waits`, 'PUT');
  assert.equal(await valuesIn('waits', '?from=next&wait=20ms'), []);
  const waiting = valuesIn('waits', '?from=0&wait=30');
  await send(`${logs}/waits/records`, 'POST', { value: 'there' });
  assert.equal(await waiting, ['there']);
  assert.equal(await valuesIn('waits', '?from=time:2020-01-01T00:00:00+01:00'), ['there']);
});

test('positions show their lag, are compared and set, and never pass the end', async () => {
  await send(`${logs}/read`, 'PUT');
  await send(`${logs}/read/records`, 'POST', 'a\nb\nc\n');
  const position = `${logs}/read/positions/mail`;
  assert.is((await send(position)).json.code, 'POSITION_NOT_FOUND');
  assert.is((await send(position, 'PUT', { offset: 2, expected: 0 })).json.lag, 1);
  const lost = await send(position, 'PUT', { offset: 3, expected: 0 });
  assert.equal([lost.status, lost.json.code, lost.json.offset], [409, 'POSITION_MISMATCH', 2]);
  assert.is((await send(position, 'PUT', { offset: 4 })).status, 409);
  assert.is((await send(position, 'PUT', { offset: 3, logUid: '0'.repeat(32) })).status, 410);
  assert.equal(await valuesIn('read', '?from=position:mail'), ['c']);
  assert.is((await send(`${position}?expected=1`, 'DELETE')).status, 409);
  assert.is((await send(position, 'DELETE')).status, 204);
  assert.equal((await send(`${logs}/read/positions`)).json.positions, []);
});

test('a list of positions that takes several pages of the service is whole', async () => {
  await send(`${logs}/many`, 'PUT');
  for (let first = 0; first < 600; first += 50) {
    const names = Array.from({ length: 50 }, (_, i) => `p${first + i}`);
    await Promise.all(names.map((name) => send(`${logs}/many/positions/${name}`, 'PUT', { offset: 0 })));
  }
  assert.is((await send(`${logs}/many/positions`)).json.positions.length, 600);
});

test('every refusal is JSON with a code and a sentence, and no foreign page gets in', async () => {
  const admin = logs.replace('logs', 'admin');
  const cases: [Awaited<ReturnType<typeof send>>, number][] = [
    [await send(`${logs}/a/b`), 404],
    [await send(`${logs}/.hidden`), 400],
    [await send(logs, 'POST'), 405],
    [await send(`${logs}/default/records?from=9`), 400],
    [await send(`${logs}/default/records`, 'POST', 'x', { 'content-type': 'image/png' }), 415],
    [await send(`${logs}/default/records`, 'POST', { value: 'v', key: 'k'.repeat(70_000) }), 400],
    [await send(`${logs}/default/records`, 'POST', 'x', { origin: 'https://other.example' }), 403],
    [await send(`${admin}/level?to=debug`, 'POST', '', { origin: 'https://app.example' }), 403],
    [await send(`${admin}/keyring/list`, 'POST'), 404],
  ];
  for (const [{ status, json }, expected] of cases) {
    assert.is(status, expected, json.message);
    assert.match(json.code, /^[A-Z_]+$/);
    assert.match(json.message, /\w+ \w+ \w+/);
    assert.equal([json.retriable, json.outcomeUnknown], [false, false]);
  }
  assert.equal((await send(`${admin}/level?to=warn`, 'POST')).json, { level: 'warn' });
});

test('the command line creates a stream, and describes all that HTTP can set', async () => {
  const to = ['--to', server.address];
  const created = await run(['log', 'create', 'typed', '--content-type', 'application/json', ...to]);
  assert.is(created.code, 0, created.stderr);
  const headers = { 'content-type': 'application/json', 'stream-closed': 'true' };
  await send(`http://${server.address}/v1/stream/typed`, 'POST', '[1,2]', headers);
  const described = JSON.parse((await run(['log', 'describe', 'typed', ...to])).stdout);
  assert.equal(described, (await send(`${logs}/typed`)).json);
  assert.equal(
    [described.contentType, described.closed, described.committedEnd],
    ['application/json', true, 2],
  );
  assert.is((await run(['log', 'create', 'untyped', '--content-type', 'json', ...to])).code, 2);
  assert.is((await send(`${logs}/untyped`)).status, 404);
});

test('a long header name is stored whole, or refused', async () => {
  await send(`${logs}/names`, 'PUT');
  const append = (name) => send(`${logs}/names/records`, 'POST', { value: 'x', headers: { [name]: 'v' } });
  const name = `${'h'.repeat(1023)}é${'z'.repeat(100)}`;
  assert.equal([(await append(name)).status, (await append('h'.repeat(70_000))).status], [200, 400]);
  const { records } = (await send(`${logs}/names/records`)).json;
  assert.equal(
    records.map(({ headers }) => headers),
    [[[name, 'v']]],
  );
});

test('a condition in the wrong place, or given twice, is refused and changes nothing', async () => {
  const [log, stream] = [`${logs}/guarded`, `http://${server.address}/v1/stream/guarded`];
  const logUid = '0'.repeat(32);
  await send(log, 'PUT');
  await send(`${log}/records`, 'POST', { value: 'a' });
  await send(`${log}/positions/p`, 'PUT', { offset: 1 });
  const requests = [
    [`${log}/positions/p`, 'DELETE', { expected: 0 }],
    [`${log}/positions/p?expected=5`, 'PUT', { offset: 0, expected: 1 }],
    [`${log}/positions/p`, 'PUT', '{"offset":0,"expected":0,"expected":1}'],
    [`${stream}?expectedOffset=99`, 'POST', 'b'],
    [`${stream}?logUid=${logUid}`, 'DELETE'],
    [log, 'DELETE', { logUid }],
  ];
  for (const request of requests) assert.is((await send(...request)).status, 400, request.join(' '));
  const { offset, committedEnd } = (await send(`${log}/positions/p`)).json;
  assert.equal([offset, committedEnd], [1, 1]);
});

test('UTF-16, unannounced gzip, seconds for milliseconds and a 31st of February are refused', async () => {
  const append = (body) => send(`${logs}/default/records?format=lines`, 'POST', body);
  assert.match((await append(Buffer.from('\ufeffa\r\nb\r\n', 'utf16le'))).text, 'send UTF-8');
  assert.match((await append(gzipSync('a\n'))).text, 'Content-Encoding: gzip');
  const expiring = { contentType: 'text/plain', expiresAtMs: 1_898_290_421 };
  assert.is((await send(`${logs}/expiring`, 'PUT', expiring)).status, 400);
  const headers = { 'Stream-Expires-At': '2030-02-31T00:00:00Z' };
  assert.is((await send(`http://${server.address}/v1/stream/expiring`, 'PUT', '', headers)).status, 400);
});

test.run();

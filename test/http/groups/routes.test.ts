// Groups over HTTP. The guide's own requests are in test/client/groups/guide.test.ts.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { head, Raw, send } from '../support.ts';
import { until } from '../../support/sidecar.ts';
import { numbered, withSidecar } from '../../client/groups/support.ts';

const test = suite('http/groups/routes');
withSidecar(test, ['--max-batch', '24MiB', '--max-frame', '32MiB']);

function groupAt({ address }, log, group = 'g') {
  const url = `http://${address}/v1/logs/${log}/groups/${group}`;
  return { url, post: (path, body) => send(`${url}/${path}`, 'POST', body) };
}

test('a group is created once, listed and deleted', async ({ server, jobs }) => {
  const log = await jobs(numbered(3));
  const { url } = groupAt(server, log, 'h');
  const made = await send(url, 'PUT', { byKey: true, from: 2 });
  assert.equal([made.status, made.json.byKey, made.json.backlog], [201, true, 1]);
  assert.is((await send(url, 'PUT', { byKey: true, from: 2 })).status, 200);
  const other = await send(url, 'PUT');
  assert.equal([other.status, other.json.code], [409, 'GROUP_EXISTS']);
  const { groups } = (await send(url.slice(0, -2))).json;
  assert.is(groups.map(({ group }) => group).join(), 'g,h');
  assert.is((await send(url, 'DELETE')).status, 204);
  const gone = await send(url);
  assert.equal([gone.status, gone.json.code], [404, 'GROUP_NOT_FOUND']);
});

test('a claim shows records as a read does, and a list settles each in its own way', async ({
  server,
  jobs,
}) => {
  const binary = { value: Buffer.from([255]), key: 'k', headers: [['a', 'b']] };
  const log = await jobs([binary, 'again', 'release', 'dead']);
  const { url, post } = groupAt(server, log);
  const { records, leaseMs } = (await post('claim?limit=10&lease=2m')).json;
  const read = (await send(`http://${server.address}/v1/logs/${log}/records`)).json.records;
  assert.equal(
    records.map(({ token: _token, attempt: _attempt, fence: _fence, ...record }) => record),
    read,
  );
  assert.is(leaseMs, 120_000);
  const actions = [
    {},
    { action: 'again', delayMs: 60_000, error: 'why' },
    { action: 'release' },
    { action: 'dead' },
  ];
  const settled = await post(
    'settle',
    records.map(({ token }, i) => ({ token, ...actions[i] })),
  );
  assert.equal(settled.json, { outcomes: ['ok', 'ok', 'ok', 'ok'] });
  const { open } = await until(async () => {
    const { json } = await send(url);
    return json.dead === 1 && json;
  });
  assert.equal(
    open.map(({ state, attempts, error }) => [state, attempts, error]),
    [
      ['delayed', 1, 'why'],
      ['waiting', 0, ''],
    ],
  );
  assert.equal((await post('retry-dead')).json, { retried: 1, skipped: 0, left: 0 });
});

test('the status of a single token tells its outcome', async ({ server, jobs }) => {
  const { post } = groupAt(server, await jobs(['a']));
  const [first] = (await post('claim?lease=100ms')).json.records;
  const [second] = (await post('claim?wait=10s')).json.records;
  assert.ok(second.alone);
  const outcomeOf = async (path, token) => {
    const { status, json } = await post(path, { token });
    return `${status} ${json.outcome}`;
  };
  assert.is(await outcomeOf('settle', first.token), '409 taken-over');
  assert.is(await outcomeOf('extend', first.token), '409 taken-over');
  assert.is(await outcomeOf('settle', '0'.repeat(80)), '400 unknown-token');
  assert.is(await outcomeOf('settle', second.token), '200 ok');
  assert.is(await outcomeOf('settle', second.token), '200 already-settled');
  assert.is(await outcomeOf('extend', second.token), '409 already-settled');
});

test('a wrong request says what is expected, and changes nothing', async ({ server, jobs }) => {
  const { url, post } = groupAt(server, await jobs(['a', 'b']));
  const [{ token }] = (await post('claim')).json.records;
  const wrong = [
    ['claim?lease=1ms', undefined, 400, /100ms to 12h/],
    ['claim?limit=1001', undefined, 400, /1 to 1000/],
    ['claim?max=2', undefined, 400, /accepts limit, wait/],
    ['claim', { limit: 2 }, 400, /in the query/],
    ['settle', undefined, 400, /"token"/],
    ['settle', [token], 400, /item 1: expected/],
    ['settle', [{ token }, { token: 'x' }], 400, /item 2: token/],
    ['settle', { token, actoin: 'again' }, 400, /no field "actoin"/],
    ['settle', { token, error: 'failed' }, 400, /needs "action"/],
    ['settle', { token, action: 'ack' }, 400, /done, again, release, dead/],
    ['settle', Array(1_001).fill({ token }), 413, /at most 1000/],
  ];
  for (const [path, body, status, pattern] of wrong) {
    const answer = await post(path, body);
    assert.is(answer.status, status, path);
    assert.match(answer.json.message, pattern);
  }
  assert.is((await send(`${url}/claim`)).status, 405);
  const { held, done, attempts } = (await send(url)).json;
  assert.equal([held, done, attempts], [1, 0, 1]);
});

test('a claim whose client has gone takes no record', async ({ client, server, jobs }) => {
  const log = await jobs([]);
  const waiting = (count) =>
    until(async () => (await client.groups.describe(log, 'g')).waitingClaims === count);
  const raw = new Raw(server.port, head('POST', `/v1/logs/${log}/groups/g/claim?wait=30s`));
  await waiting(1);
  raw.socket.destroy();
  await waiting(0);
  const claiming = groupAt(server, log).post('claim?wait=30s');
  await client.produce(log, { value: 'a' });
  assert.is((await claiming).json.records[0].attempt, 1);
});

test('an invalid wait is refused with a message that gives the maximum', async ({ server, jobs }) => {
  const url = `http://${server.address}/v1/logs/${await jobs([])}/groups/g/claim?wait=99x`;
  assert.match(await (await fetch(url, { method: 'POST' })).text(), 'at most 60s');
});

test('a record whose JSON exceeds the budget for answers is claimed, and others wait until it is sent', async ({
  server,
  jobs,
}) => {
  // Each of these bytes takes six in JSON.
  const log = await jobs([{ value: Buffer.alloc(22 * 1024 * 1024, 1) }]);
  const { url, post } = groupAt(server, log);
  const unread = await fetch(`${url}/claim`, { method: 'POST' });
  assert.is(unread.status, 200);
  await send(`http://${server.address}/v1/logs/${log}/records`, 'POST', { value: 'x'.repeat(20_000) });
  assert.is((await post('claim')).status, 503);
  await unread.body.cancel();
  const [{ offset, attempt }] = await until(async () => (await post('claim')).json.records);
  assert.equal([offset, attempt], [1, 1]);
});

test.run();

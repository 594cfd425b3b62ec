// Scheduled records as users reach them on a real server: the client, HTTP, the spool and the command line.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import type { Client } from '../../../src/client/client.ts';
import { connect } from '../../../src/client/client.ts';
import { Receiver } from '../forwards/http/support.ts';
import { send } from '../../http/support.ts';
import type { Server } from '../../support/sidecar.ts';
import { run, serve } from '../../support/in-process.ts';
import { endAll, until } from '../../support/sidecar.ts';
import { MINUTE, refusalOf, YEAR } from './support.ts';

const test = suite('scheduled records: interfaces');

const NEXT_YEAR = `${new Date().getUTCFullYear() + 1}-12-01`;
const NINE = Date.parse(`${NEXT_YEAR}T09:00Z`);
const TRACE = (digit) => ({ traceparent: `00-${digit.repeat(32)}-${digit.repeat(16)}-01` });

let server: Server;
let client: Client;
let receiver: Receiver;
let logs = 0;

test.before(async () => {
  receiver = await Receiver.start();
  server = await serve({ args: ['--forward', `hooks=${receiver.url}/in`] });
  client = await connect(server.address);
});

test.after(async () => {
  await client.close();
  receiver.close();
  await endAll();
});

async function newLog(name = `log${++logs}`) {
  await client.logs.create(name);
  return name;
}

const http = (path, ...rest) => send(`http://${server.address}${path}`, ...rest);
const cli = (args, input) => run([...args, '--to', server.address], { input });

async function entered(log, count) {
  const { records } = await until(async () => {
    const found = await client.fetch(log);
    return found.records.length >= count && found;
  });
  return records.map(({ value }) => `${value}`);
}

test('the client schedules, pages, cancels and runs', async () => {
  const log = await newLog('n'.repeat(200));
  const records = [{ value: 'a', key: 'k', headers: [['h', 'v']] }, { value: 'b' }, { value: 'c' }];
  const options = { at: new Date(NINE), idempotencyKey: 'once' };
  const receipt = await client.schedule(log, records, options);
  const { firstId: id } = receipt;
  assert.equal(receipt, {
    firstId: id,
    count: 3,
    due: NINE,
    duplicate: false,
    canceled: false,
    replaced: false,
  });
  assert.equal(await client.schedule(log, records, { ...options, at: NINE }), {
    ...receipt,
    duplicate: true,
  });
  const first = await client.schedules.list(log, { limit: 2 });
  const second = await client.schedules.list(log, { after: first.next });
  assert.equal([first.records.length, `${second.records[0].value}`, second.next], [2, 'c', null]);
  assert.equal(await client.schedules.get(log, id), first.records[0]);
  assert.equal([`${first.records[0].key}`, `${first.records[0].headers}`], ['k', 'h,v']);
  assert.equal(await client.schedules.cancel(log, [id, id]), ['ok', 'not-pending']);
  assert.is(await client.schedules.run(log, id + 1), 'ok');
  const { due } = await client.schedule(log, { value: 'soon' }, { afterMs: 200 });
  assert.equal(await entered(log, 2), ['b', 'soon']);
  assert.ok((await client.fetch(log)).records[1].appendTime >= due - 1);
  assert.is(await client.schedules.cancelAll(log), 1);
  await until(async () => (await client.schedules.describe(log)).pending === 0);
  assert.equal(await client.schedules.describe(log), { pending: 0, nextDue: null, lateMs: 0, blocked: null });
});

test('the client, HTTP and the command resolve ids, and cancel and replace by key', async () => {
  const log = await newLog();
  const path = `/v1/logs/${log}`;
  const options = { at: NINE, idempotencyKey: 'a/b c' };
  const post = (query) =>
    http(`${path}/records?${query}`, 'POST', { value: 'x' }, { 'Idempotency-Key': 'a/b c' });
  const byKey = async () => (await http(`${path}/scheduled-by-key?key=a%2Fb%20c`, 'DELETE')).status;
  const { firstId: id } = await client.schedule(log, { value: 'x' }, options);
  assert.equal([await byKey(), await byKey()], [204, 404]);
  assert.is((await client.schedule(log, { value: 'x' }, options)).canceled, true);
  assert.is((await post(`at=${NINE}`)).json.canceled, true);
  assert.equal((await http(`${path}/scheduled/${id}/status`)).json, { id, state: 'canceled', offset: null });

  assert.is((await post('after=1h&replace=true')).json.replaced, false);
  assert.is((await client.schedule(log, { value: 'y' }, { ...options, replace: true })).replaced, true);
  assert.is(await client.schedules.cancelByKey(log, 'a/b c'), 'ok');
  const keyed = ['--idempotency-key', 'a/b c'];
  await cli(['produce', log, 'z', '--after', '1h', '--replace', ...keyed]);
  assert.match((await cli(['schedule', 'cancel', log, ...keyed])).stdout, '"action":"cancel"');
  const last = JSON.parse(
    (await cli(['produce', log, 'now', '--after', '0s', '--replace', ...keyed])).stdout,
  );
  assert.equal(await entered(log, 1), ['now']);
  assert.equal(await client.schedules.status(log, last.firstId), { state: 'appended', offset: 0 });
  assert.match(
    (await cli(['schedule', 'show', log, `${last.firstId}`])).stdout,
    '"state":"appended","offset":0',
  );
  const { status, json } = await http(`${path}/scheduled/${last.firstId}`);
  assert.equal([status, json.state, json.offset], [404, 'appended', 0]);

  assert.is((await post('after=1h&replace=true')).status, 409);
  assert.match((await post('replace=true')).json.message, 'add at or after');
  assert.is((await http(`${path}/records?after=1h&replace=true`, 'POST', { value: 'x' })).status, 400);
  assert.is((await http(`${path}/scheduled-by-key`, 'DELETE')).status, 400);
  assert.instance(
    await refusalOf(client.schedule(log, { value: 'x' }, { at: NINE, replace: true })),
    TypeError,
  );
});

test('the client refuses times that are missing, doubled, in seconds or no dates', async () => {
  const wrong = [undefined, {}, { at: NINE, afterMs: 1 }, { at: NINE / 1000 }, { at: new Date(Number.NaN) }];
  for (const options of [...wrong, { at: NEXT_YEAR }, { afterMs: -1 }, { after: 5 }]) {
    assert.instance(await refusalOf(client.schedule('default', { value: 'x' }, options)), TypeError);
  }
  const far = await refusalOf(client.schedule('default', { value: 'x' }, { afterMs: 11 * YEAR }));
  assert.match(far.message, 'at most ten years ahead');
  assert.is((await client.schedules.describe('default')).pending, 0);
});

test('HTTP schedules, pages, cancels and runs', async () => {
  const log = await newLog();
  const path = `/v1/logs/${log}/scheduled`;
  const body = [{ value: 'a', key: 'k' }, { value: 'b' }, { value: 'c' }];
  const added = await http(`/v1/logs/${log}/records?at=${NEXT_YEAR}T11:00+02:00`, 'POST', body);
  const { firstId: id, count, due, duplicate } = added.json;
  assert.equal([added.status, count, due, duplicate], [202, 3, NINE, false]);
  const page = (await http(`${path}?limit=2`)).json;
  assert.equal([page.pending, page.nextDue, page.blocked], [3, NINE, null]);
  assert.equal(page.records[0], { id, due, scheduledBy: page.records[0].scheduledBy, key: 'k', value: 'a' });
  assert.equal((await http(`${path}/${id}`)).json, page.records[0]);
  const last = (await http(`${path}?cursor=${page.cursor}`)).json;
  assert.equal([last.records.map(({ value }) => value), last.cursor], [['c'], null]);
  const statuses = [];
  for (const [end, method] of [
    [id, 'DELETE'],
    [id, 'DELETE'],
    [id, 'GET'],
    [`${id + 1}/run`, 'POST'],
    ['x', 'GET'],
  ]) {
    statuses.push((await http(`${path}/${end}`, method)).status);
  }
  assert.equal(statuses, [204, 404, 404, 204, 400]);
  assert.equal((await http(path, 'DELETE')).json, { canceled: 1 });
  assert.equal(await entered(log, 1), ['b']);
});

test('a key is the same whichever way it comes in, and whatever its trace', async () => {
  const log = await newLog();
  const post = (query, headers) => {
    return http(
      `/v1/logs/${log}/records?${query}`,
      'POST',
      { value: 'a' },
      { 'idempotency-key': 'k', ...headers },
    );
  };
  const first = await post('after=10m', TRACE('1'));
  const again = await post('after=600s', TRACE('2'));
  assert.equal(again.json, { ...first.json, duplicate: true });
  assert.equal(
    [first, again].map(({ headers }) => headers.get('idempotency-status')),
    ['stored', 'duplicate'],
  );
  const receipt = await client.schedule(log, { value: 'a' }, { afterMs: 10 * MINUTE, idempotencyKey: 'k' });
  assert.equal([receipt.firstId, receipt.duplicate], [first.json.firstId, true]);
  assert.is((await post('after=11m')).status, 422);
});

test('HTTP refuses a wrong time, and what needs an offset, and stores nothing', async () => {
  const log = await newLog();
  const producer = { 'producer-id': 'p', 'producer-epoch': '0', 'producer-seq': '0' };
  const refusals = [
    ['at=2031-02-30', 'a time that exists'],
    ['at=1900000000', 'a time that exists'],
    ['at=9999-01-01', 'at most ten years ahead'],
    ['after=600', 'a duration with its unit'],
    ['after=-5s', 'a duration with its unit'],
    [`after=1s&at=${NEXT_YEAR}`, 'either a due time or a delay'],
    ['after=1s&expectedOffset=0', 'cannot be combined with'],
    ['after=1s', 'cannot be combined with', producer],
    ['', 'to schedule records', { 'sidelog-after': '1s' }],
  ];
  for (const [query, words, headers] of refusals) {
    const { status, json } = await http(`/v1/logs/${log}/records?${query}`, 'POST', { value: 'a' }, headers);
    assert.equal([status, json.message.includes(words)], [400, true], query);
  }
  assert.is((await http(`/v1/stream/${log}?after=10m`, 'POST', 'a')).status, 400);
  assert.equal([(await client.schedules.describe(log)).pending, await entered(log, 0)], [0, []]);
});

test('the spool keeps a request until it is due, and its query and no Sidelog header reach the upstream', async () => {
  const headers = { 'sidelog-at': `${NEXT_YEAR}T09:00`, 'idempotency-key': 'r' };
  const first = await http('/v1/spool/hooks/remind?after=x', 'POST', 'later', headers);
  const again = await http('/v1/spool/hooks/remind?after=x', 'POST', 'later', headers);
  assert.equal([first.status, again.headers.get('idempotency-status')], [200, 'duplicate']);
  for (const after of ['soon', '4000d']) {
    assert.is(
      (await http('/v1/spool/hooks', 'POST', 'never', { 'sidelog-after': after })).status,
      400,
      after,
    );
  }
  await http('/v1/spool/hooks', 'POST', 'soon', { 'sidelog-after': '50ms' });
  await until(() => receiver.requests.length === 1);
  const id = Number(first.headers.get('sidelog-scheduled-id'));
  assert.is((await client.schedules.get('hooks', id)).due, NINE);
  await client.schedules.run('hooks', id);
  await until(() => receiver.requests.length === 2);
  const got = receiver.requests.map(({ url, body, headers }) => [url, `${body}`, headers['sidelog-at']]);
  assert.equal(got, [
    ['/in', 'soon', undefined],
    ['/in/remind?after=x', 'later', undefined],
  ]);
  assert.not.match(server.output.stderr, /sidelog-(at|after)/);
});

test('the command line schedules, lists, runs and cancels', async () => {
  const log = await newLog();
  const produced = JSON.parse(
    (await cli(['produce', log, '--at', `${NEXT_YEAR} 09:00`], 'a\nb\nc\n')).stdout,
  );
  const { firstId: id } = produced;
  assert.equal(produced, { records: 3, firstId: id, due: NINE, duplicate: false });
  const listed = await cli(['schedule', 'list', log, '--limit', '2']);
  assert.equal(
    `${listed.stdout}`
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line).value),
    ['a', 'b'],
  );
  assert.match(listed.stderr, '3 records are pending');
  const ran = await cli(['schedule', 'run', log, '7', `${id + 1}`]);
  assert.equal([ran.code, JSON.parse(ran.stdout).id], [1, id + 1]);
  assert.match(ran.stderr, 'record 7 is not pending');
  assert.is((await cli(['schedule', 'cancel', log, `${id}`])).code, 0);
  assert.is(JSON.parse((await cli(['schedule', 'cancel', log, '--all', '--yes'])).stdout).canceled, 1);
  assert.equal(await entered(log, 1), ['b']);
});

test('produce reads --after as --since does, and refuses what could be misread', async () => {
  const log = await newLog();
  const before = Date.now();
  const { due } = JSON.parse((await cli(['produce', log, 'x', '--after', '1h30m'])).stdout);
  assert.is(Math.round((due - before) / (10 * MINUTE)), 9);
  const wrong = [
    ['--after', '10'],
    ['--after', '5m ago'],
    ['--at', '2031-02-30'],
    ['--after', '1s', '--expect', '0'],
  ];
  for (const args of wrong) assert.is((await cli(['produce', log, 'x', ...args])).code, 2, args.join(' '));
  assert.is((await client.schedules.describe(log)).pending, 1);
});

test('the command says which records are past canceling behind a full log', async () => {
  const log = await newLog();
  await cli(['log', 'buffer', log, '--budget', '1MiB']);
  for (let i = 0; i < 2; i++) await client.produce(log, { value: Buffer.alloc(600_000) });
  await client.schedule(log, [{ value: 'a' }, { value: 'b' }], { afterMs: 0 });
  await client.schedule(log, { value: 'c' }, { at: NINE });
  await until(async () => (await client.schedules.describe(log)).blocked !== null);
  const [listed, canceled] = [
    await cli(['schedule', 'list', log]),
    await cli(['schedule', 'cancel', log, '--all', '--yes']),
  ];
  assert.equal([canceled.code, JSON.parse(canceled.stdout).canceled], [1, 1]);
  for (const { stderr } of [listed, canceled]) assert.match(stderr, /on the way into .*: 2 records/);
});

test('the status and the metrics tell what is pending, by the name of the target', async () => {
  const log = await newLog();
  await client.schedule(log, [{ value: 'a' }, { value: 'b' }], { at: NINE });
  const { schedules } = (await http('/status')).json;
  const view = { log, pending: 2, nextDue: NINE, lateMs: 0, blocked: null };
  assert.equal(
    schedules.find((one) => one.log === log),
    view,
  );
  const { text } = await http('/metrics');
  assert.match(text, `sidelog_scheduled_records{log="${log}"} 2\n`);
  assert.match(text, `sidelog_scheduled_next_due_timestamp_seconds{log="${log}"} ${NINE / 1000}\n`);
  assert.match(text, `sidelog_scheduled_late_seconds{log="${log}"} 0\n`);
});

test.run();

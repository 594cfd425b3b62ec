// Following one key as a long poll, as server-sent events and with `consume --key --follow`.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { withClient } from '../support/clients.ts';
import { endAll, exitOf, freeAddress, serve, spawnSidelog, until } from '../support/sidecar.ts';
import { createLog, Events, TIMEOUT_MS, valuesOf } from './links/support.ts';
import { send } from './support.ts';

const test = suite('http/follow-key');
let server = null;
let log = null;
let name = null;
let logCount = 0;

test.before(async () => {
  server = await serve({ listen: await freeAddress() });
});
test.before.each(async () => {
  name = `chat${logCount++}`;
  log = await createLog(server, name);
  await log.append('7', 'a', 'b');
  await log.append('8', 'other');
});
test.after(endAll);

const follow = (query = '', id = '') =>
  new Events(`${log.url}/records?key=7&live=sse${query}`, id ? { 'last-event-id': id } : {});
const trim = (offset) => withClient(server.address, (client) => client.logs.trim(name, offset));

test('a long poll waits for its own key, and reports the end of the log when it times out', async () => {
  const waiting = send(`${log.url}/records?key=7&from=3&wait=60s`);
  await log.append('8', 'other');
  const { json } = await send(`${log.url}/records?key=7&from=3&wait=50ms`);
  assert.equal([json.records, json.nextOffset, json.upToDate], [[], 4, true]);
  await log.append('7', 'c');
  assert.equal(valuesOf(await waiting), ['c']);
});

test('events continue after any id without a gap or a duplicate, whatever the URL starts at', async () => {
  const first = await follow().caughtUp();
  const values = ['a', 'b', '\n\nid:0\r\ndata:x', 'end'];
  await log.append('7', ...values.slice(2));
  assert.equal((await first.sees(/"end"/)).values, values);
  let seen = 0;
  for (const { event, id } of first.all) {
    if (event === undefined) seen++;
    for (const resumed of [
      follow('&from=next', id),
      follow('&last=true', id),
      follow(`&lastEventId=${id}`),
    ]) {
      assert.equal((await resumed.caughtUp()).values, values.slice(seen));
    }
  }
});

test('events start at the end or at the last record, and span several pages', async () => {
  const [next, last] = [await follow('&from=next').caughtUp(), await follow('&last=true').caughtUp()];
  const values = Array.from({ length: 2100 }, (_, i) => `v${i}`);
  await log.append('7', ...values);
  assert.equal((await next.sees(/v2099.*\n.*\n\n/)).values, values);
  assert.equal((await last.sees(/v2099.*\n.*\n\n/)).values, ['b', ...values]);
  assert.is((await follow().caughtUp()).values.length, 2102);
});

test('a trim fails a reader that missed records, but not one that is waiting', async () => {
  const waiting = await follow().caughtUp();
  await log.append('8', 'other');
  await trim(4);
  await log.append('7', 'c');
  assert.equal((await waiting.sees(/"c"/)).values, ['a', 'b', 'c']);
  assert.is((await follow('&from=earliest', waiting.all[0].id).ended()).status, 410);
  assert.is((await follow().ended()).status, 410);
  assert.equal((await follow('&from=earliest').caughtUp()).values, ['c']);
});

test('deleting the log ends the events, and their ids are refused by a new log of that name', async () => {
  const events = await follow().caughtUp();
  await send(log.url, 'DELETE');
  assert.is((await events.ended()).all.at(-1).event, 'error');
  await (await createLog(server, name)).append('7', 'x', 'y', 'z');
  assert.is((await follow('', events.all[0].id).sees(/LOG_CHANGED/)).status, 410);
});

test('invalid requests get a status instead of events, and HEAD does not wait', async () => {
  for (const query of ['live=sse', 'key=7&live=sse&wait=1', 'key=7&lastEventId=', 'key=7&last=true&wait=1']) {
    assert.is((await send(`${log.url}/records?${query}`)).status, 400, query);
  }
  assert.is((await follow('', '1').ended()).status, 400);
  assert.is((await send(`http://${server.address}/v1/logs/default/records?key=7&live=sse`)).status, 409);
  assert.is((await send(`${log.url}/records?key=7&live=sse`, 'HEAD')).status, 200);
});

test('consume --key --follow continues after a restart, and ends at --count or an interrupt', async () => {
  const [all, counted] = [[], ['--last', '--count', '2']].map((flags) => {
    const child = spawnSidelog(['consume', name, '--key', '7', '--follow', '--to', server.address, ...flags]);
    const consumer = { child, text: '' };
    child.stdout.on('data', (chunk) => (consumer.text += chunk));
    return consumer;
  });
  await until(() => all.text === 'a\nb\n' && counted.text === 'b\n', TIMEOUT_MS);
  await server.end('SIGKILL');
  server = await serve({ dataDir: server.dataDir, listen: server.address });
  await log.append('7', 'c', 'd');
  assert.is(await exitOf(counted.child), 0);
  await until(() => all.text === 'a\nb\nc\nd\n' && counted.text === 'b\nc\n', TIMEOUT_MS);
  all.child.kill('SIGINT');
  assert.is(await exitOf(all.child), 130);
});

test.run();

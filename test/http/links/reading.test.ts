// What a link can and cannot read, on a real server.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { signLink } from '../../../src/client/sign-link.ts';
import { RESERVED_KEY_PREFIX } from '../../../src/wire/streams/stream-records.ts';
import { endAll } from '../../support/sidecar.ts';
import { send } from '../support.ts';
import { createLog, Events, SECRET, serveLinks, valuesOf } from './support.ts';

const test = suite('http/links/reading');
let server = null;
let chat = null;
let origin = null;

test.before(async () => {
  server = await serveLinks(['--log-level', 'debug']);
  origin = `http://${server.ready.linkAddress}`;
  chat = await createLog(server);
  await chat.append('7', 'mine');
  await chat.append('8', 'theirs');
});
test.after(endAll);

function assertInert(headers) {
  assert.is(headers['cache-control'], 'no-store');
  assert.is(headers['x-content-type-options'], 'nosniff');
  assert.is(headers['access-control-allow-origin'], '*');
  assert.match(headers['content-security-policy'], /^sandbox; default-src 'none'/);
}

test('a link reads its key from any origin, with inert and uncached responses', async () => {
  const read = await send(chat.link('7'), 'GET', undefined, { origin: 'https://app.example' });
  assert.equal(valuesOf(read), ['mine']);
  assertInert(Object.fromEntries(read.headers));
  const events = await new Events(`${chat.link('7')}?live=sse`, { host: 'app.example' }).caughtUp();
  assert.equal(events.values, ['mine']);
  assertInert(events.headers);
  assert.is((await send(chat.link('7'), 'OPTIONS')).headers.get('access-control-allow-headers'), '*');
  assert.equal(valuesOf(await send(chat.link('k'.repeat(2048)))), []);
});

test('a link cannot name another key or write, and its port serves nothing else', async () => {
  for (const query of ['key=8', 'keyBase64=OA', 'scan=true', 'from=position:reader']) {
    assert.is((await send(`${chat.link('7')}?${query}`)).status, 400, query);
  }
  assert.is((await send(chat.link(RESERVED_KEY_PREFIX))).status, 400);
  for (const method of ['POST', 'PUT', 'PATCH', 'DELETE']) {
    assert.is((await send(chat.link('7'), method, { value: 'x' })).status, 405);
  }
  for (const path of ['/', '/status', '/metrics', '/v1/logs/chat/records', '/v1/stream/chat']) {
    assert.is((await send(origin + path)).status, 404, path);
  }
});

test('a link to plain records that is read like a stream says how to sign it', async () => {
  const { status, text } = await send(`${chat.link('7')}?offset=-1`);
  assert.is(status, 400);
  assert.match(text, 'sign it as a stream link');
});

test('all invalid links get the same response, whether or not their log exists', async () => {
  const secret = 'w'.repeat(32);
  const responses = new Set();
  for (const url of [
    chat.link('7').replace('/Nw/', '/OA/'),
    chat.link('7').replace('/records/', '/stream/'),
    chat.link('7', { secret }),
    chat.link('7', { secret, expiresAt: new Date(1000) }),
    origin + signLink('chat-missing', '7', { secret }),
    origin + signLink('default', '7', { secret: SECRET }),
    `${origin}/v1/link/%ff`,
  ]) {
    const { status, json, headers } = await send(url);
    assert.equal([status, json.code], [403, 'LINK_INVALID']);
    responses.add(JSON.stringify([json, [...headers].filter(([name]) => name !== 'date')]));
  }
  assert.is(responses.size, 1);
  assert.is((await send(chat.link('7', { expiresAt: new Date(1000) }))).json.code, 'LINK_EXPIRED');
});

test('only a stream link reads a stream, as inert content, until the stream is deleted', async () => {
  const url = `http://${server.address}/v1/stream/chat/room/7`;
  const link = chat.link('room/7', { stream: true });
  await send(url, 'PUT', '<script>1</script>', { 'content-type': 'text/html' });
  const read = await send(link);
  assert.is(read.text, '<script>1</script>');
  assertInert(Object.fromEntries(read.headers));
  assertInert((await new Events(`${link}?live=sse&offset=-1`).sees(/script/)).headers);
  assert.is((await send(`${link}?buffer`)).status, 400);
  assert.is((await send(chat.link('7', { stream: true }))).status, 409);
  await send(url, 'DELETE');
  assert.is((await send(link)).status, 404);
  assert.equal(valuesOf(await send(chat.link('room/7'))), []);
  assert.equal((await new Events(`${chat.link('room/7')}?live=sse`).caughtUp()).values, []);
});

test('invalid parameters of a valid link get a client error', async () => {
  await send(`http://${server.address}/v1/stream/chat/text`, 'PUT', 'a');
  for (const link of [chat.link('7'), chat.link('text', { stream: true })]) {
    const events = new Events(`${link}?live=sse${link.includes('/stream/') ? '&offset=-1' : ''}`);
    const prefix = (await events.caughtUp()).all[0].id.slice(0, 17);
    for (const value of [
      '9999999999999999',
      '9007199254740991',
      '-2',
      '%00%ff',
      'time:2026-99-99T00:00:00Z',
    ]) {
      const name = link.includes('/stream/') ? `offset=${prefix}` : 'from=';
      assert.is((await send(`${link}?${name}${value}`)).status, 400, name + value);
      const resumed = new Events(origin + events.request.path, { 'last-event-id': prefix + value });
      assert.is((await resumed.ended()).status, 400, value);
    }
  }
});

test('the debug log has no link, even one that was sent to the main port', async () => {
  const link = chat.link('7');
  await send(link);
  const misdirected = await send(link.replace(origin, `http://${server.address}`));
  assert.is(misdirected.status, 404);
  assert.match(misdirected.text, '--link-listen');
  const path = link.slice(origin.length);
  for (const misplaced of [path, `/${encodeURIComponent(path)}`, path.slice('/v1'.length)]) {
    for (const base of ['/v1/stream', '/v1/stream/chat', '/v1/logs', '/proxy']) {
      await send(`http://${server.address}${base}${misplaced}`);
    }
  }
  assert.is(await server.end(), 0);
  assert.match(server.output.stderr, 'logs/chat');
  assert.not.match(server.output.stderr, /link\/|first-secret/);
  assert.not.match(server.output.stderr, link.slice(-43));
});

test.run();

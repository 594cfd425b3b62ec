// Links over time: expiry, rotation, limits, shutdown, standby and the other ways to run a server.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { serve as serveEmbedded } from '../../../src/embedded.ts';
import { Release } from '../../deploy/chart.ts';
import { Prefix } from '../../features/bucket/processes.ts';
import { TestCluster } from '../../support/cluster.ts';
import { S3Mock } from '../../support/s3-mock.ts';
import {
  endAll,
  exitOf,
  freeAddress,
  hasProgram,
  run,
  serve,
  skipUnless,
  spawnSidelog,
  temporaryFolder,
  until,
} from '../../support/sidecar.ts';
import { head, Raw, send } from '../support.ts';
import {
  createLog,
  Events,
  linkFlags,
  SECRET,
  secretFile,
  serveLinks as serveLinksWith,
  TIMEOUT_MS,
  valuesOf,
} from './support.ts';

const test = suite('http/links/lifecycle');
test.after.each(endAll);

const serveLinks = (args = [], options = {}) => serveLinksWith(args, { ...options, ownProcess: true });
const follow = (link) => new Events(`${link}?live=sse`);
const statusOf = (url) =>
  send(url).then(
    ({ status }) => status,
    () => null,
  );
const untilStatus = (url, status) => until(async () => (await statusOf(url)) === status, TIMEOUT_MS);

test('expiry ends events and long polls, and disconnects a client that does not read', async () => {
  const chat = await createLog(await serveLinks(['--max-link-connections', '3']));
  for (let i = 0; i < 24; i++) await chat.append('large', 'x'.repeat(900_000));
  const options = { expiresAt: new Date(Date.now() + 4000) };
  const { port, pathname } = new URL(chat.link('large', options));
  const stalled = new Raw(Number(port), head('GET', `${pathname}?live=sse`));
  stalled.socket.pause();
  const poll = send(`${chat.link('7', options)}?wait=60s`);
  const events = await follow(chat.link('7', options)).caughtUp();
  assert.match((await events.ended()).all.at(-1).data, 'LINK_EXPIRED');
  assert.is((await poll).json.code, 'LINK_EXPIRED');
  assert.is(events.all.length, 2, 'the response ended before the first heartbeat');
  await Promise.all(
    [1, 2].map(() =>
      until(
        () =>
          follow(chat.link('7'))
            .caughtUp()
            .catch(() => false),
        TIMEOUT_MS,
      ),
    ),
  );
  await untilStatus(chat.link('7'), 200);
  stalled.socket.destroy();
});

test('a stream link does not renew a TTL, and its expiry ends its responses', async () => {
  const server = await serveLinks();
  const chat = await createLog(server);
  const url = `http://${server.address}/v1/stream/chat`;
  await send(`${url}/7`, 'PUT', 'a');
  const link = chat.link('7', { stream: true, validForMs: 3000 });
  const [poll, events] = [
    send(`${link}?live=long-poll&offset=now`),
    new Events(`${link}?live=sse&offset=-1`),
  ];
  assert.is((await send(`${url}/brief`, 'PUT', 'a', { 'stream-ttl': '2' })).status, 201);
  await untilStatus(chat.link('brief', { stream: true }), 404);
  assert.is((await poll).json.code, 'LINK_EXPIRED');
  assert.match((await events.ended()).all.at(-1).data, 'LINK_EXPIRED');
});

test('a restored log refuses the event ids of the original', async () => {
  const original = await serveLinks();
  const chat = await createLog(original);
  await chat.append('7', 'a');
  const { id } = (await follow(chat.link('7')).caughtUp()).all[0];
  await original.end();
  const [backup, dataDir] = ['backup', 'data'].map((name) => join(temporaryFolder(), name));
  for (const args of [
    ['backup', backup, '--data-dir', original.dataDir],
    ['restore', backup, '--data-dir', dataDir],
  ]) {
    const { code, stderr } = await run(args);
    assert.is(code, 0, stderr);
  }
  const { ready } = await serveLinks([], { dataDir });
  const link = chat.link('7').replace(original.ready.linkAddress, ready.linkAddress);
  assert.is((await new Events(`${link}?live=sse&lastEventId=${id}`).sees(/LOG_CHANGED/)).status, 410);
  assert.equal(valuesOf(await send(link)), ['a']);
});

test('secrets rotate without a restart, and removing one ends only its own readers', async () => {
  const server = await serveLinks();
  const chat = await createLog(server);
  const secret = 'n'.repeat(32);
  const old = await follow(chat.link('7')).caughtUp();
  writeFileSync(server.file, `${secret} chat\n${SECRET} chat\n`);
  await untilStatus(chat.link('7', { secret }), 200);
  const renewed = await follow(chat.link('7', { secret })).caughtUp();
  writeFileSync(server.file, secret);
  await until(() => server.output.stderr.includes('link secrets not renewed'), TIMEOUT_MS);
  await chat.append('7', 'before');
  await old.sees(/before/);
  writeFileSync(server.file, `${secret} chat\n`);
  await untilStatus(chat.link('7'), 403);
  await chat.append('7', 'after');
  assert.equal((await old.ended()).values, ['before']);
  assert.match(old.text, 'LINK_INVALID');
  assert.equal((await renewed.sees(/after/)).values, ['before', 'after']);
  assert.not.match(server.output.stderr, secret);
});

test('a full link port leaves file descriptors for clients and new logs', async () => {
  const server = await serveLinks([], { openFiles: 256 });
  const chat = await createLog(server);
  const readers = Array.from({ length: 300 }, () => follow(chat.link('7')));
  await until(() => readers.every(({ status, hasEnded }) => status === 200 || hasEnded), TIMEOUT_MS);
  await (await createLog(server, 'chat2')).append('7', 'a');
  await chat.append('7', 'served');
  await readers.find(({ status }) => status === 200).sees(/served/);
  await until(() => server.output.stderr.includes('too many link connections'), TIMEOUT_MS);
  const served = readers.filter(({ status }) => status === 200).length;
  const { text } = await send(`http://${server.address}/metrics`);
  assert.match(text, `sidelog_link_connections ${served}\n`);
  assert.match(text, `sidelog_link_connections_refused_total ${300 - served}\n`);
  assert.match(text, `sidelog_link_requests_total{result="accepted"} ${served}\n`);
});

test('links need no permission, and do not delay a shutdown', async () => {
  const first = await serveLinks();
  const chat = await createLog(first);
  await chat.append('7', 'a');
  await first.end();
  const flags = ['--policy', secretFile('p,nobody,other,consume\n'), '--shutdown-grace', '10m'];
  const server = await serve({ dataDir: first.dataDir, args: [...linkFlags(), ...flags] });
  assert.is(await statusOf(`http://${server.address}/v1/logs/chat/records?key=7`), 403);
  const link = chat.link('7').replace(first.ready.linkAddress, server.ready.linkAddress);
  assert.equal((await follow(link).caughtUp()).values, ['a']);
  assert.is(await server.end(), 0);
});

test('an open link postpones --exit-when-idle-after', async () => {
  const server = await serveLinks(['--exit-when-idle-after', '3s']);
  const events = await follow((await createLog(server)).link('7', { validForMs: 6000 })).ended();
  assert.match(events.text, 'LINK_EXPIRED');
  assert.is(await exitOf(server.child), 0);
});

test('a node without a majority makes an EventSource retry, and hides the cause', async () => {
  const cluster = await TestCluster.start(3, { args: () => linkFlags() });
  const [survivor, ...others] = cluster.nodes;
  const chat = await createLog(survivor.server);
  await cluster.voters('chat', 3);
  await send(`http://${survivor.address}/v1/stream/chat/s`, 'PUT', 'a');
  const urls = [`${chat.link('7')}?live=sse`, `${chat.link('s', { stream: true })}?live=sse&offset=-1`];
  const open = await Promise.all(urls.map((url) => new Events(url).sees(/event: control/)));
  await Promise.all(others.map((node) => node.end('SIGKILL')));
  for (const events of [...open, ...urls.map((url) => new Events(url))]) {
    const { status, all } = await events.ended();
    const { message, retriable } = JSON.parse(all.at(-1).data);
    assert.equal(
      [status, retriable, message],
      [200, true, 'the server is temporarily unavailable: try again'],
    );
  }
});

test('a standby tells readers to retry, and serves the same port after it takes over', async () => {
  const mock = await S3Mock.start();
  try {
    const bucket = new Prefix(mock, 'shop');
    const owner = await bucket.serve(linkFlags());
    const chat = await createLog(owner);
    await chat.append('7', 'a');
    const events = await follow(chat.link('7')).caughtUp();
    const next = await bucket.serve([]);
    await send(`http://${next.address}/v1/logs/chat/records`, 'POST', { key: '7', value: 'b' });
    await events.ended();
    await until(
      async () => (await send(`http://${owner.address}/livez`)).headers.has('sidelog-standby'),
      TIMEOUT_MS,
    );
    await untilStatus(chat.link('7'), 503);
    assert.is((await follow(chat.link('7')).sees(/"retriable":true/)).status, 200);
    await next.end();
    await untilStatus(chat.link('7'), 200);
    const resumed = new Events(`${chat.link('7')}?live=sse`, { 'last-event-id': events.all[0].id });
    assert.equal((await resumed.caughtUp()).values, ['b']);
    assert.is(await owner.end(), 0);
  } finally {
    await endAll();
    mock.close();
  }
});

test('an embedded server reports its link port, refuses a taken one, and frees it', async () => {
  const start = (linkListen) =>
    serveEmbedded({
      dataDir: temporaryFolder(),
      logLevel: 'error',
      linkListen,
      linkSecretFile: secretFile(),
    });
  const embedded = await start('127.0.0.1:0');
  try {
    const chat = await createLog({ address: embedded.address, ready: embedded });
    await chat.append('7', 'a');
    assert.equal(valuesOf(await send(chat.link('7'))), ['a']);
    assert.match(await start(embedded.linkAddress).catch(String), /--link-listen .*EADDRINUSE/);
  } finally {
    await embedded.stop();
  }
  await (await start(embedded.linkAddress)).stop();
});

test('sidelog run exits with its application although a link is open', async () => {
  const [address, linkAddress] = [await freeAddress(), await freeAddress()];
  const flags = ['--listen', address, '--data-dir', join(temporaryFolder(), 'data'), '--drain', '10m'];
  const child = spawnSidelog(['run', ...flags, ...linkFlags(undefined, linkAddress), '--', 'cat'], {
    stdio: 'pipe',
  });
  await untilStatus(`http://${linkAddress}/v1/link/`, 403);
  const chat = await createLog({ address, ready: { linkAddress } });
  const events = await follow(chat.link('7')).caughtUp();
  child.stdin.end();
  await events.ended();
  assert.is(await exitOf(child), 0);
});

test('the Helm chart mounts the secret file, and gives the link port its own service', () => {
  if (!skipUnless(hasProgram('helm'), 'helm is missing')) return;
  assert.not.match(JSON.stringify(new Release({}).pod), /link-|-links/);
  const release = new Release({ links: { existingSecret: 'mine' } });
  const named = (list, wanted = 'sidelog-links') => list.find(({ name }) => name === wanted);
  const { args, env, volumeMounts } = release.container;
  assert.equal(release.get('Service', 'sidelog-links').spec.ports, [{ name: 'http', port: 8401 }]);
  assert.ok(args.includes('--link-listen=[::]:8401'));
  assert.is(named(env, 'SIDELOG_LINK_SECRET_FILE').value, `${named(volumeMounts).mountPath}/secrets`);
  assert.is(named(release.pod.volumes).secret.secretName, 'mine');
});

test.run();

// The commands of the page on a fleet's certificates, in their order, with three boxes and a hub on loopback.
import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { blocksOf, readersFolder, runScript } from '../support/manual.ts';
import { run, serve } from '../support/in-process.ts';
import { endAll, freePort, until } from '../support/sidecar.ts';

const test = suite('manual/fleet');
test.after(endAll);

const WAIT_MS = 60_000;

/** The reader's machine, and the hosts as folders in it. */
async function site() {
  const folder = readersFolder();
  const hub = `127.0.0.1:${await freePort()}`;
  const blocks = (heading) =>
    blocksOf('docs/operating/fleet-certificates.md', 'sh', heading).map((block) =>
      block.replace('seq 100', 'seq 3').replace(/(hub\.example|0\.0\.0\.0):8400/g, hub),
    );
  const shell = async (script) => {
    const { code, stdout, stderr } = await runScript(script, folder);
    assert.is(code, 0, stderr);
    return stdout;
  };
  const copyTo = (host) =>
    cpSync(join(folder, 'hosts', host), join(folder, host, 'tls'), { recursive: true });
  const start = (host, command, listen) =>
    serve({ cwd: join(folder, host), listen, args: command.trim().split(' ').slice(2) });
  return { folder, hub, blocks, shell, copyTo, start };
}

const identitiesIn = (output) => [...output.matchAll(/"identity":"(.*?)"/g)].map(([, name]) => name);

async function deliver({ address }, timeout = '60s') {
  await run(['produce', 'readings', '21.5', '--to', address]);
  return (await run(['forward', 'wait', 'readings', '--timeout', timeout, '--to', address])).code;
}

test('three boxes are set up, listed, renewed and retired', async () => {
  const { folder, hub, blocks, shell, copyTo, start } = await site();
  const [issue, removeKeys] = blocks('Create the certificates');
  await shell(issue);
  for (const host of ['hub', 'box-1', 'box-2']) copyTo(host);
  await shell(removeKeys);

  const [serveHub, create] = blocks('Start the hub');
  await start('hub', serveHub, null);
  await shell(create);
  const asRoot = (script) => shell(`${create.split('\n')[0]}\n${script}`);
  const boxes = await Promise.all(
    ['box-1', 'box-2'].map((box) => start(box, blocks('Start each device')[0])),
  );
  for (const box of boxes) assert.is(await deliver(box), 0);

  // The boxes connect concurrently, so either can be listed first.
  assert.equal(identitiesIn(await asRoot(blocks('List the senders')[0])).sort(), ['box-1', 'box-2']);
  const curious = await run([
    'sender',
    'list',
    'readings',
    '--to',
    hub,
    '--tls-dir',
    join(folder, 'box-1/tls'),
  ]);
  assert.match(curious.stderr, /"box-1" has no permission.*consume/);

  assert.match(await asRoot(blocks('Renew the certificates')[0]), 'hosts/box-1/client.pem');
  copyTo('box-1');

  await asRoot(blocks('Retire a device')[0]);
  assert.equal(identitiesIn(await asRoot('sidelog sender list readings')), ['box-1']);
  copyTo('hub');
  const isShutOut = async () =>
    (await run(['log', 'list', '--to', hub, '--tls-dir', join(folder, 'box-2/tls')])).code !== 0;
  await until(isShutOut, WAIT_MS);
  assert.is(await deliver(boxes[0]), 0);
});

test('the routes list and forget a sender, and the status and the metrics show it', async () => {
  const hub = await serve();
  const box = await serve({ args: ['--forward', `readings=sidelog://${hub.address}/default`] });
  assert.is(await deliver(box), 0);
  const ask = (path, method) => fetch(`http://${hub.address}${path}`, { method });
  const page = async () => (await ask('/v1/logs/default/senders')).json();
  const { senders, next } = await page();
  const [{ origin, identity, cursor }] = senders;
  assert.equal([senders.length, identity, cursor, next], [1, 'local', 1, null]);
  assert.is((await (await ask('/status')).json()).senders[0].origin, origin);
  const series = `sidelog_sender_silent_seconds{log="default",origin="${origin}",identity="local"}`;
  assert.match(await (await ask('/metrics')).text(), series);

  assert.is((await ask('/v1/logs/default/senders', 'DELETE')).status, 400);
  assert.is((await ask(`/v1/logs/default/senders?${new URLSearchParams({ origin })}`, 'DELETE')).status, 204);
  assert.equal((await page()).senders, []);
  const again = await run(['sender', 'forget', 'default', origin, '--to', hub.address]);
  assert.equal([again.code, /has no sender with that origin/.test(again.stderr)], [1, true]);
});

test.run();

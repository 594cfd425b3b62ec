// Runs examples/apps/edge-hub through an outage of the hub, during which a box also crashes.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { readAll, withClient } from '../support/clients.ts';
import { freeAddress, hasProgram, skipUnless } from '../support/sidecar.ts';
import { copyApp, killApps, start } from './local-processes.ts';

const test = suite('the edge-hub app');
test.after.each(killApps);

const STORED = /^stored (.*)/;

/** Starts everything with one command, and waits until the hub has readings of both boxes. */
async function startAll() {
  const folder = copyApp('edge-hub');
  const address = await freeAddress();
  const launch = (command) => start(folder, command, { HUB: address });
  const all = launch('./start.sh');
  await all.printed(/from box-1:/);
  await all.printed(/from box-2:/);
  const as = (name) => ({ address, tls: { dir: join(folder, 'certs', name) } });
  return { folder, address, launch, all, as };
}

/** Kills `sidelog run`, and waits until its app has been stopped too. */
function crash(host) {
  host.kill(/sidelog.* run/);
  return host.ended();
}

test('after an outage, the hub has each reading once, in order, and with the name of its box', async () => {
  if (!skipUnless(hasProgram('go'), 'Go is not installed')) return;
  const { launch, all, as } = await startAll();
  await all.stop();
  const [hub, box1, box2] = ['hub', 'box-1', 'box-2'].map((name) => launch(`./start.sh ${name}`));
  await hub.printed(/from box-1:/, 2);
  await hub.printed(/from box-2:/, 2);

  await crash(hub);
  await box1.printed(STORED, box1.matches(STORED).length + 3);
  await crash(box1);
  const restartedBox1 = launch('./start.sh box-1');
  await restartedBox1.printed(STORED, 3);
  const storedBy = (...runs) => runs.flatMap((run) => run.matches(STORED).map(([, reading]) => reading));
  const stored = { 'box-1': storedBy(box1, restartedBox1), 'box-2': storedBy(box2) };

  const restartedHub = launch('./start.sh hub');
  for (const [box, readings] of Object.entries(stored)) {
    await restartedHub.printed(new RegExp(`from ${box}: .*${JSON.parse(readings.at(-1)).time}`));
    // The hub app may print an offset again after a crash.
    const lines = [hub, restartedHub].flatMap((run) => run.matches(/^received (\d+) from (.*?): (.*)/));
    const byOffset = new Map(lines.map(([, offset, name, reading]) => [offset, { name, reading }]));
    const received = [...byOffset.values()].filter(({ name }) => name === box).map(({ reading }) => reading);
    // A box that crashes may have stored a reading without printing it.
    const acknowledged = received.filter((reading) => readings.includes(reading));
    assert.equal(acknowledged, readings);
  }
  assert.equal(restartedHub.matches(/^received 0 /), [], 'the hub app continues at its position');
  const senders = await withClient(as('hub-app'), (client) => client.senders.list('readings'));
  assert.equal(senders.map(({ identity }) => identity).sort(), ['box-1', 'box-2']);
});

test('the hub requires a certificate and lets no box read, but does not verify the name', async () => {
  if (!skipUnless(hasProgram('go'), 'Go is not installed')) return;
  const { folder, address, all, as } = await startAll();
  const errorOf = (target) =>
    withClient(target, (client) => readAll(client, 'readings')).catch(({ code }) => code);
  const ca = readFileSync(join(folder, 'certs/ca.pem'));
  assert.is(await errorOf({ address }), 'AUTH_REQUIRED');
  assert.is(await errorOf({ address, tls: { ca } }), 'AUTH_REQUIRED');
  assert.is(await errorOf(as('box-1')), 'FORBIDDEN');

  const record = { value: 'mislabeled', headers: [['sidelog-node', 'box-2']] };
  await withClient(as('box-1'), (client) => client.produce('readings', record));
  await all.printed(/from box-2: mislabeled/);
});

test.run();

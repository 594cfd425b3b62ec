// Runs examples/apps/event-sourcing through concurrent commands, and kill -9 of the app and of the server.
import { spawnSync } from 'node:child_process';
import { resolve } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { readAll, withClient } from '../support/clients.ts';
import { freeAddress, freePort, until } from '../support/sidecar.ts';
import { copyApp, hasPackages, killApps, linkPackages, start, TIMEOUT_MS } from './local-processes.ts';

const test = suite('the event-sourcing app');
test.after.each(killApps);

const APP_PROCESS = /^node --import tsx/;
const SERVER_PROCESS = /sidelog.* run/;
const SERVER_READY = /"event":"ready"/;

async function install() {
  const folder = copyApp('event-sourcing');
  linkPackages(folder);
  const address = await freeAddress();
  async function launch(command, port, ready = /app is listening/) {
    const app = start(folder, command, { PORT: String(port), SIDELOG_LISTEN: address, SIDELOG_TO: address });
    await app.printed(ready);
    return app;
  }
  return { folder, address, launch };
}

/** Resolves with the status, or with null if the app did not respond. */
function send(port, account, id, amount) {
  const url = `http://127.0.0.1:${port}/accounts/${account}/transactions/${id}`;
  const headers = { 'content-type': 'application/json' };
  return fetch(url, { method: 'PUT', headers, body: JSON.stringify({ amount }) }).then(
    ({ status }) => status,
    () => null,
  );
}

async function expectBalances(port, expected) {
  const read = async () => (await fetch(`http://127.0.0.1:${port}/balances`)).json();
  // After a timeout, the assertion shows the difference.
  await until(async () => isDeepStrictEqual(await read(), expected)).catch(() => {});
  assert.equal(await read(), expected);
}

/** Runs eight callers on two accounts. Each caller retries its deposit until the app acknowledges it. */
function startDeposits(port) {
  const ids = [];
  const balances = { ada: 0, bob: 0 };
  let isRunning = true;
  const callers = Array.from({ length: 8 }, async (_, caller) => {
    const account = caller % 2 === 0 ? 'ada' : 'bob';
    for (let i = 0; isRunning; i++) {
      const id = `${caller}-${i}`;
      await until(async () => (await send(port, account, id, 1)) === 204, TIMEOUT_MS);
      ids.push(id);
      balances[account]++;
    }
  });
  return {
    progress() {
      const goal = ids.length + 40;
      return until(() => ids.length >= goal, TIMEOUT_MS);
    },
    async stop() {
      isRunning = false;
      await Promise.all(callers);
      return { ids, balances };
    },
  };
}

test('the app passes a strict type check', async () => {
  if (!hasPackages()) return;
  const { folder } = await install();
  const tsc = [resolve('node_modules/typescript/bin/tsc'), '--noEmit', '--strict', '--skipLibCheck'];
  const result = spawnSync(process.execPath, [...tsc, '--module', 'nodenext', 'app.ts'], { cwd: folder });
  assert.is(result.status, 0, String(result.stdout));
});

test('concurrent commands on two instances neither overdraw an account nor apply twice', async () => {
  if (!hasPackages()) return;
  const { launch } = await install();
  const ports = [await freePort(), await freePort()];
  await launch('npm start', ports[0]);
  await launch('npm run app', ports[1]);
  const sendMany = (idOf, amount) =>
    Promise.all(Array.from({ length: 40 }, (_, i) => send(ports[i % 2], 'ada', idOf(i), amount)));

  assert.equal(await sendMany(() => 'deposit', 105), Array(40).fill(204));
  const statuses = await sendMany((i) => `withdrawal-${i}`, -10);
  assert.equal(statuses.sort(), [...Array(10).fill(204), ...Array(30).fill(409)]);
  assert.is(await send(ports[0], 'ada', 'deposit', 1), 409);
  assert.is(await send(ports[0], 'ada', 'text', '1'), 400);
  for (const port of ports) await expectBalances(port, { ada: 5 });
});

test('each command is stored and projected once across kill -9 of the app and of the server', async () => {
  if (!hasPackages()) return;
  const { address, launch } = await install();
  const port = await freePort();
  const first = await launch('npm start', port);
  const deposits = startDeposits(port);
  await deposits.progress();

  first.kill(APP_PROCESS);
  await first.ended();
  const second = await launch('npm start', port);
  await deposits.progress();

  second.kill(SERVER_PROCESS);
  await second.ended();
  const server = await launch('npm run server', port, SERVER_READY);
  await launch('npm run app', port);
  await deposits.progress();

  server.kill(/sidelog.* serve/);
  await server.ended();
  await launch('npm run server', port, SERVER_READY);
  await deposits.progress();

  const { ids, balances } = await deposits.stop();
  const records = await withClient(address, (client) => readAll(client, 'accounts'));
  assert.equal(records.map(({ value }) => JSON.parse(String(value)).id).sort(), ids.sort());
  await expectBalances(port, balances);
});

test.run();

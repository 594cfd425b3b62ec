// What depends on the active version: a node that does not know it yet, and the raise of an old cluster.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { send } from '../http/support.ts';
import { formerBuild } from '../planted/other-builds.ts';
import { TestCluster } from '../support/cluster.ts';
import { endAll, exitOf, run, until } from '../support/sidecar.ts';

const test = suite('cluster/active-version');
test.after.each(endAll);

test('a node that is joining never acknowledges a repeated Idempotency-Key as new', async () => {
  const { nodes } = await TestCluster.start(3);
  const [first, , replaced] = nodes;
  const append = (address) =>
    send(`http://${address}/v1/logs/default/records`, 'POST', { value: 'a' }, { 'Idempotency-Key': 'k' });
  await until(async () => (await append(first.address)).status === 200);
  await replaced.end();
  replaced.wipe();
  replaced.spawn();

  const statuses = new Set();
  const requests = [];
  const repeat = async () => {
    const answer = await append(replaced.address).catch(() => null);
    if (answer?.status === 200) statuses.add(answer.headers.get('idempotency-status'));
  };
  await until(() => {
    requests.push(repeat());
    return statuses.has('duplicate');
  }, 60_000);
  await Promise.all(requests);

  assert.equal([...statuses], ['duplicate']);
  assert.is((await send(`http://${first.address}/v1/logs/default/records?from=0`)).json.records.length, 1);
});

const storedVersion = ({ dataDir }) =>
  JSON.parse(readFileSync(join(dataDir, 'node.json'), 'utf8')).activeVersion;
const readiness = async ({ address }) =>
  (await send(`http://${address}/status`).catch(() => null))?.json?.notReady ?? '';

/** Three stopped nodes of an old build, with one record. */
async function oldCluster() {
  const cluster = await TestCluster.start(3, { program: await formerBuild() });
  await cluster.voters('default', 3);
  assert.is((await run(['produce', 'default', 'a', '--to', cluster.nodes[0].address])).code, 0);
  await Promise.all(cluster.nodes.map((node) => node.end('SIGKILL')));
  assert.equal(cluster.nodes.map(storedVersion), [6, 6, 6]);
  return cluster.nodes;
}

test('an old cluster runs only its catalog while a member is absent, until that member is removed', async () => {
  const [n1, n2] = await oldCluster();
  const sidelog = (line) => run([...line.split(' '), '--to', n1.address]);
  n1.options = n2.options = {};
  const started = Promise.all([n1.start(), n2.start()]);
  const reason =
    /n3 last ran former: start n3 with this release.* or run "sidelog cluster remove n3 --force"/;
  await until(async () => reason.test(await readiness(n1)) && reason.test(await readiness(n2)));

  const [append, create, status] = await Promise.all([
    send(`http://${n1.address}/v1/logs/default/records`, 'POST', { value: 'b' }),
    send(`http://${n2.address}/v1/logs/other`, 'PUT', {}),
    sidelog('cluster status'),
  ]);
  assert.equal([append.status, create.status], [503, 503]);
  for (const { message } of [append.json, create.json]) assert.match(message, reason);
  assert.match(JSON.parse(status.stdout).logs.find(({ name }) => name === 'default').remedy, reason);
  assert.equal([n1, n2].map(storedVersion), [6, 6]);

  await until(async () => (await sidelog('cluster remove n3 --force --yes')).code === 0);
  await started;
  assert.equal([n1, n2].map(storedVersion), [9, 9]);
  assert.is((await sidelog('produce default c')).code, 0);
  assert.is((await sidelog('consume default --until end')).stdout, 'a\nc\n');
});

test('a node that is upgraded beside an old release changes nothing, and can be rolled back', async () => {
  const [n1, n2, n3] = await oldCluster();
  await Promise.all([n2.start(), n3.start()]);
  await n2.ask((client) => client.fetch('default', { from: 'earliest' }));
  const former = n1.options;
  n1.options = {};
  const waiting = n1.spawn();
  await until(async () =>
    /n[23] still runs former: return this node to that release/.test(await readiness(n1)),
  );
  const produced = await run(['produce', 'default', 'b', '--to', `${n1.address},${n2.address}`]);
  assert.is(produced.code, 0, produced.stderr);
  waiting.kill('SIGTERM');
  await exitOf(waiting);
  assert.is(storedVersion(n1), 6);

  n1.options = former;
  await n1.start();
  assert.is((await run(['consume', 'default', '--until', 'end', '--to', n1.address])).stdout, 'a\nb\n');

  await Promise.all([n1, n2, n3].map((node) => node.end()));
  n1.options = n2.options = n3.options = {};
  await Promise.all([n1, n2, n3].map((node) => node.start()));
  assert.equal([n1, n2, n3].map(storedVersion), [9, 9, 9]);
  assert.is((await run(['consume', 'default', '--until', 'end', '--to', n3.address])).stdout, 'a\nb\n');
});

test.run();

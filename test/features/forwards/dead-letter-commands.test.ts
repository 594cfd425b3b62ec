// The dead letters of a forward on real processes: commands, routes, restores, clusters and older data.
import { cpSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { ask, drained, Receiver, statusOf } from './http/support.ts';
import { buildRelease, hasHistory, NO_HISTORY } from '../../releases/builds.mjs';
import { withClient } from '../../support/clients.ts';
import { TestCluster } from '../../support/cluster.ts';
import { endAll, run, serve, skipUnless, temporaryFolder, until } from '../../support/sidecar.ts';
import { produce } from './processes.ts';

const test = suite('commands for dead letters of a forward');
test.after.each(endAll);

const PATIENCE_MS = 60_000;
const newFolder = () => join(temporaryFolder(), 'data');
const recordsOf = (...values) => values.map((value) => ({ value }));
const post = (server, verb, body) => ask(server, 'POST', `/v1/forwards/orders/${verb}`, JSON.stringify(body));
const listed = async (server) => (await ask(server, 'GET', '/v1/forwards/orders/dead-letters')).json.letters;

async function refusing() {
  const receiver = await Receiver.start();
  receiver.refuseWith(400, 'bad signature');
  /** From now on it takes everything. Returns a function that tells what. */
  const mend = () => {
    const before = receiver.requests.length;
    receiver.refuseWith(200);
    return () => receiver.requests.slice(before).map(({ body }) => String(body));
  };
  return { receiver, mend, args: ['--forward', `orders=${receiver.url}/_bulk`] };
}

/** Puts one backup's copy of the forwarded log into another. */
function takeSource(from, to) {
  const [theirs, ours] = [from, to].map((backup) =>
    JSON.parse(readFileSync(join(backup, 'backup.json'), 'utf8')),
  );
  const source = theirs.logs.find(({ log }) => log === 'orders');
  rmSync(join(to, 'logs', source.logUid), { recursive: true });
  cpSync(join(from, 'logs', source.logUid), join(to, 'logs', source.logUid), { recursive: true });
  const logs = ours.logs.map((one) => (one.log === 'orders' ? source : one));
  writeFileSync(join(to, 'backup.json'), JSON.stringify({ ...ours, logs }));
}

test('letters are listed, retried and discarded on the command line and over HTTP', async () => {
  const { args, mend } = await refusing();
  const server = await serve({ args });
  const forward = (verb, ...words) => run(['forward', verb, 'orders', ...words, '--to', server.address]);
  await produce(server.address, recordsOf(...'abcdefghij'));
  await drained(server, 'orders');
  const { text } = await ask(server, 'GET', '/metrics');
  assert.match(text, /^sidelog_forward_refusals_in_a_row\{.*\} 10$/m);
  assert.match(text, /^sidelog_forward_waiting_dead_letters\{.*\} 10$/m);
  const { stdout, stderr } = await forward('dead', '--from', '2', '--limit', '1');
  const { letter, preview, answer } = JSON.parse(stdout);
  assert.equal([letter, preview, answer, stderr.includes('--from 3')], [2, 'c', 'bad signature', true]);

  const taken = mend();
  assert.is(JSON.parse((await forward('discard-dead', '0', '1')).stdout).letters, 2);
  assert.is((await post(server, 'discard-dead', { letters: [1, 2] })).json.skipped, 1);
  assert.is((await post(server, 'retry-dead', { letters: [9] })).json.letters, 1);
  await drained(server, 'orders');
  assert.is(JSON.parse((await forward('retry-dead', '--limit', '4')).stdout).letters, 4);
  assert.is((await forward('wait')).code, 0);
  assert.equal(taken(), [...'jdefg']);
  assert.match((await forward('discard-dead', '--all')).stderr, /never send 2 dead letters.*--yes/);
  await withClient({ address: server.address }, async ({ forwards }) => {
    assert.is((await forwards.discardDead('orders', 'all', { before: 8 })).deadWaiting, 1);
  });
  assert.is((await post(server, 'discard-dead', { letters: 'all' })).json.deadWaiting, 0);
  assert.equal(await listed(server), []);

  for (const words of [['discard-dead'], ['discard-dead', '1', '--all'], ['retry-dead', 'x']]) {
    assert.is((await forward(...words)).code, 2, `${words}`);
  }
  for (const body of [{}, { letters: [-1] }, { letters: null }, { letter: 1 }]) {
    assert.is((await post(server, 'discard-dead', body)).status, 400, JSON.stringify(body));
  }
});

test('a restored log passes over letters that are newer than itself, and writes them anew', async () => {
  const { args, receiver, mend } = await refusing();
  const server = await serve({ args });
  const [early, late, dataDir] = [newFolder(), newFolder(), newFolder()];
  await produce(server.address, recordsOf('old'));
  await drained(server, 'orders');
  receiver.refuseWith(503);
  await produce(server.address, recordsOf('new'));
  assert.is((await run(['backup', early, '--data-dir', server.dataDir])).code, 0);
  receiver.refuseWith(400);
  await drained(server, 'orders');
  assert.is((await run(['backup', late, '--data-dir', server.dataDir])).code, 0);
  await server.end();
  // As if one slow backup had copied the source before the second letter, and the dead-letter log after it.
  takeSource(early, late);
  const restore = await run(['restore', late, '--data-dir', dataDir]);
  assert.is(restore.code, 0, restore.stderr);

  const restored = await serve({ dataDir, args });
  await drained(restored, 'orders');
  assert.equal(
    (await listed(restored)).map(({ letter, preview }) => `${letter} ${preview}`),
    ['0 old', '2 new'],
  );
  const taken = mend();
  assert.is((await post(restored, 'retry-dead', {})).json.skipped, 1);
  await drained(restored, 'orders');
  assert.equal(taken(), ['old', 'new']);
  assert.is(new Set(receiver.requests.map(({ headers }) => headers['idempotency-key'])).size, 2);
});

test('a new leader goes on with the queue, and without a leader the lag is unknown', async () => {
  const { args, receiver, mend } = await refusing();
  const cluster = await TestCluster.start(3, { args: () => args });
  const portOf = ({ address }) => ({ port: Number(address.split(':')[1]) });
  const [first] = cluster.nodes;
  await until(async () => (await statusOf(portOf(first), 'orders')).state === 'idle', PATIENCE_MS);
  await produce(first.address, recordsOf('a', 'b'));
  const { leader } = await drained(portOf(first), 'orders');
  const [asked, other] = cluster.nodes.filter(({ name }) => name !== leader);
  receiver.refuseWith(503);
  assert.is((await listed(portOf(asked))).length, 2);
  assert.is((await post(portOf(asked), 'retry-dead', {})).json.letters, 2);
  await cluster.nodes.find(({ name }) => name === leader).end('SIGKILL');
  const taken = mend();
  assert.is((await drained(portOf(asked), 'orders')).resent, 2);
  assert.equal([...new Set(taken())], ['a', 'b']);

  await other.end('SIGKILL');
  const [overHttp, [ofClient]] = await Promise.all([
    statusOf(portOf(asked), 'orders'),
    withClient(asked.address, (client) => client.forwards.list()),
  ]);
  assert.equal([overHttp.state, overHttp.behind, overHttp.oldestAgeMs], ['unknown', null, null]);
  assert.ok(Number.isNaN(ofClient.behind));
});

test('retry-dead also sends the dead letters that release 0.3 wrote', async () => {
  if (!skipUnless(hasHistory(), NO_HISTORY)) return;
  const { receiver, mend, args: plain } = await refusing();
  const args = [...plain, '--forward-option', 'orders.join=lines'];
  const program = [process.execPath, join(buildRelease('44c3c77'), 'dist/sidelog.cjs')];
  let server = await serve({ program, args });
  const { dataDir } = server;
  await produce(server.address, recordsOf('old'));
  await drained(server, 'orders');
  await server.end();

  server = await serve({ dataDir, args });
  receiver.refuseWith(200, '{"errors":true}');
  await produce(server.address, recordsOf('a', 'b', 'c'));
  assert.is((await drained(server, 'orders')).dead, 4);
  const taken = mend();
  const { letters, partlyAccepted } = (await post(server, 'retry-dead', {})).json;
  await drained(server, 'orders');
  assert.equal([letters, partlyAccepted, taken()], [1, 3, ['old\n']]);
});

test.run();

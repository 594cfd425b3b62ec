// What people wrote against a release. Each program runs with the release's own library or command line
// against this server, and with this build's against the release's server.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { JobError } from '../../src/client/client.ts';
import { ask, drained, Receiver } from '../features/forwards/http/support.ts';
import { TestCluster, transferLeader } from '../support/cluster.ts';
import { endAll, freeAddress, serve, until } from '../support/sidecar.ts';
import { hasTerminal, onTerminal } from '../support/terminal.ts';
import { checkContents, checkTrash, writeContents } from './contents.ts';
import { current, testEachRelease, withClient } from './release.ts';

const test = suite('releases/programs');

test.after.each(endAll);

async function application(build, address) {
  const { buildBatch, connect, ErrorCode, SidelogError } = build.library;
  await withClient(build, address, async (client) => {
    await client.ping();
    await client.logs.create('app', { segmentBytes: 1_048_576, retainMs: 3_600_000 });
    const subscription = client.subscribe('app', { from: 'earliest' });
    await client.produce('app', { value: Buffer.from('a') }, { expectedOffset: 0 });
    await client.produceBatch('app', buildBatch([{ value: Buffer.from('b') }]));
    assert.is((await client.producer('app', { name: 'p' }).send({ value: Buffer.from('c') })).offset, 2);
    const values = [];
    for await (const { value } of subscription) if (values.push(String(value)) === 3) break;
    assert.equal(values, ['a', 'b', 'c']);

    await client.positions.put('app', 'reader', 2, { expected: 0 });
    assert.is(String((await client.fetch('app', { from: { position: 'reader' } })).records[0].value), 'c');
    assert.is((await client.findOffset('app', 0)).offset, 0);
    assert.is((await client.describeCluster()).nodes.length, 1);

    const error = await client
      .produce('app', { value: Buffer.from('x') }, { expectedOffset: 0 })
      .catch((error) => error);
    assert.instance(error, SidelogError);
    assert.equal([error.code, error.detail.nextOffset], [ErrorCode.OFFSET_MISMATCH, 3]);
  });
  const nobody = { address: await freeAddress(), connectTimeoutMs: 50 };
  assert.is((await connect(nobody).catch((error) => error)).code, ErrorCode.CONNECT_FAILED);
}

async function script({ command }, address) {
  const sidelog = (line, input) => command([...line.split(' '), '--to', address], { input });
  await sidelog('log create jobs --segment-bytes 1MiB --retain-time 7d');
  assert.is(JSON.parse(await sidelog('produce jobs --producer cron', 'a\nb\nc\n')).records, 3);
  assert.is(await sidelog('consume jobs --from 1 --count 1'), 'b\n');
  await sidelog('position put jobs worker 2');
  assert.is(await sidelog('consume jobs --from position:worker'), 'c\n');
  assert.match(await sidelog('position list jobs'), 'worker');
  assert.is(JSON.parse(await sidelog('log describe jobs')).segmentBytes, 1_048_576);
  assert.match(await sidelog('log list'), 'jobs');
  await sidelog('log trim jobs 3');
  assert.is(await sidelog('consume jobs'), '');
  await sidelog('log delete jobs');
  assert.ok(JSON.parse(await sidelog('status --json')).node);
}

testEachRelease(test, 'its library and command line work against this server', async (release) => {
  const { address } = await serve();
  const written = await writeContents(release, address);
  await checkContents(address, written);
  await checkTrash(address, written);
  await application(release, address);
  await script(release, address);
});

testEachRelease(test, 'what was written for it runs with this build, against its server', async (release) => {
  const { address } = await serve({ program: release.program });
  await application(current, address);
  await script(current, address);
});

/** Gives the group `mail` two dead and two waiting jobs. The forward of `orders` gets four dead letters. */
async function addDeadLetters(client, server): Promise<void> {
  const records = [{ value: 'a' }, { value: 'b' }];
  const die = (): never => {
    throw new JobError('failed', { action: 'dead' });
  };
  await client.groups.create('orders', 'mail');
  await client.produce('orders', records);
  await client.work('orders', 'mail', die, { untilEmpty: true, onError() {} });
  await until(async () => (await client.groups.describe('orders', 'mail')).deadWaiting === 2);
  await client.produce('orders', records);
  await drained(server, 'orders');
}

const BULK_DELETIONS = [
  'group purge orders mail',
  'group discard-dead orders mail',
  'forward discard-dead orders --all',
];
const REFUSED_BOUND = /nothing was changed.*runs release 0\.10.*--yes/;

async function checkBoundsRefused(node): Promise<void> {
  await node.ask(async ({ groups, forwards }) => {
    for (const send of [
      () => groups.purge('orders', 'mail', { before: 3 }),
      () => groups.discardDead('orders', 'mail', { deathsSeen: 1 }),
      () => groups.retryDead('orders', 'mail', { deathsSeen: 1 }),
      () => forwards.discardDead('orders', 'all', { before: 1 }),
    ])
      assert.match(await send().then(JSON.stringify, String), REFUSED_BOUND, `${node.name}: ${send}`);
  });
}

testEachRelease(
  test,
  'its leader refuses a bulk change with a bound, also through a node of this build, and accepts one without',
  async (release) => {
    const receiver = await Receiver.start();
    receiver.refuseWith(400, 'refused');
    const args = () => ['--forward', `orders=${receiver.url}/_bulk`];
    const cluster = await TestCluster.start(3, { program: release.program, args });
    const [leader, , relay] = cluster.nodes;
    await relay.end();
    relay.options = {};
    await relay.start();
    await relay.ask(async (client) => {
      await transferLeader(client, 'orders', leader.name);
      await addDeadLetters(client, leader.server);
    });

    for (const node of [leader, relay]) await checkBoundsRefused(node);
    for (const [path, body] of [
      ['/v1/logs/orders/groups/mail/discard-dead?deathsSeen=1', '{}'],
      ['/v1/forwards/orders/discard-dead', '{"letters":"all","before":1}'],
      ['/v1/forwards/orders/retry-dead', '{"before":1}'],
    ])
      assert.match((await ask(relay.server, 'POST', path, body)).text, REFUSED_BOUND);

    const counts = [];
    for (const line of BULK_DELETIONS) {
      const words = [...line.split(' '), '--to', leader.address];
      if (hasTerminal) assert.match((await onTerminal(words, 'y\n')).screen, REFUSED_BOUND);
      const { canceled, discarded, letters } = JSON.parse(await current.command([...words, '--yes']));
      counts.push(letters ?? discarded ?? canceled);
    }
    assert.equal(counts, [2, 2, 4]);
  },
  (release) => release.version === '0.10.0',
);

test.run();

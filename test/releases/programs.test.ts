// What people wrote against a release. Each program runs with the release's own library or command line
// against this server, and with this build's against the release's server.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { endAll, freeAddress, serve } from '../support/sidecar.ts';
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

test.run();

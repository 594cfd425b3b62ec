// A topic survives a restore and a takeover, although its logs may get new uids or be missing.
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { run, serve } from '../../support/in-process.ts';
import { S3Mock } from '../../support/s3-mock.ts';
import { endAll, temporaryFolder, until } from '../../support/sidecar.ts';
import { TopicUser } from './support.ts';

const test = suite('serve/topics/restores');
test.after.each(endAll);

test('a restored backup has the topic, and shows a partition that the backup lacks as offline', async () => {
  const first = await serve();
  await new TopicUser(first).fill('orders', 3);
  await new TopicUser(first).grow('grown', 2);
  const { logUid } = await new TopicUser(first).http('GET', 'logs/orders.p1');
  await first.end();
  rmSync(join(first.dataDir, 'logs', String(logUid)), { recursive: true });
  const [backup, dataDir] = ['backup', 'data'].map((name) => join(temporaryFolder(), name)) as [
    string,
    string,
  ];
  await run(['backup', backup, '--data-dir', first.dataDir]);
  const restored = await run(['restore', backup, '--data-dir', dataDir, '--accept-loss']);
  assert.is(restored.code, 0, restored.stderr);
  const user = new TopicUser(await serve({ dataDir }));
  assert.equal(await user.contents('orders'), ['0', null, '2']);
  assert.equal(await user.contents('grown'), ['0', '1']);
});

test('a node that takes a bucket over has the topic with all partitions', async () => {
  const mock = await S3Mock.start();
  try {
    const options = { args: ['--bucket', mock.url('shop'), '--bucket-interval', '1ms'], env: mock.env };
    const first = new TopicUser(await serve(options));
    await first.fill('orders', 2);
    await first.lines('log alter orders --partitions 3');
    await first.grow('grown', 2);
    const second = new TopicUser(await serve(options));
    assert.equal(await second.contents('orders'), ['0', '1', '']);
    assert.equal(await second.contents('grown'), ['0', '1']);
  } finally {
    await endAll();
    mock.close();
  }
});

test('a forward neither reads a head nor loses records to one', async () => {
  const first = await serve();
  await new TopicUser(first).fill('orders', 2);
  await first.end();
  const serving = ['serve', '--data-dir', first.dataDir, '--listen', '127.0.0.1:0'];
  assert.match((await run([...serving, '--forward', 'orders=local://copy'])).stderr, 'is a topic with 2');
  const forwards = ['--forward', 'default=local://orders', '--forward', 'orders.p1=local://copy'];
  const user = new TopicUser(await serve({ dataDir: first.dataDir, args: forwards }));
  await user.lines('log create copy');
  await user.lines('produce default kept');
  await until(async () => (await user.run('consume copy --until end')).stdout === '1\n');
  const blocked = await until(async () =>
    (await user.json('forward list')).find(({ lastError }) => /is a topic with 2/.test(String(lastError))),
  );
  assert.equal([blocked['log'], blocked['behind']], ['default', 1]);
});

test.run();

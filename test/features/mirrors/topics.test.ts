// A second site: mirrored topics, copied positions, and a Kafka group that continues after a promotion.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { OFFSET_COMMIT } from '../../../src/kafka/requests/offset-commit.ts';
import { OFFSET_FETCH } from '../../../src/kafka/requests/offset-fetch.ts';
import { FETCH } from '../../../src/kafka/requests/fetch.ts';
import { decodeBatches } from '../../kafka/support/batches.ts';
import { fetchRequest } from '../../kafka/support/client.ts';
import { joinGroup, nonMember } from '../../kafka/support/groups.ts';
import { connectTo } from '../../kafka/support/server.ts';
import { TestCluster } from '../../support/cluster.ts';
import { endAll, until } from '../../support/sidecar.ts';
import { mirrorFlags, PATIENCE_MS, Site, startPair } from './support.ts';

const test = suite('features/mirrors/topics');
test.after.each(endAll);

async function untilPositions(site: Site, log: string, expected: string): Promise<void> {
  await until(async () => {
    const positions = await site.ask((client) => client.positions.list(log));
    return positions.map(({ name, offset }) => `${name}=${offset}`).join() === expected;
  }, PATIENCE_MS);
}

test('after a promotion, a Kafka group continues on six partitions without skipping a record', async () => {
  const indexes = [0, 1, 2, 3, 4, 5];
  const valuesOf = (index: number): string[] => Array.from({ length: 12 }, (_, i) => `${index}-${i}`);
  const hub = await Site.start(['--kafka']);
  await hub.user.lines('log create orders --partitions 4');
  // The trims give the partitions other offsets at the second site.
  for (const index of indexes.slice(0, 4)) {
    await hub.append(`orders.p${index}`, ...valuesOf(index));
    await hub.user.lines(`log trim orders.p${index} ${index}`);
  }
  const cluster = await TestCluster.start(3, {
    args: () => ['--kafka', ...mirrorFlags(hub.address, 'orders', 'copyPositions=true')],
  });
  const site = new Site(cluster.addresses[0]!);
  site.server = cluster.nodes[0]!.server!;
  await site.expectValues('orders.p3', valuesOf(3).slice(3));
  assert.match(await site.user.refusal('log alter orders --partitions 8'), 'is a mirror');
  await hub.user.lines('log alter orders --partitions 6');
  for (const index of [4, 5]) await hub.append(`orders.p${index}`, ...valuesOf(index));
  const before = await connectTo(hub.server);
  const partitions = indexes.map((index) => ({ index, offset: 5 + index }));
  await before.call(OFFSET_COMMIT, { ...nonMember('billing'), topics: [{ name: 'orders', partitions }] });
  before.close();
  for (const index of [4, 5]) await site.expectValues(`orders.p${index}`, valuesOf(index));
  for (const index of indexes)
    await untilPositions(site, `orders.p${index}`, `billing=${index < 4 ? 5 : 5 + index}`);

  await hub.server.end();
  await site.user.lines('log promote orders');
  const after = await connectTo(site.server);
  await until(() => joinGroup(after, 'billing', ['orders']).catch(() => null), PATIENCE_MS);
  const { topics } = await after.call(OFFSET_FETCH, {
    group: 'billing',
    topics: [{ name: 'orders', partitions: indexes }],
  });
  for (const index of indexes) {
    await site.append(`orders.p${index}`, 'new');
    const { offset } = topics[0]!.partitions[index]!;
    const request = fetchRequest({ orders: offset });
    Object.assign(request.topics[0]!.partitions[0]!, { index });
    const { records } = (await after.call(FETCH, request)).topics[0]!.partitions[0]!;
    const read = decodeBatches(Buffer.concat([records].flat())).filter((record) => record.offset >= offset);
    assert.equal(
      read.map(({ value }) => String(value)),
      [...valuesOf(index).slice(5 + index), 'new'],
    );
  }
  after.close();
  await site.user.lines('log alter orders --partitions 7');
  await site.append('orders.p6', 'new');
});

test("a copied position follows its source, but never replaces a local client's", async () => {
  const [hub, gateway] = await startPair('', 'copyPositions=true', 'position=site');
  await hub.append('events', 'a', 'b', 'c');
  for (const name of ['gone', 'local', 'rewound']) await hub.user.lines(`position put events ${name} 2`);
  await untilPositions(gateway, 'events', 'gone=2,local=2,rewound=2');
  await gateway.user.lines('position put events local 2');
  await gateway.restart();
  for (const change of ['put events local 3', 'put events rewound 1'])
    await hub.user.lines(`position ${change}`);
  await hub.ask((client) => client.positions.delete('events', 'gone'));
  await untilPositions(gateway, 'events', 'local=2,rewound=1');
  await untilPositions(hub, 'events', 'local=3,rewound=1,site=3');
});

test('a source that becomes a topic holds its mirror, and the advice keeps every record', async () => {
  const [hub, gateway] = await startPair();
  await hub.append('events', 'a');
  await gateway.expectValues('events', ['a']);
  await hub.user.lines('log trim events end');
  await hub.user.lines('log alter events --partitions 2 --yes');
  await hub.append('events.p0', 'b');
  await hub.append('events.p1', 'c');
  const { lastError } = await gateway.untilState('events', 'held', /the source is a topic/);
  assert.match(lastError, 'change its source to events.p0');
  const source = `sidelog://${hub.address}/events`;
  await gateway.restart(
    [`events=${source}.p0`, `second=${source}.p1`, `all=${source}`].map((one) => `--mirror=${one}`),
  );
  await gateway.expectValues('events', ['a', 'b']);
  for (const log of ['second', 'all.p1']) await gateway.expectValues(log, ['c']);
});

test('the partitions of a compacted topic are compacted', async () => {
  const hub = await Site.start();
  await hub.user.lines('log create prices --partitions 2 --compact --retain-time 1d');
  await hub.put('prices.p1', { tea: '1' });
  const gateway = await Site.start(mirrorFlags(hub.address, 'prices'));
  await gateway.expectValues('prices.p1', ['1']);
  for (const log of ['prices', 'prices.p0', 'prices.p1'])
    assert.ok((await gateway.ask((client) => client.logs.settings(log))).compact, log);
});

test('a topic follows the growth of a restored source, but no setting of a recreated one', async () => {
  const hub = await Site.start();
  await hub.user.fill('orders', 2);
  const gateway = await Site.start(mirrorFlags(hub.address, 'orders'));
  for (const index of [0, 1]) await gateway.expectValues(`orders.p${index}`, [String(index)]);
  assert.match(await gateway.user.refusal('log promote orders.p0'), 'promote the topic orders');
  await (await hub.backUp())();
  await hub.user.lines('log alter orders --partitions 3');
  await gateway.restart();
  await gateway.untilState('orders.p2', 'following');
  await hub.user.lines('log delete orders');
  await hub.user.lines('log create orders --partitions 4 --compact --retain-time 1h');
  await gateway.restart();
  await gateway.untilState('orders', 'retrying', /partition 0 does not follow/);
  await gateway.untilState('orders.p0', 'held', /"sidelog log promote orders"/);
  assert.equal(await gateway.user.contents('orders'), ['0', '1', '']);
  assert.not.ok((await gateway.ask((client) => client.logs.settings('orders'))).compact);
});

test('positions are copied to an added partition of a drop-read topic', async () => {
  const hub = await Site.start();
  await hub.user.lines('log create orders --partitions 2 --drop-read');
  for (const name of ['billing', 'slow']) await hub.user.lines(`position put orders.p0 ${name} 0`);
  const gateway = await Site.start(mirrorFlags(hub.address, 'orders', 'copyPositions=true'));
  await gateway.untilState('orders.p0', 'following');
  await gateway.user.lines('position put orders.p0 local 0');
  await hub.user.lines('log alter orders --partitions 3');
  await hub.append('orders.p2', 'a');
  await hub.user.lines('position put orders.p2 billing 1');
  await gateway.restart();
  await gateway.untilState('orders.p2', 'following');
  await untilPositions(gateway, 'orders.p2', 'billing=1,local=0,slow=0');
});

async function startMirroredTopic(): Promise<[Site, Site]> {
  const hub = await Site.start();
  await hub.user.lines('log create orders --partitions 2');
  const gateway = await Site.start(mirrorFlags(hub.address, 'orders'));
  for (const log of ['orders.p0', 'orders.p1']) await gateway.untilState(log, 'following');
  return [hub, gateway];
}

test('without its setting, a mirrored topic still refuses growth and the promotion of one partition', async () => {
  const [, gateway] = await startMirroredTopic();
  await gateway.restart([]);
  assert.match(await gateway.user.refusal('log alter orders --partitions 3'), 'is a mirror');
  assert.match(await gateway.user.refusal('log promote orders.p0'), 'promote the topic orders');
});

test('a partition that is added after a promotion accepts appends at once', async () => {
  const [, gateway] = await startMirroredTopic();
  await gateway.user.lines('log promote orders');
  for (const index of [2, 3, 4]) {
    await gateway.user.lines(`log alter orders --partitions ${index + 1}`);
    await gateway.user.lines(`produce orders.p${index} new`);
  }
});

test('the promotion of a topic warns about a partition that was loading', async () => {
  const hub = await Site.start();
  await hub.user.lines('log create prices --partitions 2 --compact --retain-time 1d');
  await hub.put('prices.p1', { tea: 'x'.repeat(100_000) });
  const gateway = await Site.start([...mirrorFlags(hub.address, 'prices'), '--max-batch', '64KiB']);
  await gateway.untilState('prices.p0', 'following');
  await gateway.untilState('prices.p1', 'held');
  assert.match(
    (await gateway.user.run('log promote prices')).stderr,
    /^sidelog: warning: prices.p1 was loading.*\n$/,
  );
});

test.run();

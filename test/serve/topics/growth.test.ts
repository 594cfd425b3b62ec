// A plain log becomes a partitioned topic, as the users of the commands, HTTP and the library see it.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { withClient } from '../../support/clients.ts';
import { serve } from '../../support/in-process.ts';
import { endAll, type Server, until } from '../../support/sidecar.ts';
import { TopicUser } from './support.ts';

const test = suite('serve/topics/growth');
let server: Server;
let user: TopicUser;

test.before(async () => {
  server = await serve({ args: ['--forward', 'default=local://copy', '--max-logs', '60'] });
  user = new TopicUser(server);
});
test.after(endAll);

async function expectRefusal(log: string, reason: string, count = 2): Promise<void> {
  assert.match(await user.refusal(`log alter ${log} --partitions ${count} --yes`), reason);
  assert.is((await user.http('GET', `logs/${log}`))['partitions'], undefined);
}

test('log alter asks, and partition 0 then has the uid, records and positions of the log', async () => {
  const [created] = await user.json('log create orders --retain-time 1d');
  await user.lines('produce orders a');
  await user.lines('position put orders billing 1');
  assert.match(await user.refusal('log alter orders --partitions 2'), /permanently.*orders\.p0.*--yes/);
  await user.lines('log alter orders --partitions 2 --yes');
  await user.lines('log alter orders --partitions 3');
  await user.lines('produce orders.p0 b');
  assert.equal(await user.contents('orders'), ['a,b', '', '']);
  assert.equal(await user.names('orders.'), ['orders.p0', 'orders.p1', 'orders.p2']);
  assert.is((await user.http('GET', 'logs/orders.p0'))['logUid'], created!['logUid']);
  assert.is((await user.http('GET', 'logs/orders.p2'))['retainMs'], 86_400_000);
  assert.equal(
    (await user.json('log list orders')).map(({ log, records }) => [log, records]),
    [['orders', 2]],
  );
  const metrics = await (await fetch(`http://${server.address}/metrics`)).text();
  assert.match(metrics, /log="orders\.p0",position="billing"\} 1/);
});

test('PATCH converts a plain log only with "convert"', async () => {
  await user.lines('log create bare');
  const refusal = await user.http('PATCH', 'logs/bare', { partitions: 2 });
  assert.is(refusal.status, 400);
  assert.match(JSON.stringify(refusal), 'convert');
  await user.lines('produce bare a');
  assert.is((await user.http('PATCH', 'logs/bare', { partitions: 2, convert: true }))['partitions'], 2);
  await user.lines('log delete bare');
});

test('the old name refuses native use, and partition 0 follows the rules of a partition', async () => {
  await user.grow('old', 2);
  for (const command of ['produce old a', 'consume old --from 0', 'job list old mail', 'log trim old 0'])
    assert.match(await user.refusal(command), 'name one of old.p0 to old.p1', command);
  assert.is((await user.http('GET', 'stream/old?offset=-1')).status, 400);
  assert.match(await user.refusal('log delete old.p0'), 'cannot be deleted alone');
  assert.match(await user.refusal('log alter old.p0 --retain-time 1d'), 'alter old instead');
  assert.match(await user.refusal('log alter old.p0 --partitions 2'), 'not a partitioned topic');
  assert.match(await user.refusal('log create old.p0'), 'LOG_EXISTS');
  await user.lines('group create old.p0 mail');
  assert.equal(
    (await user.json('group list')).map(({ log }) => log),
    ['old.p0'],
  );
  assert.is((await user.http('GET', 'logs/old/groups/mail')).status, 404);
  assert.is((await user.http('GET', 'logs/old.p0/groups/mail')).status, 200);
  await user.lines('log alter old --partitions 3');
});

test('an open subscription and a connected producer get an error', async () => {
  await withClient(server.address, async (client) => {
    await client.logs.create('live');
    await client.produce('live', { value: 'a' });
    const records = client.subscribe('live', { from: 'earliest' })[Symbol.asyncIterator]();
    await records.next();
    const ending = records.next().catch(String);
    await user.lines('log alter live --partitions 2 --yes');
    await client.produce('live.p0', { value: 'b' });
    assert.match(String(await ending), 'has become a partitioned topic');
    assert.match(
      String(await client.produce('live', { value: 'c' }).catch(String)),
      'has become a partitioned topic',
    );
  });
  assert.equal(await user.contents('live'), ['a,b', '']);
});

test('a log stays plain while a feature relies on it, and grows once that is removed', async () => {
  await user.lines('log create used');
  for (const [add, reason, remove] of [
    ['group create used mail', 'group:mail', 'group delete used mail --yes'],
    ['cron set used tick a --every 1h', 'has crons', 'cron delete used tick'],
    ['produce used a --after 1h', 'pending scheduled records', 'schedule cancel used --all --yes'],
    ['log alter used --key-index --compressions none', 'has a key index', 'log alter used --no-key-index'],
    ['log create used.p0', 'name of the partition used.p0', 'log delete used.p0'],
    ['log create used.p1', 'name of the partition used.p1', 'log delete used.p1'],
  ] as const) {
    await user.lines(add);
    await expectRefusal('used', reason);
    await user.lines(remove);
  }
  await expectRefusal('used', '--max-logs', 64);
  await user.lines('log alter used --partitions 2 --yes');
  await user.lines('produce used.p0 later --after 1ms');
  await until(async () => (await user.contents('used'))[0] === 'later');
});

test("streams, tables, fenced logs, dead-letter logs and a forward's logs do not grow", async () => {
  await user.lines('log create stream --content-type text/plain');
  await expectRefusal('stream', 'is a stream');
  await user.lines('log create table --compact --retain-time 1d');
  await expectRefusal('table', 'has a key index');
  await user.lines('log create fenced');
  await withClient(server.address, (client) => client.fence('fenced', 5));
  await expectRefusal('fenced', 'has a fence');
  await user.lines('log create copy');
  for (const log of ['default', 'copy']) await expectRefusal(log, 'is named by a forward');
  await user.lines('group create copy mail');
  await expectRefusal('copy.mail.dead', 'receives dead letters');
});

test('a grown topic is deleted and undeleted as a whole, also under another name', async () => {
  await user.grow('gone', 2);
  const [deleted] = await user.json('log delete gone');
  assert.equal(await user.names('gone'), []);
  await user.lines('log create gone.p0');
  assert.match(await user.refusal(`log undelete ${deleted!['logUid']}`), 'gone.p0 already exists');
  await user.lines(`log undelete ${deleted!['logUid']} --as back`);
  assert.equal(await user.contents('back'), ['0', '1']);
});

for (const [log, count] of [
  ['buffer', 1],
  ['buffers', 2],
] as const) {
  test(`a drop-read topic that grows from ${count} keeps new records for a stopped reader`, async () => {
    await user.lines(`log create ${log} --drop-read --budget 16MiB --partitions ${count}`);
    await user.lines(`position put ${count === 1 ? log : `${log}.p1`} stopped 0`);
    await user.lines(`log alter ${log} --partitions 3 --yes`);
    const added = `${log}.p2`;
    await user.lines(`produce ${added} a`);
    await user.lines(`position put ${added} running 1`);
    const positions = await user.json(`position list ${added}`);
    assert.equal(
      positions.map(({ name, offset }) => `${name} ${offset}`),
      ['running 1', 'stopped 0'],
    );
    await user.lines(`position put ${added} stopped 1`);
    await until(async () => (await user.http('GET', `logs/${added}`))['logStart'] === 1);
  });
}

/** Creates a drop-read topic with one record in each of two partitions, and stores positions such as "p0 reader 1". */
async function topicWithReaders(log: string, positions: readonly string[]): Promise<void> {
  await user.lines(`log create ${log} --drop-read --partitions 2`);
  for (const position of positions) await user.lines(`position put ${log}.${position.replace(/\d+$/, '0')}`);
  for (const index of [0, 1]) await user.lines(`produce ${log}.p${index} a`);
  for (const position of positions) await user.lines(`position put ${log}.${position}`);
}

const untilDropped = (log: string): Promise<unknown> =>
  until(async () => (await user.http('GET', `logs/${log}`))['logStart'] === 1);
const readersOf = async (log: string): Promise<unknown[]> =>
  (await user.json(`position list ${log}`)).map(({ name, soft }) => (soft ? `${name} (soft)` : name));

test('growth skips and reports the positions that read only some partitions', async () => {
  await topicWithReaders('shards', ['p0 shard-0 1', 'p1 shard-1 1', 'p0 audit 1', 'p1 audit 1']);
  for (const index of [0, 1]) await untilDropped(`shards.p${index}`);
  const { code, stderr } = await user.run('log alter shards --partitions 3');
  assert.is(code, 0);
  assert.match(stderr, /warning: .*: shard-0, shard-1;/);
  assert.equal(await readersOf('shards.p2'), ['audit']);
  assert.match(String((await user.http('PATCH', 'logs/shards', { partitions: 4 }))['warning']), 'shard-0');
  await until(() => server.output.stderr.includes('positions not copied'));
});

test('growth copies the position of a late reader that has not reached every partition', async () => {
  await topicWithReaders('late', ['p0 main 1', 'p1 main 1', 'p0 late 0']);
  await untilDropped('late.p1');
  assert.is((await user.run('log alter late --partitions 3')).stderr, '');
  assert.equal(await readersOf('late.p2'), ['late (soft)', 'main']);
});

test('growth copies all positions while no partition has dropped a record', async () => {
  await topicWithReaders('young', ['p0 first 0', 'p1 second 0']);
  await user.lines('log alter young --partitions 3');
  assert.equal(await readersOf('young.p2'), ['first (soft)', 'second (soft)']);
});

test('the commands, HTTP and the library show a soft position, delete it, and never return it', async () => {
  await topicWithReaders('partial', ['p0 a 0', 'p0 b 0', 'p0 c 0']);
  await user.lines('log alter partial --partitions 3');
  const log = 'partial.p2';
  assert.is((await user.json(`position seek ${log} c none --yes`))[0]!['result'], 'moved');
  assert.match(await user.refusal(`position get ${log} a`), 'only a soft position');
  const { positions } = (await user.http('GET', `logs/${log}/positions`)) as { positions: { soft?: true }[] };
  assert.equal(
    positions.map(({ soft }) => soft),
    [true, true],
  );
  await withClient(server.address, async (client) => {
    assert.is(await client.positions.get(log, 'a'), null);
    assert.is((await client.positions.list(log))[0]!.soft, true);
  });
  await user.lines(`position put ${log} a none`);
  await user.lines(`position put ${log} b 0`);
  assert.equal(await readersOf(log), ['b']);
});

test('a forward prevents the growth of a drop-read topic, and a topic under the name of its source', async () => {
  const args = [
    '--forward',
    'sent=local://copy',
    '--forward-option',
    'sent.log=sales.p1',
    '--forward',
    'later=local://copy',
  ];
  const other = new TopicUser(await serve({ args }));
  await other.lines('log create sales --partitions 2 --drop-read');
  assert.match(
    await other.refusal('log alter sales --partitions 3'),
    /the forward sent reads sales\.p1.*--keep-read/,
  );
  assert.equal(await other.names('sales.p2'), []);
  await other.lines('log alter sales --keep-read');
  await other.lines('log alter sales --partitions 3');
  for (const log of ['later', 'copy'])
    assert.match(await other.refusal(`log create ${log} --partitions 2`), 'a forward names it');
});

test('a forward that has sent no record yet prevents the growth of its target', async () => {
  await user.lines('log create central');
  await serve({ args: ['--forward', `idle=sidelog://${server.address}/central`] });
  await until(async () => (await user.json('sender list central')).length === 1);
  await expectRefusal('central', 'has senders');
});

test.run();

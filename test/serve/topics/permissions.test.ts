// A partition has the permissions of its topic, and not those of its own name.
import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { makeToken, tokenLine } from '../../../src/access/tokens.ts';
import { serve } from '../../support/in-process.ts';
import { endAll, temporaryFolder } from '../../support/sidecar.ts';
import { TopicUser } from './support.ts';

const test = suite('serve/topics/permissions');

const GRANTS = ['produce', 'consume', 'admin'];
const OBJECTS = { owner: 'orders', neighbor: 'orders.*' };
let owner: TopicUser;
let neighbor: TopicUser;

test.before(async () => {
  const [tokens, policy] = ['tokens', 'policy'].map((name) => join(temporaryFolder(), name)) as [
    string,
    string,
  ];
  const made = Object.keys(OBJECTS).map((name) => makeToken(name, Infinity, randomBytes));
  writeFileSync(tokens, made.map(({ token }) => `${tokenLine(token).trim()}\n`).join(''));
  const rules = Object.entries(OBJECTS).flatMap(([name, log]) =>
    GRANTS.map((grant) => `p, ${name}, ${log}, ${grant}\n`),
  );
  writeFileSync(policy, [...rules, ...rules.map((rule) => rule.replace('orders', 'grown'))].join(''));
  const server = await serve({ args: ['--tokens', tokens, '--policy', policy, '--no-local-identity'] });
  [owner, neighbor] = made.map(({ secret }) => new TopicUser(server, secret)) as [TopicUser, TopicUser];
});
test.after(endAll);

test('a permission on the topic covers its partitions, and no other log with such a name', async () => {
  await neighbor.lines('log create orders.p7');
  await owner.fill('orders', 2);
  await owner.lines('log alter orders --retain-time 1d');
  assert.equal(await owner.contents('orders'), ['0', '1']);
  assert.equal(await owner.names('orders'), ['orders', 'orders.p0', 'orders.p1']);
  assert.match(await owner.refusal('consume orders.p7 --until end'), 'FORBIDDEN');
});

test("a permission that matches only a partition's name grants nothing", async () => {
  for (const command of [
    'produce orders.p0 a',
    'consume orders.p0 --until end',
    'log alter orders --budget 0',
  ])
    assert.match(await neighbor.refusal(command), 'FORBIDDEN', command);
  assert.is((await neighbor.http('PATCH', 'logs/orders', { recreatePartition: 0 })).status, 403);
  assert.is((await neighbor.http('PUT', 'logs/other', { partitions: 2 })).status, 403);
  assert.equal(await neighbor.names('orders'), ['orders.p7']);
});

test('a partition keeps the permissions of its topic in the trash', async () => {
  const { logUid } = await owner.http('GET', 'logs/orders.p0');
  const [deleted] = await owner.json('log delete orders');
  assert.equal(await neighbor.lines('log list --deleted'), []);
  assert.match(await neighbor.refusal(`log undelete ${logUid} --as orders.mine`), 'FORBIDDEN');
  await owner.lines(`log undelete ${deleted!['logUid']}`);
  assert.equal(await owner.contents('orders'), ['0', '1']);
});

test('partition 0 of a grown log keeps the permissions of that log', async () => {
  await owner.grow('grown', 2);
  assert.equal(await owner.contents('grown'), ['0', '1']);
  for (const command of [
    'produce grown.p0 a',
    'consume grown.p0 --until end',
    'log alter grown --partitions 3',
  ])
    assert.match(await neighbor.refusal(command), 'FORBIDDEN', command);
  assert.equal(await neighbor.names('grown'), []);
});

test.run();

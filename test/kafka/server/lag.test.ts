// The records in partitions in which a Kafka group has no position, in the API, the commands and the metrics.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { TopicUser } from '../../serve/topics/support.ts';
import { withClient } from '../../support/clients.ts';
import { serve } from '../../support/in-process.ts';
import { endAll, type Server } from '../../support/sidecar.ts';
import { commit, joinGroup, nonMember } from '../support/groups.ts';
import { connectTo } from '../support/server.ts';

const test = suite('kafka/server/lag');
let server: Server;
let user: TopicUser;

test.before(async () => {
  server = await serve({ args: ['--kafka'] });
  user = new TopicUser(server);
});
test.after(endAll);

function fill(log: string, length: number): Promise<unknown> {
  const records = Array.from({ length }, () => ({ value: 'a' }));
  return withClient(server.address, (client) => client.produce(log, records));
}

/** `group lag+unread` */
async function backlogs(log: string): Promise<string[]> {
  const { groups } = await user.http('GET', `logs/${log}/consumers`);
  return (groups as Record<string, unknown>[]).map(({ group, lag, unread }) => `${group} ${lag}+${unread}`);
}

/** `log position state from value` */
async function samples(log: string): Promise<string[]> {
  const text = await (await fetch(`http://${server.address}/metrics`)).text();
  const lines = text
    .split('\n')
    .filter((line) => line.startsWith(`sidelog_kafka_unread_records{log="${log}`));
  return lines.map((line) => line.match(/(?<==")[^"]+|\d+$/g)!.join(' ')).sort();
}

test('a member that has not committed has the records from its first Fetch on', async () => {
  await user.lines('log create plain');
  await fill('plain', 500);
  const start = async (group: string, offset: number) => {
    const kafka = await connectTo(server);
    const member = await joinGroup(kafka, group, ['plain']);
    await kafka.fetch('plain', offset);
    await kafka.fetch('plain', 500);
    return { kafka, member };
  };
  await start('stuck', 0);
  const tail = await start('tail', 500);
  assert.equal(await backlogs('plain'), ['stuck 0+500', 'tail 0+0']);
  assert.equal(await samples('plain'), [
    'plain stuck running first_fetch 500',
    'plain tail running first_fetch 0',
  ]);
  assert.equal(await user.lines('position list plain'), [], 'a pipe gets only stored positions');
  assert.match(
    await user.refusal('group show plain stuck'),
    'Kafka consumer group; see: sidelog log describe',
  );

  await fill('plain', 2);
  await user.lines('log trim plain 500');
  assert.equal(await backlogs('plain'), ['stuck 0+2', 'tail 0+2']);
  assert.is(await commit(tail.kafka, tail.member, 'plain', 501), 0);
  assert.equal(await backlogs('plain'), ['stuck 0+2', 'tail 1+0']);
  assert.equal(await samples('plain'), ['plain stuck running first_fetch 2']);
});

for (const how of ['fill', 'grow'] as const) {
  test(`a stopped reader has all partitions, but only a Kafka group has them in metrics and JSON lines (${how})`, async () => {
    await user[how](how, 3);
    await fill(`${how}.p2`, 9);
    assert.is(await commit(await connectTo(server), nonMember('kafka'), how, 0), 0);
    await user.lines(`position put ${how}.p1 native 0`);
    assert.equal(await backlogs(how), ['kafka 1+11', 'native 1+11']);
    assert.equal(await samples(how), [
      `${how}.p1 kafka stopped log_start 1`,
      `${how}.p2 kafka stopped log_start 10`,
    ]);
    const rows = await user.json(`position list ${how}`);
    assert.equal(
      rows.map(({ name, partition, offset, lag }) => `${name} ${partition} ${offset} ${lag}`),
      ['kafka 0 0 1', 'kafka 1 null 1', 'kafka 2 null 10', 'native 1 0 1'],
    );
    assert.is((await user.json(`position list ${how} native`)).length, 1);
    assert.match(await user.refusal(`group show ${how} native`), `sidelog position list ${how} native`);
  });
}

test("a partition shows the members of its topic's groups", async () => {
  await user.fill('joined', 2);
  await joinGroup(await connectTo(server), 'billing', ['joined']);
  assert.equal(await backlogs('joined.p1'), ['billing 0+1']);
  assert.equal(await samples('joined.p1'), ['joined.p1 billing running log_start 1']);
});

test.run();

// What the status says about forwards and pushes whose records do not all reach their target.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { TopicUser } from '../../serve/topics/support.ts';
import { withClient } from '../../support/clients.ts';
import { serve } from '../../support/in-process.ts';
import { endAll, type Server, temporaryFolder, until } from '../../support/sidecar.ts';
import { Site } from '../mirrors/support.ts';

const test = suite('features/forwards/notes');
test.after.each(endAll);

async function notesOf({ address }: Server): Promise<string> {
  return (await (await fetch(`http://${address}/status`)).json()).notes.join('\n');
}

async function startPair(): Promise<[Server, Server, TopicUser, TopicUser]> {
  const hub = await serve();
  const box = await serve({ args: ['--forward', `default=sidelog://${hub.address}`] });
  return [hub, box, new TopicUser(hub), new TopicUser(box)];
}

test('a hub reports a sender that its fence refuses, and the forward continues after unfence', async () => {
  const [hub, , atHub, atBox] = await startPair();
  await withClient(hub.address, (client) => client.fence('default', 1));
  assert.not.match(await notesOf(hub), 'fence');
  await atBox.lines('produce default a');
  await until(async () => (await notesOf(hub)).includes('sidelog log unfence default'));
  await atHub.lines('log unfence default');
  assert.equal(await atHub.lines('consume default -f --count 1'), ['a']);
  assert.not.match(await notesOf(hub), 'fence');
});

test('a forward reports a recreated target until it is moved back', async () => {
  const [, box, atHub, atBox] = await startPair();
  for (const command of ['position put default keep 0', 'produce default a', 'forward wait default'])
    await atBox.lines(command);
  for (const command of ['log delete default', 'log create default']) await atHub.lines(command);
  for (const command of ['produce default b', 'forward wait default']) await atBox.lines(command);
  assert.match(await notesOf(box), 'may lack records that were sent before offset 1');
  assert.is((await atBox.http('GET', 'forwards/default'))['missingBefore'], 1);
  for (const command of ['forward move default 0 --yes', 'forward wait default']) await atBox.lines(command);
  assert.not.match(await notesOf(box), 'may lack');
});

test('partial coverage is reported, and a plain log with the name of a partition causes a warning', async () => {
  const dataDir = temporaryFolder();
  const first = await serve({ dataDir });
  await new TopicUser(first).lines('log create t --partitions 2');
  await first.end();
  const target = await serve();
  const forwards = ['t.p0', 't.p1', 'a.p0'].map((log) => `--forward=${log}=sidelog://${target.address}`);
  const pushes = ['t.p1', 'b.p0'].map((log) => `--push=${log}/mail=http://${target.address}/`);
  const server = await serve({ dataDir, args: [...forwards, ...pushes] });
  const user = new TopicUser(server);
  assert.not.match(await notesOf(server), 'the forward');
  assert.match(await notesOf(server), 'the push mail covers only some partitions of t, and lacks t.p0:');
  await user.lines('log alter t --partitions 3');
  assert.match(await notesOf(server), 'the forward t.p0 covers only some partitions of t, and lacks t.p2:');
  const lastError = async (): Promise<string> =>
    String((await user.http('GET', 'forwards/t.p0'))['lastError']);
  await until(async () => (await lastError()).includes('sidelog log create t --partitions N'));
  assert.is(server.output.stderr.match(/log has the name of a partition/g)?.length, 2);
});

test('the note about missing records lasts across restarts, until it is dismissed', async () => {
  const hub = await Site.start();
  const box = await Site.start(['--forward', `default=sidelog://${hub.address}`]);
  for (const command of ['produce default a', 'forward wait default']) await box.user.lines(command);
  for (const command of ['log delete default', 'log create default']) await hub.user.lines(command);
  for (const command of ['produce default b', 'forward wait default']) await box.user.lines(command);
  const afterRestart = async (): Promise<unknown> => {
    await box.restart();
    return (await box.user.json('forward wait default'))[0]!['missingBefore'];
  };
  assert.is(await afterRestart(), 1);
  assert.is((await box.user.json('forward dismiss default'))[0]!['lastError'], '');
  assert.is(await afterRestart(), undefined);
  assert.equal(await hub.values('default'), ['b']);
});

test.run();

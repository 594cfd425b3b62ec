// One mirror from its creation to its promotion. The tests share their servers, and run in order.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import type { Client, SidelogError } from '../../../src/client/client.ts';
import { KafkaCode } from '../../../src/kafka-wire/errors.ts';
import { connectTo, metric } from '../../kafka/support/server.ts';
import { readAll } from '../../support/clients.ts';
import { run } from '../../support/in-process.ts';
import { endAll, temporaryFolder, until } from '../../support/sidecar.ts';
import { mirrorFlags, Site } from './support.ts';

const test = suite('features/mirrors/mirror');
let hub: Site;
let gateway: Site;

test.before(async () => {
  hub = await Site.start();
  await hub.user.lines('log create events --retain-time 3d --key-index --budget 64MiB');
  await hub.ask((client) => client.produce('events', [{ key: 'k', value: 'a', headers: [['h', 'v']] }]));
  const args = [...mirrorFlags(hub.address, 'events'), '--kafka', '--forward', 'out=local://events'];
  gateway = await Site.start(args, { ownProcess: true });
  await gateway.untilState('events', 'following');
});
test.after(endAll);

test("a mirror gets the source's limits, and its records with their keys, headers and times", async () => {
  await hub.append('events', 'b');
  await gateway.expectValues('events', ['a', 'b']);
  const settings = (client: Client): Promise<object> => client.logs.settings('events');
  assert.equal(await gateway.ask(settings), await hub.ask(settings));
  const [original] = await hub.ask((client) => readAll(client, 'events'));
  const [copy] = await gateway.ask((client) => readAll(client, 'events'));
  assert.equal([copy!.key, copy!.headers], [original!.key, original!.headers]);
  assert.is(copy!.clientTime, original!.clientTime || original!.appendTime);
});

test('every append of the binary protocol is refused', async () => {
  const record = [{ key: 'new', value: 'local' }];
  await gateway.ask(async (client) => {
    await client.cron.set('events', 'tick', { value: 'local' }, { expression: '@yearly' });
    for (const append of [
      () => client.produce('events', record),
      () => client.produce('events', record, { fence: 7 }),
      () => client.produce('events', record, { idempotencyKey: 'once' }),
      () => client.produce('events', record, { unchangedSince: { new: 0 } }),
      () => client.origins.append('events', record, { origin: 'box', expected: null, next: 1 }),
      () => client.schedule('events', record, { afterMs: 1 }),
      () => client.cron.run('events', 'tick'),
    ]) {
      const { code, detail } = (await append().catch((error: unknown) => error)) as SidelogError;
      assert.equal([code, detail?.reason], ['FENCED', 'mirror'], String(append));
    }
  });
});

test('HTTP, streams, SQS and Kafka are refused, and so are growth and compaction', async () => {
  await gateway.user.lines('group create events sqs');
  const url = `http://${gateway.address}`;
  const sqs = { 'content-type': 'application/x-amz-json-1.0', 'x-amz-target': 'AmazonSQS.SendMessage' };
  const bytes = { 'content-type': 'application/octet-stream' };
  for (const [method, path, headers, body] of [
    ['POST', '/v1/logs/events/records', {}, '{"value":"local"}'],
    ['POST', '/v1/logs/events/records', { 'idempotency-key': 'once' }, '{"value":"local"}'],
    ['POST', '/v1/stream/events', bytes, 'local'],
    ['POST', '/v1/stream/events', { 'stream-closed': 'true' }, ''],
    ['PUT', '/v1/stream/events/chat', bytes, 'local'],
    ['POST', '/', sqs, JSON.stringify({ QueueUrl: `${url}/000000000000/events`, MessageBody: 'local' })],
  ] as const) {
    const response = await fetch(url + path, {
      method,
      headers: { 'content-type': 'application/json', ...headers },
      body,
    });
    const text = await response.text();
    assert.ok(response.status >= 400 && text.includes('mirror'), `${path}: ${response.status} ${text}`);
  }
  const kafka = await connectTo(gateway.server);
  assert.is((await kafka.produce('events', ['local'])).error, KafkaCode.POLICY_VIOLATION);
  kafka.close();
  for (const change of ['--partitions 2', '--compact'])
    assert.match(await gateway.user.refusal(`log alter events ${change} --yes`), 'is a mirror');
  assert.equal(await gateway.values('events'), ['a', 'b']);
});

test('a forward into a mirror waits', async () => {
  await gateway.user.lines('log create out');
  await gateway.append('out', 'forwarded');
  await until(async () =>
    /mirror/.test(String((await gateway.user.http('GET', 'forwards/out'))['lastError'])),
  );
  assert.equal(await gateway.values('events'), ['a', 'b']);
});

test('without its source, a mirror has an unknown lag, and keeps the time at which it was current', async () => {
  await hub.server.end();
  const stoppedMs = Date.now();
  await gateway.untilState('events', 'retrying');
  await gateway.server.end('SIGKILL');
  await gateway.start();
  const passedMs = Date.now() - stoppedMs;
  const { behind, staleMs, sourceOffset } = await gateway.untilState('events', 'retrying');
  assert.equal([behind, sourceOffset], [null, 2]);
  assert.ok(staleMs! >= passedMs);
  assert.ok((await metric(gateway.server, 'sidelog_mirror_stale_seconds{log="events"}')) >= passedMs / 1000);
  assert.not.match(await (await fetch(`http://${gateway.address}/metrics`)).text(), 'mirror_lag_records{');
  assert.match((await gateway.status()).notes.join(), 'the mirror events is retrying');
});

test('a promotion needs no source, can be repeated, and lasts although the setting stays', async () => {
  assert.match(await gateway.user.refusal('log promote out'), 'out is not a mirror');
  await gateway.user.lines('log promote events');
  await gateway.user.lines('log promote events');
  await hub.start();
  await hub.append('events', 'late');
  await gateway.restart();
  await gateway.untilState('events', 'promoted');
  await gateway.expectValues('events', ['a', 'b', 'forwarded']);
  await gateway.append('events', 'local');
  assert.equal(await gateway.values('events'), ['a', 'b', 'forwarded', 'local']);
});

test('startup refuses invalid settings', async () => {
  for (const [args, message] of [
    [['--mirror', 'a=http://127.0.0.1:1/a'], 'the source must be sidelog://'],
    [mirrorFlags(hub.address, 'a', 'onReplaced=maybe'), 'hold or follow'],
    [mirrorFlags(hub.address, 'a', 'onReplaced=follow', 'copyPositions=true'), 'must be hold'],
    [mirrorFlags(hub.address, 'a', 'parallel=2'), 'copyPositions'],
    [[...mirrorFlags(hub.address, 'a'), ...mirrorFlags(gateway.address, 'a')], 'only one source'],
  ] as const)
    assert.match((await run(['serve', '--data-dir', temporaryFolder(), ...args])).stderr, message);
});

test.run();

// With `--drain`, a server that shuts down waits until Kafka's consumers have committed the records that it has sent.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { Deliveries } from '../../../src/kafka/groups/deliveries.ts';
import { endAll } from '../../support/sidecar.ts';
import { commit, joinGroup } from '../support/groups.ts';
import { connectTo, serveKafka, untilLogged } from '../support/server.ts';

const test = suite('kafka/server/drain');

test.after(endAll);

test('each connection at an offset needs the commit of one more group', () => {
  const deliveries = new Deliveries();
  const [first, second] = [{ isClosed: false }, { isClosed: false }];
  assert.not(deliveries.isCommitAwaited);
  for (const reader of [first, second]) deliveries.noteDelivery(reader, 'orders', 7, 0);
  deliveries.noteCommit('billing', 'orders', 7);
  deliveries.noteCommit('billing', 'orders', 7);
  deliveries.noteCommit('audit', 'orders', 6);
  deliveries.noteCommit('audit', 'clicks', 7);
  assert.ok(deliveries.isCommitAwaited);
  deliveries.noteCommit('audit', 'orders', 7);
  assert.not(deliveries.isCommitAwaited);
  deliveries.noteDelivery(first, 'orders', 8, 0);
  assert.ok(deliveries.isCommitAwaited);
});

test('the wait for a reader ends when it disconnects, or ten seconds after its last record', () => {
  const deliveries = new Deliveries();
  const reader = { isClosed: false };
  deliveries.noteDelivery(reader, 'orders', 7, 1_000);
  deliveries.tick(10_999);
  assert.ok(deliveries.isCommitAwaited);
  deliveries.tick(11_000);
  assert.not(deliveries.isCommitAwaited);
  deliveries.noteDelivery(reader, 'orders', 8, 11_000);
  reader.isClosed = true;
  assert.not(deliveries.isCommitAwaited);
});

test('after SIGTERM, the server accepts records but sends none, and exits after the commit', async () => {
  const server = await serveKafka(['--drain', '10m']);
  const kafka = await connectTo(server, 'orders');
  const member = await joinGroup(kafka, 'billing', ['orders']);
  await kafka.produce('orders', ['first']);
  assert.is((await kafka.fetch('orders', 0)).records.length, 1);
  const ending = server.end('SIGTERM');
  await untilLogged(server, 'stopping');
  assert.is((await kafka.produce('orders', ['second'])).error, 0);
  for (const maxWaitMs of [0, 200]) {
    const { error, records, highWatermark } = await kafka.fetch('orders', 1, { maxWaitMs });
    assert.equal([error, records, highWatermark], [0, [], 2]);
  }
  assert.is(await commit(kafka, member, 'orders', 1), 0);
  assert.is(await ending, 0);
});

test.run();

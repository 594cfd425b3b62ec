// Searches and bulk actions on tens of thousands of jobs.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../../../src/client/client.ts';
import { SCANNED_MAX } from '../../../../src/features/groups/search/scan.ts';
import { OPEN_PER_GROUP_MAX } from '../../../../src/wire/groups/groups.ts';
import { endAll, serve } from '../../../support/sidecar.ts';
import { job, offsetsOf, Queue, range } from './support.ts';

const test = suite('features/groups/search/large');
let server = null;
let client = null;

test.before(async () => {
  server = await serve();
  client = await connect(server.address);
});
test.after(async () => {
  await client.close();
  await endAll();
});

const alternating = (count) => range(count).map((at) => job(at % 2 ? 'acme' : `other${at}`));

test('11,000 scattered dead jobs are each retried once, across a limit and a restart', async () => {
  const queue = await Queue.create(client, alternating(22_000));
  await queue.fail(22_000);
  const pages = await queue.pages({ key: 'other0', order: 'newest' });
  assert.ok(pages.every(({ scanned }) => scanned <= SCANNED_MAX));
  assert.equal([pages[0].jobs, offsetsOf(pages.at(-1).jobs)], [[], [0]]);
  const found = await queue.call('summarizeJobs', { key: 'acme' });
  const { changed, left, blocked } = await queue.call('retryJobs', found);
  assert.equal([found.count, changed, left], [11_000, OPEN_PER_GROUP_MAX, 1_000]);
  assert.match(blocked, 'workers have caught up');
  const done = await queue.work(changed);
  assert.is((await queue.call('retryJobs', found)).changed, 1_000);
  done.push(...(await queue.work(1_000)));
  assert.equal(
    done,
    range(11_000).map((at) => 2 * at + 1),
  );

  await client.close();
  await server.end();
  server = await serve({ dataDir: server.dataDir });
  queue.client = client = await connect(server.address);
  assert.is((await queue.call('retryJobs', found)).skipped, 11_000);
  assert.is((await queue.call('discardJobs', await queue.call('summarizeJobs', {}))).changed, 11_000);
  assert.is((await queue.call('describe')).deadWaiting, 0);
});

for (const settings of [{}, { byKey: true }, { fair: true }]) {
  test(`25,000 scattered jobs ahead of the group ${JSON.stringify(settings)} are canceled`, async () => {
    const queue = await Queue.create(client, alternating(50_000), settings);
    const found = await queue.call('summarizeJobs', { key: 'acme' });
    assert.equal(await queue.call('cancelJobs', found), {
      changed: 25_000,
      skipped: 0,
      left: 0,
      blocked: null,
    });
    assert.is((await queue.call('summarizeJobs', {})).count, 25_000);
    assert.ok((await queue.work(100)).every((offset) => offset % 2 === 0));
  });
}

test.run();

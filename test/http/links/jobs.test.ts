// Links to jobs on a single node.
import { writeFileSync } from 'node:fs';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { encodeJobId } from '../../../src/wire/groups/job-id.ts';
import { withClient } from '../../support/clients.ts';
import { endAll } from '../../support/sidecar.ts';
import { send } from '../support.ts';
import { createQueue, end, eventsOf, linkTo, RESET } from './job-support.ts';
import { Events, SECRET, serveLinks } from './support.ts';

const test = suite('http/links/jobs');
let server = null;
test.before(async () => {
  server = await serveLinks();
});
test.after(endAll);

test("a link waits for the journal, sends only its job's output, and resumes after an event", async () => {
  const queue = await createQueue('chat-live', server);
  const events = await new Events(queue.link(0)).sees(/retry/);
  await queue.createJournal();
  await queue.emit(1, RESET, '"another job"');
  await queue.emit(0, RESET, '"first"');
  await events.sees(/first/);
  await queue.emit(0, RESET, '"größe"', '[1,\r\n\n2]');
  await queue.complete();
  const last = ['reset', 'größe', [1, 2], end('done')];
  assert.equal(await eventsOf(events), ['reset', 'first', ...last]);
  assert.equal(await eventsOf(new Events(queue.link(0))), last);
  const { id } = events.all.find(({ data }) => data === '"größe"');
  assert.equal(await eventsOf(new Events(queue.link(0), { 'last-event-id': id })), last.slice(2));
  assert.equal(await eventsOf(new Events(`${queue.link(0)}?lastEventId=${id}`)), last.slice(2));
});

test('a link ends when the worker of the last attempt disappears, or the job is canceled', async () => {
  const queue = await createQueue('chat-dead', server);
  const readers = await Promise.all([0, 1].map((offset) => new Events(queue.link(offset)).sees(/retry/)));
  await queue.cancel(1);
  await queue.call('POST', '/groups/tasks/claim?lease=100ms');
  assert.equal(await Promise.all(readers.map(eventsOf)), [[end('dead')], [end('canceled')]]);
});

test('the end follows output of several pages, and reports a trimmed beginning', async () => {
  const queue = await createQueue('chat-large', server);
  await queue.createJournal();
  await queue.emit(0, RESET);
  for (let i = 0; i < 12; i++) await queue.emit(0, `"${'x'.repeat(200_000)}"`);
  await queue.complete();
  assert.is((await eventsOf(new Events(queue.link(0)))).length, 14);
  await withClient(server.address, (client) => client.logs.trim('chat-large.tasks.steps', 2));
  assert.equal(await eventsOf(new Events(queue.link(0))), [end('done', true)]);
});

test('a link is refused with a bad id or parameter, and after its queue is recreated', async () => {
  const queue = await createQueue('chat-refused', server);
  const delayed = encodeJobId({ kind: 'delayed', logUid: 'a'.repeat(32), scheduleId: 0 });
  for (const id of ['seven', delayed])
    assert.is((await send(linkTo(server, 'chat-refused', id))).status, 400);
  assert.is((await send(`${queue.link(0)}?key=steps/0/0`)).status, 400);
  assert.is((await send(queue.link(0), 'HEAD')).status, 200);
  await queue.call('DELETE', '');
  await createQueue('chat-refused', server);
  assert.is((await send(queue.link(0))).status, 410);
});

test('removing the secret ends an open link to a waiting job', async () => {
  const queue = await createQueue('chat-revoked', server);
  await queue.createJournal();
  const events = await new Events(queue.link(0)).sees(/retry/);
  writeFileSync(server.file, `another-${SECRET} chat*\n`);
  assert.equal(
    (await eventsOf(events)).map(({ code }) => code),
    ['LINK_INVALID'],
  );
});

test.run();

// Finding jobs and changing the selection, through the TypeScript client.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../../../src/client/client.ts';
import { causeOf } from '../../../../src/features/groups/search/cause.ts';
import { serve } from '../../../support/in-process.ts';
import { endAll } from '../../../support/sidecar.ts';
import { errorOf, HOUR_MS, job, offsetsOf, Queue, range } from './support.ts';

const test = suite('features/groups/search/search');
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

/** The jobs 0 to 6 are done, dead, dead, retrying, running, not reached and not reached. */
async function withEveryState() {
  const keys = ['acme', 'acme', 'globex', 'acme', 'acme', 'acme2', 'acme'];
  const queue = await Queue.create(
    client,
    keys.map((key, at) => job(key, at % 2 ? 'invoice' : 'report')),
  );
  await queue.work(1);
  await queue.fail(2, (offset) => `No tax rate for order ${offset}`);
  await queue.work(1, () => ({ action: 'again', delayMs: HOUR_MS, error: 'tax service is down' }));
  await queue.claim();
  return queue;
}

test('a search matches all of its conditions, in every state', async () => {
  const queue = await withEveryState();
  const found = await queue.find({ key: 'acme', limit: 1 });
  assert.equal(
    found.map(({ offset, state, key, task }) => `${offset} ${state} ${key} ${task}`),
    ['1 dead acme invoice', '3 delayed acme invoice', '4 held acme report', '6 not-reached acme report'],
  );
  assert.equal(await queue.offsets({ task: 'report' }), [2, 4, 6]);
  assert.equal(await queue.offsets({ error: 'TAX', order: 'newest' }), [2, 1, 3]);
  assert.equal(await queue.offsets({ error: 'tax', key: 'acme', state: 'retrying' }), [3]);
  assert.equal(await queue.offsets({ state: ['running', 'waiting'] }), [4, 5, 6]);
  assert.equal(offsetsOf((await queue.call('listJobs', { state: 'running' })).jobs), [4]);
  const { count, causes } = await queue.call('summarizeJobs', {});
  assert.equal([count, causes.length, causes[0]], [6, 2, { cause: 'No tax rate for order #', count: 2 }]);
  assert.equal(await queue.offsets({ cause: causes[0].cause }), [1, 2]);
});

test('the reason for a death matches only if the job has no error', async () => {
  const queue = await Queue.create(client, [job('a'), job('b')]);
  await queue.fail(2, (offset) => ['no tax rate', ''][offset]);
  const [{ reason }] = await queue.find({});
  assert.equal(await queue.offsets({ error: reason }), [1]);
});

test('each action changes only the selected jobs whose state allows it', async () => {
  const queue = await withEveryState();
  const found = await queue.call('summarizeJobs', { key: 'acme' });
  await queue.add([job('acme')]);
  const changed = async (method) => (await queue.call(method, found)).changed;
  assert.equal(await queue.call('runJobs', found), { changed: 1, skipped: 3, left: 0, blocked: null });
  assert.equal([await changed('cancelJobs'), await changed('cancelJobs')], [3, 0]);
  assert.equal([await changed('discardJobs'), await changed('retryJobs')], [1, 0]);
  assert.equal(await queue.offsets(), [2, 4, 5, 7]);
  const outcomes = [1, 3, 6].map(async (offset) => (await queue.call('describeJob', offset)).outcome);
  assert.equal(await Promise.all(outcomes), ['discarded', 'canceled', 'canceled']);
});

test('a selection and a cursor exclude later deaths, including those of the selected jobs', async () => {
  const queue = await Queue.create(
    client,
    ['other', 'acme', 'acme', 'acme'].map((key) => job(key)),
  );
  await queue.fail(3);
  const search = { key: 'acme', state: 'dead', limit: 1 };
  const first = await queue.call('findJobs', search);
  assert.is((await queue.call('retryJobs', first)).changed, 1);
  assert.equal(await queue.fail(2), [1, 3]);
  assert.equal(await queue.call('retryJobs', first), { changed: 0, skipped: 1, left: 0, blocked: null });
  assert.equal(await queue.offsets({ ...search, cursor: first.next }), [2]);
  assert.equal(await queue.offsets(search), [2, 1, 3]);
});

test('a search reads compressed batches, and continues after both logs are trimmed', async () => {
  const queue = await Queue.create(client, []);
  const producer = client.producer(queue.log, { compression: 'gzip' });
  // A trim removes whole batches, so both logs get batches of two records.
  for (const _ of range(6)) {
    await Promise.all(['k0', 'k1'].map((key) => producer.send(job(key, null, 'x'.repeat(2_000)))));
  }
  await producer.close();
  for (const _ of range(3)) await queue.fail(2);
  const first = await queue.call('findJobs', { key: 'k1', limit: 1 });
  const all = await queue.call('summarizeJobs', { key: 'k1' });
  await client.logs.trim(queue.log, 8);
  await client.logs.trim(queue.deadLog, 4);
  assert.equal(await queue.offsets({ key: 'k1', cursor: first.next }), [5, 9, 11]);
  assert.equal(await queue.offsets({ order: 'newest', state: 'dead' }), [5, 4]);
  assert.is((await queue.call('retryJobs', all)).changed, 1);
  assert.equal(await queue.offsets({ key: 'k1', state: 'waiting' }), [5, 9, 11]);
});

test('pages list each job once in both orders, with long keys and records of mixed sizes', async () => {
  const key = Buffer.alloc(3_000, 0xff);
  const queue = await Queue.create(client, []);
  for (const at of range(12))
    await queue.add(Array(10).fill(job(key, null, 'x'.repeat(at % 3 ? 1 : 70_000))));
  await queue.fail(120);
  const pages = await queue.pages({ key, order: 'newest', limit: 1_000 });
  assert.ok(pages.length > 1);
  assert.equal(offsetsOf(pages.flatMap(({ jobs }) => jobs)), range(120).reverse());
  assert.equal(await queue.offsets({ key }), range(120));
  assert.equal(await queue.offsets({ key: key.subarray(0, 1_024) }), []);
  const [{ key: text, keyBase64, keyTruncated }] = pages[0].jobs;
  assert.equal([text, keyBase64, keyTruncated], [null, key.toString('base64', 0, 1_024), true]);
});

test('an empty, undefined or misspelled condition is an error', async () => {
  const queue = new Queue(client, 'default');
  const filters = [
    { key: '' },
    { key: undefined },
    { task: null },
    { error: '' },
    { kye: 'a' },
    { state: [] },
  ];
  for (const filter of [...filters, { state: 'ded' }, 'acme']) {
    for (const method of ['findJobs', 'summarizeJobs', 'discardJobs']) {
      assert.instance(await errorOf(queue.call(method, filter)), TypeError, JSON.stringify(filter));
    }
  }
});

test('a selection is refused if it is damaged, or if its dead-letter log or group was replaced', async () => {
  const queue = await Queue.create(client, [job('a'), job('b')]);
  await queue.fail(1);
  const { selection, next } = await queue.call('findJobs', { limit: 1 });
  const codeOf = async (method, selection) => (await errorOf(queue.call(method, { selection }))).code;
  assert.is(await codeOf('discardJobs', selection.slice(0, -2)), 'INVALID_ARGUMENT');
  assert.is(await codeOf('discardJobs', next), 'INVALID_ARGUMENT');
  await queue.call('alter', { deadLog: 'elsewhere' });
  await queue.fail(1);
  assert.is(await codeOf('discardJobs', selection), 'WRONG_STATE');
  await queue.call('delete');
  await queue.call('create');
  assert.is(await codeOf('cancelJobs', selection), 'WRONG_STATE');
});

test('a cause omits stack frames and ids, and keeps status codes and names', () => {
  const causes = {
    'Error: order_17 took 350ms\n    at run (a.js:3:9)': 'Error: order_# took #',
    'Traceback (most recent call last):\n  File "a.py", line 3\nKeyError: 7': 'KeyError: #',
    'S3 has no abcdefab-cdef-4bcd-8bcd-abcdefabcdef or fe12ab90': 'S3 has no # or #',
    'HTTP 503 for user 503': 'HTTP 503 for user #',
    "Client error '404 Not Found' for order 404": "Client error '404 Not Found' for order #",
    '503 Server Error': '503 Server Error',
    'order 404 not found': 'order # not found',
    'the command exited with 2': 'the command exited with 2',
    'the endpoint responded with 500': 'the endpoint responded with 500',
    '550 <jörg.o+x@mail.example.org>: no such user': '# <#>: no such user',
    "Server error '503 Service Unavailable' for url 'https://a.example/x?y=z'":
      "Server error '503 Service Unavailable' for url '#'",
    'connect ECONNREFUSED 10.0.0.7:25, [fe80::ab]:25': 'connect ECONNREFUSED #, #',
    'getaddrinfo ENOTFOUND mx.example.org': 'getaddrinfo ENOTFOUND #',
    '': 'it was given up',
  };
  for (const [error, cause] of Object.entries(causes))
    assert.is(causeOf({ error, reason: 'it was given up' }), cause);
});

test.run();

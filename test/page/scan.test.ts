// How the dashboard paces a search that takes many requests.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { Failure } from '../../src/page/api.ts';
import { Scan } from '../../src/page/jobs/search/scan.ts';

const test = suite('page/scan');
let nowMs = 0;

test.before(() => Object.defineProperty(performance, 'now', { value: () => nowMs, configurable: true }));
test.after(() => delete performance.now);

/** A scan of two pages, each of which takes a second. */
const plan = (id, text) => ({
  id,
  start: () => [],
  async addPage(pages) {
    await null;
    nowMs += 1000;
    return pages.push(text) === 2;
  },
});

test('a long scan reports progress, pauses, and keeps its results while it is repeated', async () => {
  const scan = new Scan();
  const [first] = await Promise.all([scan.advance(plan('a', 'old')), scan.advance(plan('a', 'old'))]);
  assert.equal(first, { total: ['old'], isComplete: false });
  for (const pauseMs of [0, 0, 19_000, 1000]) {
    nowMs += pauseMs;
    assert.equal(await scan.advance(plan('a', 'new')), { total: ['old', 'old'], isComplete: true });
  }
  assert.equal((await scan.advance(plan('a', 'new'))).total, ['new', 'new']);
});

test('a late page of one filter never appears under the next filter', async () => {
  const scan = new Scan();
  await scan.advance(plan('a', 'a'));
  await Promise.all([scan.advance(plan('a', 'a')), scan.advance(plan('b', 'b'))]);
  assert.equal((await scan.advance(plan('b', 'b'))).total, ['b', 'b']);
});

test('a failed scan is retried unless it was denied', async () => {
  for (const status of [503, 403]) {
    const scan = new Scan();
    await scan.advance({ ...plan('a', 'a'), version: '1', addPage: async () => new Failure('no', status) });
    assert.is((await scan.advance({ ...plan('a', 'a'), version: '1' })) instanceof Failure, status === 403);
  }
});

test.run();

// How a node divides its memory for pages among mirrors, in simulated time.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import {
  PAGE_SIZE_MIN,
  PageMemory,
  type Reservation,
  SLOW_MS,
} from '../../../src/features/mirrors/page-memory.ts';
import { planMemory } from '../../../src/node/memory-budget.ts';
import { DeadlineQueue } from '../../../src/serve/tasks.ts';

const test = suite('features/mirrors/page-memory');
const MIB = 1024 * 1024;
const PLAN = planMemory(128 * MIB);
const LIMIT = PLAN.bufferBytes / 4;

class Pages {
  readonly granted: Reservation[] = [];
  readonly #deadlines = new DeadlineQueue(0);
  #nowMs = 0;
  readonly memory = new PageMemory({
    budget: { plan: PLAN, check: () => {} },
    deadlines: this.#deadlines,
    nowMs: () => this.#nowMs,
  });

  /** Resolves with the number of reservations that were granted meanwhile. */
  async ask(sources: readonly string[], batchBytes = MIB): Promise<number> {
    const before = this.granted.length;
    for (const source of sources)
      void this.memory
        .reserve({ source, wantedBytes: MIB, batchBytes })
        .then((one) => this.granted.push(one));
    await Promise.resolve();
    return this.granted.length - before;
  }

  longPoll(batchBytes: number): Reservation | null {
    return this.memory.reserveLongPoll({ source: 'hub', wantedBytes: MIB, batchBytes });
  }

  async stall(): Promise<void> {
    this.#nowMs += 2 * SLOW_MS;
    this.#deadlines.tick(this.#nowMs);
    await Promise.resolve();
  }
}

const hubs = (count: number, distinct: number): string[] =>
  Array.from({ length: count }, (_, i) => `hub${i % distinct}`);

for (const distinct of [1, 100]) {
  test(`100 mirrors of ${distinct} sources all get their pages within the limit`, async () => {
    const pages = new Pages();
    await pages.ask(hubs(100, distinct));
    for (let i = 0; i < 100; i++) {
      assert.ok((pages.granted.length - i) * MIB <= LIMIT, `${pages.granted.length - i} pages at once`);
      pages.granted[i]!.received(MIB);
      pages.granted[i]!.release();
      await Promise.resolve();
    }
    assert.is(pages.memory.bytes, 0);
  });
}

test('a source that does not respond leaves room for another one at once', async () => {
  const pages = new Pages();
  await pages.ask(hubs(100, 1));
  assert.is(await pages.ask(['healthy']), 1);
});

test('stalled sources hold no shared memory, and get only two requests each', async () => {
  const pages = new Pages();
  await pages.ask(hubs(100, 4));
  for (let i = 0; i < 4; i++) await pages.stall();
  assert.equal([pages.granted.length, pages.memory.bytes], [8, 0]);
  assert.is(await pages.ask(['healthy', 'another']), 2);
});

test('long polls hold no memory until their pages arrive', async () => {
  const pages = new Pages();
  const polls = Array.from({ length: 256 }, () => pages.longPoll(1_000)!);
  assert.equal([polls[255]!.maxBytes, pages.memory.bytes], [PAGE_SIZE_MIN, 0]);
  assert.is(await pages.ask(['hub']), 1);
  polls[0]!.received(2 * MIB);
  assert.is(await pages.ask(['another']), 0);
  polls[0]!.release();
  await Promise.resolve();
  assert.is(pages.granted.length, 2);
});

test('only as many long polls wait for large batches as fit', () => {
  const pages = new Pages();
  const polls = [pages.longPoll(MIB), pages.longPoll(MIB), pages.longPoll(MIB), pages.longPoll(0)];
  assert.equal(polls.map(Boolean), [true, true, false, true]);
  polls[0]!.release();
  assert.ok(pages.longPoll(MIB));
});

test('a batch above the limit is fetched alone, and a response after the release counts for nothing', async () => {
  const pages = new Pages();
  assert.is(await pages.ask(['a', 'b'], 16 * MIB), 1);
  pages.granted[0]!.release();
  pages.granted[0]!.received(MIB);
  pages.granted[0]!.release();
  await Promise.resolve();
  assert.equal([pages.granted.length, pages.memory.bytes], [2, 16 * MIB]);
});

test.run();

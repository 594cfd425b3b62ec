// The rules of the memory gate, on simulated time and HTTP responses.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { ResponseTicket } from '../../src/http/readers/response-ticket.ts';
import { Budget } from '../../src/memory-gate/budget.ts';
import { MemoryGate, STALL_MS } from '../../src/memory-gate/gate.ts';
import { WAIT_MS } from '../../src/memory-gate/ticket.ts';

const test = suite('memory-gate/gate');
const PAGE = 100_000;

class Port {
  readonly budget = new Budget(8 * PAGE, 8 * PAGE);
  readonly gate = new MemoryGate(this.budget);
  #nowMs = 0;

  reader(source: string) {
    const listeners: (() => void)[] = [];
    const response = {
      socket: { bytesWritten: 0, writableLength: 0, _handle: { writeQueueSize: 0 } },
      destroyed: false,
      once: (_event: 'close', listener: () => void) => void listeners.push(listener),
      destroy() {
        response.destroyed = true;
        for (const listener of listeners) listener();
      },
    };
    return { response, ticket: new ResponseTicket(this.gate, { source, response }) };
  }

  /** Returns a reader that has a page which its client does not read. */
  stalled(source: string, size = PAGE) {
    const reader = this.reader(source);
    assert.ok(reader.ticket.take(size));
    reader.ticket.watch();
    reader.response.once('close', () => reader.ticket.release(size));
    const _handle = { writeQueueSize: size };
    reader.response.socket = { bytesWritten: size, writableLength: size, _handle };
    return reader;
  }

  waiting(source: string, size = PAGE) {
    const reader = this.reader(source);
    assert.not.ok(reader.ticket.reserve(size));
    return { ...reader, result: reader.ticket.wait() };
  }

  fill() {
    return [...'abcdefgh'].map((source) => this.stalled(source));
  }

  pass(ms: number, stepMs = 500): void {
    for (const endMs = this.#nowMs + ms; this.#nowMs < endMs;) {
      this.#nowMs += stepMs;
      this.gate.tick(this.#nowMs);
    }
  }
}

test('a source gets a quarter of the budget, and its waiters do not delay other sources', async () => {
  const port = new Port();
  const [first] = [port.stalled('a'), port.stalled('a')];
  const third = port.waiting('a');
  assert.ok(port.reader('b').ticket.take(PAGE));
  first.response.destroy();
  assert.is(await third.result, true);
  assert.is(port.budget.bytes, 3 * PAGE);
});

test('a source always gets one page, and a page that exceeds the budget is sent alone', async () => {
  const port = new Port();
  const large = port.stalled('a', 5 * PAGE);
  const huge = port.waiting('b', 20 * PAGE);
  large.response.destroy();
  assert.is(await huge.result, true);
});

test('a small page never waits', () => {
  const port = new Port();
  port.fill();
  port.waiting('a');
  assert.ok(port.reader('a').ticket.take(1000));
});

test('waiting sources take turns, and a new reader does not overtake them', () => {
  const port = new Port();
  const stalled = port.fill();
  const waiting = [...'xxxy'].map((source) => port.waiting(source));
  stalled[0].response.destroy();
  stalled[1].response.destroy();
  assert.equal(
    waiting.map(({ ticket }) => ticket.reservedBytes),
    [PAGE, 0, 0, PAGE],
  );
  waiting[0].ticket.reserve(PAGE / 2);
  assert.not.ok(port.reader('z').ticket.reserve(PAGE / 2));
});

test('a reservation is withdrawn if the page of another reader has outgrown the share', () => {
  const port = new Port();
  const [first, second] = [port.reader('a').ticket, port.reader('a').ticket];
  assert.ok(first.reserve(PAGE) && second.reserve(PAGE));
  first.commit(6 * PAGE);
  assert.not.ok(second.reserve(PAGE));
  assert.is(port.budget.bytes, 6 * PAGE);
});

test('a stalled response is closed only while others wait, and a slow one stays open', async () => {
  const port = new Port();
  const [slow, ...stalled] = port.fill();
  const readSlowly = (ms: number): void => {
    for (let passed = 0; passed < ms; passed += STALL_MS / 2) {
      slow.response.socket._handle.writeQueueSize--;
      port.pass(STALL_MS / 2);
    }
  };
  readSlowly(6 * STALL_MS);
  assert.not.ok(stalled.some(({ response }) => response.destroyed));
  const waiting = port.waiting('x');
  readSlowly(STALL_MS);
  assert.is(await waiting.result, true);
  assert.ok(stalled.every(({ response }) => response.destroyed));
  assert.not.ok(slow.response.destroyed);
});

test('a refused request that cannot wait also closes stalled responses', () => {
  const port = new Port();
  const { response } = port.stalled('a');
  port.pass(2 * STALL_MS);
  port.gate.hasRefused = true;
  port.pass(500);
  assert.ok(response.destroyed);
});

test('a shutdown closes a stalled response after a second, which a pause of the process does not shorten', () => {
  const port = new Port();
  const { response } = port.stalled('a');
  const idle = port.reader('b');
  idle.ticket.watch();
  port.gate.isShuttingDown = true;
  port.pass(500);
  port.pass(60_000, 60_000);
  assert.not.ok(response.destroyed);
  port.pass(500);
  assert.equal([response.destroyed, idle.response.destroyed], [true, false]);
});

test('a waiter keeps its place after a timeout, and leaves nothing behind when it is canceled', async () => {
  const port = new Port();
  const stalled = port.fill();
  const [first, gone, last] = [...'xyz'].map((source) => port.waiting(source));
  gone.response.destroy();
  assert.is(await gone.result, false);
  gone.ticket.cancel();
  port.pass(WAIT_MS);
  assert.is(await first.result, false);
  stalled[0].response.destroy();
  assert.equal([await first.ticket.wait(), last.ticket.isRefused], [true, true]);
  for (const { ticket, response } of [first, last, ...stalled.slice(1)]) {
    ticket.cancel();
    response.destroy();
  }
  assert.equal([port.budget.bytes, port.gate.watched.size], [0, 0]);
});

test.run();

// The loads on logs. Each function starts its loops, and returns a check for the time after they have stopped.
// `clients` has the libraries `old` and `new`, and a check gets a client that is connected to one node.
import * as assert from 'uvu/assert';
import { readAll, readValues } from '../../support/clients.ts';
import { until } from '../../support/sidecar.ts';
import { numbers, retrying, WAIT_MS } from './loops.ts';

const SEGMENT_BYTES = 1024 * 1024;

const producerOf = (client, log) => client.producer(log, { name: 'writer', deliveryTimeoutMs: WAIT_MS });

/** One library appends, and the other subscribes and stores its position. */
export async function subscribed({ loops, clients }, writer, reader) {
  const log = `from-${writer}`;
  await clients.old.logs.create(log);
  const producer = producerOf(clients[writer], log);
  const batches = loops.repeat(`the ${writer} producer`, (batch) => {
    for (let i = 0; i < 50; i++) producer.append({ value: String(50 * batch + i) });
    return producer.flush();
  });

  const subscription = clients[reader].subscribe(log, { from: 'earliest' });
  const received = [];
  let stored = 0;
  const consume = async () => {
    for await (const records of subscription.chunks()) {
      for (const { value } of records) received.push(String(value));
      await retrying(() => clients[reader].positions.put(log, 'reader', received.length));
      stored = received.length;
    }
  };
  loops.background(`the ${reader} subscriber`, consume());
  loops.watch(`the ${reader} subscriber`, () => stored);

  return async (client) => {
    const expected = numbers(50 * batches.count);
    await until(() => stored >= expected.length, WAIT_MS);
    subscription.close();
    assert.equal(received, expected);
    assert.equal(await readValues(client, log), expected);
    assert.is(await client.positions.get(log, 'reader'), expected.length);
  };
}

/** Both libraries increment one key with conditional appends. */
export async function conditional({ loops, clients }) {
  await clients.old.logs.create('counter', { keyIndex: true });
  const increment = async (client) => {
    const { records, nextOffset } = await retrying(() => client.fetchKey('counter', 'k', { last: true }));
    const record = { key: 'k', value: String(Number(String(records.at(-1)?.value ?? -1)) + 1) };
    await client
      .produce('counter', record, { unchangedSince: { k: nextOffset } })
      .catch((error) => (error.code === 'KEY_CHANGED' ? increment(client) : Promise.reject(error)));
  };
  const writers = Object.entries(clients).map(([name, client]) =>
    loops.repeat(`the ${name} conditional writer`, () => increment(client)),
  );
  return async (client) => {
    assert.equal(await readValues(client, 'counter'), numbers(writers[0].count + writers[1].count));
  };
}

/** Records wait for their due time while the nodes restart. The libraries take turns. */
export async function scheduled({ loops, clients }) {
  await clients.old.logs.create('later');
  const loop = loops.repeat('the scheduler', (i) => {
    const options = { afterMs: 2_000, idempotencyKey: `later-${i}` };
    return clients[i % 2 === 0 ? 'old' : 'new'].schedule('later', { value: String(i) }, options);
  });
  return async (client) => {
    await until(async () => (await readAll(client, 'later')).length >= loop.count, WAIT_MS);
    assert.equal((await readValues(client, 'later')).sort(), numbers(loop.count).sort());
  };
}

/** A log whose segments are deleted while a node is stopped, so that the node must catch up from a snapshot. */
export class TrimmedLog {
  #clients;
  #producer;
  #count = 0;

  async start({ clients }) {
    this.#clients = clients;
    await clients.old.logs.create('trimmed', { segmentBytes: SEGMENT_BYTES });
    this.#producer = producerOf(clients.old, 'trimmed');
    await this.appendAndTrim();
    await clients.old.positions.put('trimmed', 'first', this.#count);
    const position = this.#count;
    return async (client) => {
      assert.equal(await readValues(client, 'trimmed'), [String(this.#count - 1)]);
      assert.is(await client.positions.get('trimmed', 'first'), position);
    };
  }

  /** Fills more than two segments, and keeps only the last record. */
  async appendAndTrim() {
    for (let i = 0; i < 4; i++) await this.#append(Buffer.alloc(0.75 * SEGMENT_BYTES));
    await this.#append(String(this.#count));
    await retrying(() => this.#clients.new.logs.trim('trimmed', this.#count - 1));
  }

  async #append(value) {
    assert.is((await this.#producer.send({ value })).offset, this.#count++);
  }
}

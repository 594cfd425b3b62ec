// The load on a compacted log, whose passes run while the nodes restart. See logs.ts for the form.
import { isDeepStrictEqual } from 'node:util';
import * as assert from 'uvu/assert';
import { until } from '../../support/sidecar.ts';
import { numbers, WAIT_MS } from './loops.ts';

export const TABLE = 'customers';
const RETAIN_MS = 4_000;
const HOT_KEY_COUNT = 7;

const sorted = (state) => [...state].sort();

export class Table {
  #expected = new Map();
  #readers = new Map();

  /** Returns the state that a reader must keep equal to the table. */
  addReader(name) {
    return this.#readers.set(name, new Map()).get(name);
  }

  /** The cold keys are written once, so only the copies of a pass keep them. The libraries take turns at the others. */
  async start({ loops, clients, onClose }) {
    await clients.old.logs.create(TABLE, { compact: true, retainMs: RETAIN_MS });
    const producers = Object.entries(clients).map(([name, client]) =>
      client.producer(TABLE, { name, deliveryTimeoutMs: WAIT_MS }),
    );
    for (const value of numbers(20)) await this.#write(producers[0], `cold-${value}`, value);
    const coldCount = this.#expected.size;
    loops.repeat('the table writer', (i) =>
      this.#write(producers[i % 2], `hot-${i % HOT_KEY_COUNT}`, i % 5 === 4 ? null : String(i)),
    );
    const stop = new AbortController();
    onClose.push(() => stop.abort());
    for (const [name, client] of Object.entries(clients)) {
      const reader = `the ${name} table reader`;
      loops.background(reader, follow(client, this.addReader(reader), { signal: stop.signal }));
    }

    return async (client) => {
      await until(async () => (await client.logs.describe(TABLE)).logStart >= coldCount, WAIT_MS);
      const expected = sorted(this.#expected);
      const loaded = new Map();
      await follow(client, loaded, { endsWhenCaughtUp: true });
      assert.equal(sorted(loaded), expected);
      for (const [name, state] of this.#readers) {
        await until(() => isDeepStrictEqual(sorted(state), expected), WAIT_MS).catch(() => {});
        assert.equal(sorted(state), expected, name);
      }
    };
  }

  async #write(producer, key, value) {
    await producer.send({ key, value });
    if (value === null) this.#expected.delete(key);
    else this.#expected.set(key, value);
  }
}

async function follow(client, state, { signal, endsWhenCaughtUp = false }) {
  for await (const { type, record } of client.readTable(TABLE, { signal })) {
    if (type === 'caughtUp' && endsWhenCaughtUp) return;
    if (type === 'reset') state.clear();
    if (type !== 'record') continue;
    if (record.value === null) state.delete(String(record.key));
    else state.set(String(record.key), String(record.value));
  }
}

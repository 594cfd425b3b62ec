// Uses a producer, a subscription, tasks and TLS under any runtime.
//
//   RUNTIME library.mjs LIBRARY ADDRESS CERTIFICATES
import assert from 'node:assert/strict';
import process from 'node:process';

const RECORD_COUNT = 3_000;
const [library, address, dir] = process.argv.slice(2);
const { connect, Queue } = await import(library);
const valueAt = (offset) => `é${offset % RECORD_COUNT}`.repeat(50);

const client = await connect(address);
await client.logs.create('events');
for (const compression of ['none', 'gzip']) {
  const producer = client.producer('events', { name: compression, compression });
  for (let i = 0; i < RECORD_COUNT; i++) {
    if (!producer.append({ key: `k${i}`, value: valueAt(i) })) await producer.drained();
  }
  await producer.close();
}
await client.close();

const secure = await connect({ address, tls: { dir } });
let count = 0;
for await (const { offset, value } of secure.subscribe('events', { from: 'earliest' })) {
  assert.deepEqual([offset, String(value)], [count, valueAt(count)]);
  if (++count === 2 * RECORD_COUNT) break;
}
assert.equal(count, 2 * RECORD_COUNT);
await secure.close();

process.env.SIDELOG_TO = address;
const queue = new Queue('jobs', { resultsMs: 600_000 });
const greet = queue.task('greet', (name) => `Hello, ${name}`);
const { id } = await greet.enqueue('world');
const working = queue.work();
assert.equal(await greet.result(id), 'Hello, world');
await Promise.all([queue.close(), working]);
console.log('done');

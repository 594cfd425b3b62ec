// Bulk appends for bench/keys.mjs: batches of 100 records with distinct keys, 64 batches in flight. The batches are
// built in advance and reused, so that the client is not the limit. Prints {rate} in records per second.
import { createRequire } from 'node:module';
import { product } from '../processes.mjs';
import { VALUE } from './data.mjs';

const { buildBatch, connect } = createRequire(import.meta.url)(product);
const { port, log, runMs } = JSON.parse(process.argv[2]);
const BATCH_RECORDS = 100;

const client = await connect(`127.0.0.1:${port}`);
const batches = Array.from({ length: 64 }, (_, batch) =>
  buildBatch(Array.from({ length: BATCH_RECORDS }, (_, i) => ({ key: `b${batch}-${i}`, value: VALUE }))),
);
const beganMs = performance.now();
let recordCount = 0;
await Promise.all(
  batches.map(async (batch) => {
    for (; performance.now() < beganMs + runMs; recordCount += BATCH_RECORDS)
      await client.produceBatch(log, batch);
  }),
);
console.log(JSON.stringify({ rate: (recordCount * 1000) / (performance.now() - beganMs) }));
await client.close();

// A shop with one queue: mail, a long export and a debounced search index. shop.py is its Python twin.
// Usage: shop.mjs LIBRARY EVENTS_FILE worker | old-worker | editor
import { randomUUID } from 'node:crypto';
import { appendFileSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { setTimeout as sleep } from 'node:timers/promises';

const [library, file, role] = process.argv.slice(2);
const { Queue } = createRequire(import.meta.url)(library);
const note = (event) => appendFileSync(file, `${JSON.stringify(event)}\n`);
const own = (options) => (role === 'old-worker' ? {} : options);

const queue = new Queue('shop', {
  maxAttempts: 8,
  delayMs: 50,
  maxDelayMs: 200,
  timeoutMs: 6000,
  leaseMs: 2000,
});
const onDead = (input, job) => note({ type: 'dead', id: job.id, input, error: job.error });

queue.task('mail', own({ maxAttempts: 2, delayMs: 10, timeoutMs: 200, onDead }), async (fault, job) => {
  if (fault === 'crash') process.kill(process.pid, 'SIGKILL');
  if (fault === 'hang') await sleep(60_000, null, { signal: job.signal });
  if (fault === 'error') throw new Error('no such address');
});
queue.task('export', own({ onDead }), () => sleep(1500));
queue.task('report', () => sleep(5000));
// The file has the order of edits and runs, so no clock is needed.
const index = queue.task('index', ({ doc }) => {
  const edits = readFileSync(file, 'utf8').split(`"type":"edit","doc":"${doc}"`).length - 1;
  note({ type: 'indexed', doc, edits });
});

if (role === 'editor') {
  let isStopping = false;
  process.once('SIGTERM', () => (isStopping = true));
  for (let count = 0; !isStopping; count++) {
    // Each document is edited for a short time only, so that most bursts are the last of their key.
    const doc = `doc-${Math.floor(Date.now() / 400) - (count % 2)}`;
    note({ type: 'edit', doc });
    await index.enqueue(
      { doc },
      { debounce: { key: doc, ms: 150, maxWaitMs: 500 }, idempotencyKey: randomUUID() },
    );
    await sleep(15);
  }
} else {
  await queue.work({ parallel: 4, onError() {} });
}

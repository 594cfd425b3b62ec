// The cache serves the current state of every customer, which it reads from the compacted log "customers".
import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import express from 'express';
import { connect } from 'sidelog';

type Snapshot = { checkpoint?: string; customers: [string, unknown][] };

const port = Number(process.env.CACHE_PORT);
const file = `data/cache-${port}.json`;
const snapshot: Snapshot = existsSync(file) ? JSON.parse(readFileSync(file, 'utf8')) : { customers: [] };
const customers = new Map(snapshot.customers);
let isReady = false;

/** Replaces the file atomically, so that the stored state always matches the stored checkpoint. */
function save(checkpoint: string): void {
  writeFileSync(`${file}.new`, JSON.stringify({ checkpoint, customers: [...customers] }), { flush: true });
  renameSync(`${file}.new`, file);
}

const app = express();
app.use((_request, response, next) => (isReady ? next() : response.sendStatus(503)));
app.get('/ready', (_request, response) => response.sendStatus(200));
app.get('/customers', (_request, response) => response.json(Object.fromEntries(customers)));
app.get('/customers/:id', ({ params: { id } }, response) =>
  customers.has(id) ? response.json(customers.get(id)) : response.sendStatus(404),
);
app.listen(port, '127.0.0.1', (error) => {
  if (error) throw error;
});

const client = await connect();
for await (const event of client.readTable('customers', { checkpoint: snapshot.checkpoint }).chunks()) {
  if (event.type === 'reset') {
    // The cache is new, or so far behind that it may have missed a tombstone.
    isReady = false;
    customers.clear();
    console.log('cache is loading the whole table');
  } else if (event.type === 'caughtUp') {
    isReady = true;
    console.log('cache is ready');
  } else {
    for (const { key, value } of event.records) {
      if (value === null) customers.delete(String(key));
      else customers.set(String(key), JSON.parse(String(value)));
    }
  }
  save(event.checkpoint);
}

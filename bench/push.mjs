// Pushes: the rate at which a backlog reaches an HTTP handler, beside a bare node:http client at the same
// concurrency, and with one job that hangs. The aim is 0.7 of the bare client, which stores nothing, while a push
// syncs each claim to disk before it sends the job. A second bare client therefore waits for a sync before each
// request, which shows how much of the difference is due to the disk.
//
//   node bench/push.mjs [--quick] [--case bare,hanging]
import { closeSync, fdatasync, openSync, writeSync } from 'node:fs';
import { Agent, request } from 'node:http';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { setTimeout as delay, setImmediate as nextTurn } from 'node:timers/promises';
import { promisify } from 'node:util';
import { here, product } from './support/processes.mjs';
import { startNode } from './support/nodes.mjs';
import { begin, inTurns, report } from './support/rounds.mjs';

const { connect } = createRequire(import.meta.url)(product);
const CASES = { bare: bareCase, hanging: hangingCase };
const VALUE = Buffer.from(JSON.stringify({ text: 'v'.repeat(89) }));
/** More than a push sends in one round. */
const BACKLOG = 50_000;
const BATCH = 5_000;

const { wanted, processes, rounds, runMs } = begin('push', Object.keys(CASES));
const app = await processes.serve([join(here, 'support/push-app.mjs')]);
const origin = `http://127.0.0.1:${app.port}`;
for (const name of wanted) await CASES[name]();
await processes.stop(app);

/** Resolves with the requests a second that the handler answers, after a warm-up of the same length. */
async function measureRate() {
  const answered = async () => Number(await (await fetch(origin)).text());
  await delay(runMs);
  const [before, beganMs] = [await answered(), performance.now()];
  await delay(runMs);
  return { rate: (((await answered()) - before) * 1000) / (performance.now() - beganMs) };
}

/** A minimal group commit: the callers that arrive during one sync share the next. */
function openJournal() {
  const file = openSync(join(processes.newFolder(), 'journal'), 'w');
  const sync = promisify(fdatasync);
  let last = Promise.resolve();
  let isQueued = false;
  const write = async () => {
    await nextTurn();
    isQueued = false;
    writeSync(file, VALUE, 0, VALUE.length, 0);
    await sync(file);
  };
  const commit = () => {
    if (!isQueued) last = last.then(write);
    isQueued = true;
    return last;
  };
  return { commit, close: () => closeSync(file) };
}

function bareSide(label, { parallel, handlerMs }, journal = null) {
  const agent = new Agent({ keepAlive: true });
  const options = { agent, method: 'POST', host: '127.0.0.1', port: app.port, path: `/${handlerMs}` };
  const post = () =>
    new Promise((done) => request(options, (response) => response.resume().on('end', done)).end(VALUE));
  const measure = async () => {
    let isOver = false;
    const loops = Array.from({ length: parallel }, async () => {
      while (!isOver) {
        if (journal !== null) await journal.commit();
        await post();
      }
    });
    const sample = await measureRate();
    isOver = true;
    await Promise.all(loops);
    return sample;
  };
  const end = () => {
    agent.destroy();
    journal?.close();
  };
  return { label, measure, end };
}

async function pushSide(label, { parallel, handlerMs, hangs = false }) {
  const push = [
    '--push',
    `jobs/mail=${origin}/${handlerMs}`,
    '--push-option',
    `jobs/mail.parallel=${parallel}`,
  ];
  const node = await startNode(processes, { flags: [...push, '--shutdown-grace', '500ms'] });
  const client = await connect(node.address);
  const batch = Array.from({ length: BATCH }, () => ({ value: VALUE }));
  if (hangs) await client.produce('jobs', { value: 'hang' });
  await client.groups.pause('jobs', 'mail');
  const measure = async () => {
    const { backlog } = await client.groups.describe('jobs', 'mail');
    for (let jobs = backlog; jobs < BACKLOG; jobs += BATCH) await client.produce('jobs', batch);
    await client.groups.resume('jobs', 'mail');
    const sample = await measureRate();
    await client.groups.pause('jobs', 'mail');
    return sample;
  };
  return { label, measure, end: () => client.close().then(node.end) };
}

async function compare(title, sides) {
  report(title, await inTurns(sides, { rounds }, (side) => side.measure()), 'rate', 'jobs/s');
  for (const side of sides) await side.end();
}

async function bareCase() {
  for (const handlerMs of [0, 10]) {
    for (const parallel of [8, 64]) {
      const shape = { parallel, handlerMs };
      const title = `${parallel} at a time, a handler of ${handlerMs} ms`;
      await compare(title, [
        await pushSide('push', shape),
        bareSide('bare node:http client', shape),
        bareSide('bare client that syncs first', shape, openJournal()),
      ]);
    }
  }
}

/** The hanging job occupies one request, so that side gets one more. */
async function hangingCase() {
  await compare('8 at a time, a handler of 10 ms', [
    await pushSide('push, and one job that hangs', { parallel: 9, handlerMs: 10, hangs: true }),
    await pushSide('push', { parallel: 8, handlerMs: 10 }),
  ]);
}

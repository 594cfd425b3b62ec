// Short streams, each under its own key of one log, beside Redis Streams. Both sync before they acknowledge, and
// both are used through their Node.js library. Each of 128 writers has one append in flight.
//
//   node bench/streams.mjs [--case write,live] [--redis PATH] [--baseline PATH]
//
// --baseline adds another build of sidelog, such as the sidelog.cjs of a release. The same library drives both.
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { product } from './support/processes.mjs';
import { nodeClient } from './support/apps/install.mjs';
import { startNode } from './support/nodes.mjs';
import { begin, inTurns, report } from './support/rounds.mjs';
import { startRedis } from './support/systems.mjs';

const WRITERS = 128;
const STREAM_RECORDS = 20;
const VALUE = 'v'.repeat(100);
const LOG = 'streams';
const CASES = {
  write: { title: 'streams of 20 records (aim: 1.5)', run: (system, name) => system.write(name) },
  live: {
    title: 'the same with a live reader each (aim: 1.0)',
    run: (system, name, writer) => Promise.all([system.read(name, writer), system.write(name)]),
  },
};

const { values, wanted, processes, rounds, runMs } = begin('streams', Object.keys(CASES), [
  'redis',
  'baseline',
]);
const systems = [await openSidelog('sidelog', product)];
if (values.baseline !== undefined) systems.push(await openSidelog('baseline', values.baseline));
if (values.redis !== undefined) systems.push(await openRedis(values.redis));
let streamCount = 0;
for (const { title, run } of wanted.map((name) => CASES[name])) {
  const results = await inTurns(systems, { rounds, warmRounds: 2 }, (system) => measure(system, run));
  report(title, results, 'rate', 'streams/s');
}
for (const system of systems) await system.end();

async function measure(system, run) {
  const countBefore = streamCount;
  const beganMs = performance.now();
  const loop = async (_, writer) => {
    while (performance.now() < beganMs + runMs) await run(system, `s${streamCount++}`, writer);
  };
  await Promise.all(Array.from({ length: WRITERS }, loop));
  return { rate: ((streamCount - countBefore) * 1000) / (performance.now() - beganMs) };
}

/** A stream ends with one more record. */
async function openSidelog(label, build) {
  const node = await startNode(processes, { build });
  const client = await createRequire(import.meta.url)(product).connect(node.address);
  await client.logs.create(LOG, { keyIndex: true });
  return {
    label,
    async write(key) {
      for (let i = 0; i < STREAM_RECORDS; i++) await client.produce(LOG, { key, value: VALUE });
      await client.produce(LOG, { key, value: 'end' });
    },
    async read(key) {
      let count = 0;
      for await (const _ of client.followKey(LOG, key)) if (++count === STREAM_RECORDS) break;
    },
    async end() {
      await client.close();
      await node.end();
    },
  };
}

/** A stream ends with EXPIRE. XREAD BLOCK occupies its connection, so each reader has one. */
async function openRedis(program) {
  const Redis = createRequire(join(nodeClient().at(-1), 'package.json'))('ioredis');
  const server = await startRedis(processes, program);
  const [port] = await server.ports();
  const client = new Redis(Number(port), '127.0.0.1', { enableAutoPipelining: true });
  const readers = Array.from({ length: WRITERS }, () => new Redis(Number(port), '127.0.0.1'));
  return {
    label: server.label,
    async write(name) {
      for (let i = 0; i < STREAM_RECORDS; i++) await client.xadd(name, '*', 'v', VALUE);
      await client.expire(name, 600);
    },
    async read(name, writer) {
      for (let count = 0, lastId = '0'; count < STREAM_RECORDS;) {
        const [[, entries]] = await readers[writer].xread('BLOCK', 0, 'STREAMS', name, lastId);
        count += entries.length;
        [lastId] = entries.at(-1);
      }
    },
    async end() {
      for (const connection of [client, ...readers]) connection.disconnect();
      await server.end();
    },
  };
}

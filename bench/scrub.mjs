// What the scrubber costs. One server runs with its scrubber on and paused in turns: idle, and under appends.
//
//   node bench/scrub.mjs [--gigabytes 10] [--logs 1] [--case idle,append]
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { build } from 'esbuild';
import { cpuMicroseconds, here, PRODUCE, product } from './support/processes.mjs';
import { begin, inTurns, report } from './support/rounds.mjs';

const { values, wanted, processes, rounds } = begin('scrub', ['idle', 'append'], [], {
  gigabytes: 10,
  logs: 1,
});
const { connect } = createRequire(import.meta.url)(product);
/** The scrubber begins 10 s after startup. */
const STARTUP_MS = 12_000;
/** After a pause, the scrubber's first step catches up. That step is not measured. */
const SWITCH_MS = 3_000;
const SIDES = [
  { label: 'scrubber on', isPaused: false },
  { label: 'scrubber paused', isPaused: true },
];

const outfile = join(here, '..', 'build', 'bench', 'scrub-server.cjs');
const entryPoints = [join(here, 'support', 'scrub-server.ts')];
const define = { __SIDELOG_VERSION__: '"bench"' };
await build({ entryPoints, outfile, define, bundle: true, platform: 'node', logLevel: 'error' });
const folder = processes.newFolder();
let server = await processes.serve([outfile, folder]);
let isPaused = false;

const load = (shape, more) =>
  processes.client('load.mjs', { ...shape, port: server.port, hello: true, ...more });

async function fill() {
  const bytes = values.quick ? 1e8 : values.gigabytes * 1e9;
  await load(PRODUCE.P4, { log: 'default', total: Math.ceil(bytes / PRODUCE.P4.valueSize), warmMs: 0 });
  const client = await connect(`127.0.0.1:${server.port}`);
  for (let i = 1; i < values.logs; i++) {
    await client.logs.create(`log-${i}`);
    await client.produce(`log-${i}`, { value: 'a' });
  }
  const { bytes: stored } = await client.logs.describe('default');
  console.log(`${(stored / 1e9).toFixed(1)} GB in one log, and ${values.logs - 1} logs with one record`);
  await client.close();
}

/** Returns the result of `work`, and the CPU seconds that the server has used meanwhile. */
async function measure(side, work) {
  if (side.isPaused !== isPaused) server.child.kill('SIGUSR2');
  isPaused = side.isPaused;
  await delay(SWITCH_MS);
  const before = cpuMicroseconds(server);
  const result = await work();
  return { result, cpuSeconds: (cpuMicroseconds(server) - before) / 1e6 };
}

await fill();
await processes.stop(server);
server = await processes.serve([outfile, folder]);
await delay(STARTUP_MS);

if (wanted.includes('idle')) {
  const seconds = values.quick ? 2 : 16;
  const results = await inTurns(SIDES, { rounds }, async (side) => {
    const { cpuSeconds } = await measure(side, () => delay(seconds * 1000));
    return { percent: (100 * cpuSeconds) / seconds };
  });
  report('An idle node', results, 'percent', '% of a core');
}
if (wanted.includes('append')) {
  const runMs = values.quick ? 1000 : 4000;
  const results = await inTurns(SIDES, { rounds }, async (side) => {
    const { result, cpuSeconds } = await measure(side, () =>
      load(PRODUCE.P2, { log: 'default', warmMs: 0, runMs }),
    );
    return { rate: result.rps, perCpuSecond: result.requests / cpuSeconds };
  });
  report('Appends, 256 in flight', results, 'rate', 'per second');
  report('The same, by the CPU time of the server', results, 'perCpuSecond', 'per CPU second');
}
await processes.stop(server);

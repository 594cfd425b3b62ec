// A sidecar's ordinary load: it starts, waits, takes a few requests per second and creates logs. This build is compared
// with the programs whose paths are given: another build, Redis and JetStream. All of them sync. Linux only.
//
//   node bench/ordinary.mjs --redis PATH --nats PATH [--case start,cost,latency,longest,create] [--baseline OLD.cjs]
//
// `cost` reports the first minute separately, and then waits until --warm-seconds have passed, because V8 compiles
// for several minutes at such low rates.
import { join, resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { jetStreamSide, redisSide, sidelogSide } from './support/busy-logs/sides.mjs';
import { runWriters } from './support/busy-logs/writers.mjs';
import { logCreator } from './support/ordinary/creations.mjs';
import { appendAtRate } from './support/ordinary/fixed-rate.mjs';
import { measureStart } from './support/ordinary/start.mjs';
import { product } from './support/processes.mjs';
import { begin, inTurns, report } from './support/rounds.mjs';

const CASES = { start, cost, latency, longest, create };
const LOG = 'default';
const LATENCY_RATE = 1000;

const programs = ['redis', 'nats', 'baseline'];
const sizes = { seconds: 10, 'warm-seconds': 300 };
const { values, wanted, processes, rounds, runMs } = begin('ordinary', Object.keys(CASES), programs, sizes);
const turnMs = values.quick ? runMs : 1000 * values.seconds;
const { baseline } = values;

for (const name of wanted) await CASES[name]();

async function withSides(nodeCount, work, { redis, nats } = values) {
  const setup = { processes, isCloud: false, nodeCount, logs: [LOG] };
  const sides = [await sidelogSide(setup, 'this build', product)];
  if (baseline !== undefined) sides.push(await sidelogSide(setup, baseline, resolve(baseline)));
  if (redis !== undefined && nodeCount === 1) sides.push(await redisSide(setup, redis));
  if (nats !== undefined) sides.push(await jetStreamSide(setup, nats));
  await work(sides);
  await Promise.all(sides.map((side) => side.end()));
}

async function withClient(side, work) {
  const client = await side.connect(side.ports[0]);
  return work({ log: LOG, client, term: 0 }).finally(client.close);
}

/** The image runs the launcher. Up to release 0.8, it ran the program with Node's compile cache. */
async function start() {
  const sides = [
    { label: 'this build', program: join(product, '..', 'launcher.cjs'), cache: processes.newFolder() },
  ];
  if (baseline !== undefined)
    sides.push({ label: baseline, program: resolve(baseline), cache: processes.newFolder() });
  const results = await inTurns(sides, { rounds: 5 * rounds }, (side) => measureStart(processes, side));
  report('\nCPU time from the start to the first append', results, 'cpuMs', 'ms');
  report('Memory at that time', results, 'residentMiB', 'MiB');
}

/** All systems run at the same time, so that they share the machine's noise. */
async function cost() {
  await withSides(3, (clusters) =>
    withSides(1, (nodes) =>
      Promise.all([
        reportCost('An idle cluster node', clusters, (_, ms) => delay(ms)),
        reportCost('One node at 10 appends per second', nodes, (side, ms) =>
          withClient(side, (target) => appendAtRate(target, 10, ms)),
        ),
      ]),
    ),
  );
}

async function reportCost(title, sides, load) {
  const measureSide = async (side, count, ms) => {
    const samples = [];
    while (samples.length < count) {
      const beforeUs = side.cpuUs();
      await load(side, ms);
      samples.push({ millicores: (side.cpuUs() - beforeUs) / ms / side.ports.length });
    }
    return { label: side.label, samples };
  };
  const measure = (count, ms) => Promise.all(sides.map((side) => measureSide(side, count, ms)));
  if (!values.quick) {
    report(`\n${title}, in the first minute`, await measure(1, 60_000), 'millicores', 'millicores');
    await measure(1, 1000 * Math.max(1, values['warm-seconds'] - 60));
  }
  report(`\n${title}`, await measure(rounds, 2 * turnMs), 'millicores', 'millicores');
}

function latency() {
  return withSides(1, async (sides) => {
    const takeTurn = (side) => withClient(side, (target) => appendAtRate(target, LATENCY_RATE, turnMs));
    const results = await inTurns(sides, { rounds }, takeTurn);
    for (const key of ['p50', 'p99', 'p99.9']) {
      report(`\nLatency at ${LATENCY_RATE} appends per second, ${key}`, results, key, 'ms');
    }
  });
}

function longest() {
  const measure = async (sides) => {
    const takeTurn = (side, ms) => withClient(side, (target) => runWriters([target], 128, ms));
    for (const side of sides) await takeTurn(side, turnMs / 5);
    const results = await inTurns(sides, { rounds, warmRounds: 0 }, (side) => takeTurn(side, turnMs));
    report('\nThe longest append of a turn, with 128 writers', results, 'longestMs', 'ms');
    const worst = results.map(({ label, samples }) => ({
      label,
      samples: [{ ms: Math.max(...samples.map(({ longestMs }) => longestMs)) }],
    }));
    report('The longest of all turns', worst, 'ms', 'ms');
    report('Their rate', results, 'rate', 'appends/s');
  };
  return withSides(1, measure, { redis: values.redis });
}

function create() {
  return withSides(3, async (sides) => {
    const creators = sides.map((side) => ({ label: side.label, run: logCreator(side) }));
    for (const [clientCount, logCount] of [
      [1, 16],
      [16, 32],
    ]) {
      const results = await inTurns(creators, { rounds }, ({ run }) => run(clientCount, logCount));
      report(
        `\nCreating replicated logs with a first append, ${clientCount} at a time`,
        results,
        'rate',
        'logs/s',
      );
      for (const { label, samples } of results) {
        const errors = samples.flatMap((sample) => sample.errors);
        if (errors.length > 0) console.log(`  ${label}: ${errors.length} first appends failed`);
      }
    }
  });
}

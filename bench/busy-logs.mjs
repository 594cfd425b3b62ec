// Appends to many busy logs, which share syncs through the write journal. This build takes turns with the programs
// whose paths are given: another build, Redis and JetStream. All of them sync before they acknowledge. Linux only.
//
//   node bench/busy-logs.mjs --redis PATH --nats PATH [--case 16,three-cloud-128] [--baseline OLD.cjs]
//
// A case is named [three-][cloud-]LOAD. `three` runs three nodes, without Redis. `cloud` puts each server on a modelled
// volume with 1 ms per sync and 3,000 syncs per second, and needs `cc`. With many logs, a turn of sidelog lasts
// --seconds, which by default includes a checkpoint. Every other turn lasts --short-seconds.
import { resolve } from 'node:path';
import { median, product } from './support/processes.mjs';
import { jetStreamSide, redisSide, sidelogSide } from './support/busy-logs/sides.mjs';
import { runWriters } from './support/busy-logs/writers.mjs';
import { begin, inTurns, report, rounded } from './support/rounds.mjs';

const LOADS = {
  lone: { title: 'One writer on one log', writerCount: 1, logCount: 1, isBuildsOnly: true },
  pipelined: { title: '256 appends in flight on one log', writerCount: 256, logCount: 1, isBuildsOnly: true },
  1: { title: '128 writers on one log', writerCount: 128, logCount: 1 },
  16: { title: '128 writers on 16 logs', writerCount: 128, logCount: 16 },
  128: { title: '128 writers on 128 logs', writerCount: 128, logCount: 128 },
};
/** The loads on one log come first, while the journal has not started. */
const LOAD_ORDER = ['lone', 'pipelined', '1', '16', '128'];
const SETUPS = [
  { prefix: '', title: 'one node, local disk', nodeCount: 1, isCloud: false },
  { prefix: 'cloud-', title: 'one node, cloud disk', nodeCount: 1, isCloud: true },
  { prefix: 'three-', title: 'three nodes, local disk', nodeCount: 3, isCloud: false },
  { prefix: 'three-cloud-', title: 'three nodes, cloud disk', nodeCount: 3, isCloud: true },
];
const CASES = SETUPS.flatMap(({ prefix }) => LOAD_ORDER.map((load) => prefix + load));
const DEFAULT_CASES = ['16', '128', 'cloud-128', 'three-128', 'three-cloud-128'];
/** V8 compiles during this time, before the first round of a case. */
const WARM_UP_MS = 2000;
const WARM_UPS_MAX = 15;
/** With many logs, a Node.js server needs about this many appends to reach its speed. */
const WARM_UP_APPENDS = 20_000;
/** An idle log leaves the journal, and joins it again during this time at the start of a turn. */
const LEAD_IN_MS = 300;

const programs = ['redis', 'nats', 'baseline'];
const sizes = { seconds: 11, 'short-seconds': 2 };
const { values, wanted, processes, rounds, runMs } = begin(
  'busy-logs',
  CASES,
  programs,
  sizes,
  DEFAULT_CASES,
);

for (const nodeCount of [1, 3]) {
  const started = [];
  for (const setup of SETUPS.filter((one) => one.nodeCount === nodeCount)) {
    const largest = LOADS[LOAD_ORDER.findLast((name) => wanted.includes(setup.prefix + name))];
    if (largest === undefined) continue;
    const logs = logNames(largest.logCount);
    started.push({ ...setup, sides: await startSides({ ...setup, processes, logs }, largest.isBuildsOnly) });
  }
  for (const name of LOAD_ORDER) {
    const setups = started.filter(({ prefix }) => wanted.includes(prefix + name));
    await compare(setups, LOADS[name]);
  }
  await Promise.all(started.flatMap(({ sides }) => sides.map((side) => side.end())));
}

function logNames(count) {
  return Array.from({ length: count }, (_, index) => `log-${index}`);
}

/** Both disks take turns in the same rounds, so that their figures can be compared. */
async function compare(setups, load) {
  const sidesOf = ({ sides }) => sides.filter((side) => side.hasTerms || !load.isBuildsOnly);
  const allResults = await runLoad(setups.flatMap(sidesOf), load);
  for (const setup of setups) {
    const results = allResults.splice(0, sidesOf(setup).length);
    report(`\n${load.title}; ${setup.title}`, results, 'rate', 'appends/s');
    reportDetails(results);
  }
}

async function startSides(setup, isBuildsOnly) {
  const { baseline } = values;
  const sides = [await sidelogSide(setup, 'this build', product)];
  if (baseline !== undefined) sides.push(await sidelogSide(setup, baseline, resolve(baseline)));
  if (isBuildsOnly) return sides;
  if (values.redis !== undefined && setup.nodeCount === 1) sides.push(await redisSide(setup, values.redis));
  if (values.nats !== undefined) sides.push(await jetStreamSide(setup, values.nats));
  return sides;
}

async function runLoad(sides, { writerCount, logCount }) {
  const logs = logNames(logCount);
  const turnMs = (side) => {
    if (values.quick) return runMs;
    return 1000 * (side.hasTerms && logCount > 1 ? values.seconds : values['short-seconds']);
  };
  for (const side of values.quick ? [] : sides) await warmUp(side, logs, writerCount);
  return inTurns(sides, { rounds, warmRounds: 0 }, (side) => takeTurn(side, logs, writerCount, turnMs(side)));
}

/** A new cluster still balances its leaders, which must not count as elections under load. */
async function warmUp(side, logs, writerCount) {
  let appendsLeft = side.hasTerms && logs.length > 1 ? WARM_UP_APPENDS : 0;
  for (let turn = 0; turn < WARM_UPS_MAX; turn++) {
    const { count, movedLeaders, errors, longestMs } = await takeTurn(side, logs, writerCount, WARM_UP_MS);
    appendsLeft -= count;
    if (appendsLeft <= 0 && movedLeaders === 0 && errors.length === 0 && longestMs < WARM_UP_MS / 2) return;
  }
  console.log(`${side.label} is not steady after ${WARM_UPS_MAX} warm-up turns`);
}

async function takeTurn(side, logs, writerCount, ms) {
  const leaders = await side.leaders();
  const clients = await Promise.all(side.ports.map(side.connect));
  const targets = logs.map((log, index) => ({ log, client: clients[leaders[index]], term: 0 }));
  await runWriters(targets, writerCount, LEAD_IN_MS);
  const before = await side.counters();
  const result = await runWriters(targets, writerCount, ms);
  const after = await side.counters();
  for (const client of clients) client.close();
  const increase = (name) => after[name] - before[name];
  const leadersAfter = await side.leaders();
  return {
    ...result,
    cpuUs: increase('cpuUs') / result.count,
    syncs: increase('syncs') / result.count,
    groupsPerFrame: increase('groups') / increase('frames'),
    checkpoints: increase('checkpoints'),
    newTerms: side.hasTerms ? result.newTerms : Number.NaN,
    movedLeaders: logs.filter((_, index) => leadersAfter[index] !== leaders[index]).length,
  };
}

/** Figures per append or frame are medians. Counts are the totals of all rounds and nodes. */
function reportDetails(results) {
  const total = (samples, key) => samples.reduce((sum, sample) => sum + sample[key], 0);
  const columns = {
    'CPU µs/append': (samples) => median(samples, 'cpuUs'),
    'syncs/append': (samples) => median(samples, 'syncs'),
    'groups/frame': (samples) => median(samples, 'groupsPerFrame'),
    checkpoints: (samples) => total(samples, 'checkpoints'),
    'longest ms': (samples) => Math.max(...samples.map(({ longestMs }) => longestMs)),
    elections: (samples) => total(samples, 'newTerms'),
    'moved leaders': (samples) => total(samples, 'movedLeaders'),
  };
  console.log(`${''.padEnd(38)}${Object.keys(columns).join('  ')}`);
  for (const { label, samples } of results) {
    const cells = Object.entries(columns).map(([title, figureOf]) => {
      const figure = figureOf(samples);
      return (Number.isFinite(figure) ? rounded(figure) : '-').padStart(title.length);
    });
    console.log(`  ${label.padEnd(36)}${cells.join('  ')}`);
    const errors = samples.flatMap((sample) => sample.errors);
    if (errors.length > 0)
      console.log(`    ${errors.length} appends failed: ${[...new Set(errors)].join(', ')}`);
  }
}

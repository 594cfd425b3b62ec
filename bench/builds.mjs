// Compares builds of the server in turn, in one run: start time, idle memory, and the produce cases P1 to P3
// with the server's processor time per record. Prints medians, and the median of the round-by-round ratios to
// the first build. It reads /proc, so it needs Linux.
//
//   node bench/builds.mjs [--rounds N] [--case start,P1,P2,P3] OLD/sidelog.cjs dist/sidelog.cjs
import { rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { cpuMicroseconds, median, PRODUCE, Processes, residentMiB } from './processes.mjs';

/** A fixed amount of work, so that processor time can be compared even on a busy machine. */
const REQUESTS = { P1: 2000, P2: 100_000, P3: 300_000 };
const WARM_UP_ROUNDS = 2;

const { values, positionals: builds } = parseArgs({
  allowPositionals: true,
  options: {
    rounds: { type: 'string', default: '7' },
    case: { type: 'string', default: 'start,P1,P2,P3' },
  },
});
const rounds = Number(values.rounds);
const cases = values.case.split(',');
if (builds.length < 2 || !(rounds >= 1) || !cases.every((name) => name === 'start' || name in REQUESTS)) {
  console.error('usage: node bench/builds.mjs [--rounds N] [--case start,P1,P2,P3] BUILD BUILD...');
  process.exit(2);
}

const processes = new Processes(process.execPath, tmpdir());
for (const name of cases) {
  report(name, name === 'start' ? await measureStarts() : await measureProduce(name));
}

async function measureStarts() {
  const samples = builds.map(() => []);
  for (let round = -1; round < rounds; round++) {
    for (const [index, build] of builds.entries()) {
      const server = await start(build, processes.folder(`start-${index}`));
      const cpuMs = cpuMicroseconds(server) / 1000;
      await sleep(300);
      if (round >= 0) samples[index].push({ readyMs: server.readyMs, cpuMs, idleMiB: residentMiB(server) });
      await processes.stop(server);
    }
  }
  return samples;
}

async function measureProduce(name) {
  const folders = builds.map((_, index) => processes.folder(`${name}-${index}`));
  const servers = await Promise.all(builds.map((build, index) => start(build, folders[index])));
  const samples = builds.map(() => []);
  const total = REQUESTS[name];
  for (let round = -WARM_UP_ROUNDS; round < rounds; round++) {
    for (const [index, server] of servers.entries()) {
      const before = cpuMicroseconds(server);
      const load = { ...PRODUCE[name], total, port: server.port, log: 'default', hello: true, warmMs: 0 };
      const { rps } = await processes.client('load.mjs', { ...load, runMs: 0 });
      const cpuMicrosecondsPerRecord = (cpuMicroseconds(server) - before) / total;
      if (round >= 0) samples[index].push({ recordsPerSecond: rps, cpuMicrosecondsPerRecord });
    }
  }
  await processes.stop(...servers);
  for (const folder of folders) rmSync(folder, { recursive: true });
  return samples;
}

function start(build, data) {
  const options = ['--data-dir', data, '--listen', '127.0.0.1:0', '--log-level', 'warn'];
  return processes.serve([build, 'serve', ...options]);
}

function report(name, samples) {
  for (const figure of Object.keys(samples[0][0])) {
    console.log(`${name} ${figure}`);
    for (const [index, build] of builds.entries()) {
      const ratios = samples[index].map((sample, round) => sample[figure] / samples[0][round][figure]);
      ratios.sort((a, b) => a - b);
      const [low, middle, high] = [0, ratios.length >> 1, -1].map((at) => ratios.at(at).toFixed(2));
      const value = median(samples[index], figure).toFixed(2).padStart(10);
      console.log(`${value}  ratio ${middle} (${low} to ${high})  ${build}`);
    }
  }
}

// The cases of bench/builds.mjs with requests. Each is a fixed amount of work where it can be, so that processor
// time can be compared even on a busy machine.
import { join } from 'node:path';
import { fill, HTTP, requestOf } from '../http.mjs';
import { startNode } from '../nodes.mjs';
import { cpuMicroseconds, here, mainThreadMicroseconds, PRODUCE } from '../processes.mjs';
import { warmUp } from '../rounds.mjs';
import { startRedis } from '../systems.mjs';

const JOBS = 100_000;
const RUN_MS = 700;
const HOUR_MS = 3_600_000;
const CPU = "µs of the server's processor time for each";
const MAIN_THREAD_CPU = 'µs of that on the main thread';

export const REQUEST_CASES = {
  P1: appendCase('one append at a time', PRODUCE.P1, 2000),
  P2: appendCase('256 appends in flight on one connection', PRODUCE.P2, 100_000),
  P3: appendCase('8,192 appends in flight on eight connections', PRODUCE.P3, 300_000),
  jobs: jobCase('three workers that claim one job at a time', 1, ['drain']),
  work: jobCase('three workers that claim 100 jobs at a time', 100, ['drain', 'work']),
  wake: jobCase('from an append to a waiting worker', 1, ['wake']),
  H1: httpCase(HTTP.H1, 15_000),
  H2: httpCase(HTTP.H2, 15_000),
  H5: httpCase(HTTP.H5, 300),
};

/** A server of each build, and Redis if its path is given. */
async function servers(builds, { processes, redis }) {
  const start = async ({ label, path }) => {
    return { ...(await startNode(processes, { build: path })), label, kind: 'sidelog', build: path };
  };
  const nodes = await Promise.all(builds.map(start));
  if (redis === undefined) return nodes;
  const rival = await startRedis(processes, redis);
  return [...nodes, { ...rival, port: (await rival.ports())[0] }];
}

/** Resolves with what `work` resolves with, and the processor time of a server of ours meanwhile. */
async function metered(server, work) {
  if (server.child === undefined) return work();
  const [allUs, mainUs] = [cpuMicroseconds(server), mainThreadMicroseconds(server)];
  const result = await work();
  const cpu = { allUs: cpuMicroseconds(server) - allUs, mainUs: mainThreadMicroseconds(server) - mainUs };
  return { ...result, cpu };
}

function cpuFigures(cpu, count) {
  return cpu === undefined ? {} : { [CPU]: cpu.allUs / count, [MAIN_THREAD_CPU]: cpu.mainUs / count };
}

function appendCase(title, shape, count) {
  const measure = async ({ processes, share }, server) => {
    const total = count * share;
    const { port, kind } = server;
    const [script, length] =
      kind === 'redis' ? ['redis.mjs', { runMs: RUN_MS }] : ['load.mjs', { total, runMs: 0 }];
    const load = { ...shape, ...length, port, ports: [port], log: 'default', hello: true, warmMs: 0 };
    const { rps, cpu } = await metered(server, () => processes.client(script, load));
    const speed = shape.window === 1 ? { 'ms for each': 1000 / rps } : { 'records a second': rps };
    return { ...speed, ...cpuFigures(cpu, total) };
  };
  const sides = async (builds, tools) =>
    (await servers(builds, tools)).map((server) => ({
      ...server,
      measure: () => measure(tools, server),
    }));
  return { title, sides, warmRounds: 2 };
}

/** `tasks` are those of queues/client.mjs. `work` goes through the client library of the server's own build. */
function jobCase(title, limit, tasks) {
  const run = ({ processes, share }, { kind, port, build }, task, more = {}) =>
    processes.client('queues/client.mjs', {
      kind,
      ports: [port],
      build,
      task,
      limit,
      jobs: JOBS * share,
      runMs: RUN_MS,
      ...more,
    });
  const measure = async (tools, server, task) => {
    const { rps, done, p50ms, cpu } = await metered(server, () => run(tools, server, task));
    return task === 'wake' ? { 'ms, median': p50ms } : { 'jobs a second': rps, ...cpuFigures(cpu, done) };
  };
  const sides = async (builds, tools) => {
    const all = await servers(builds, tools);
    for (const server of all) await run(tools, server, 'fill');
    for (const server of all) await run(tools, server, 'drain', warmUp(tools.share));
    const side = (server, task) => ({ ...server, measure: () => measure(tools, server, task) });
    const ofLibrary = (server) => ({
      ...side(server, 'work'),
      label: `${server.label}, client.work()`,
      end: null,
    });
    const ours = tasks.includes('work') ? all.filter(({ kind }) => kind === 'sidelog') : [];
    return [...all.map((server) => side(server, tasks[0])), ...ours.map(ofLibrary)];
  };
  // V8 compiles much of it again once the first groups and workers have ended.
  return { title, sides, warmRounds: 8 };
}

function httpCase(shape, count) {
  const side = ({ processes, share }, server, request) => {
    const answersMax = count * share;
    const load = { port: server.port, request, connections: 64, runMs: HOUR_MS, answersMax };
    const measure = async () => {
      const { ms, cpu } = await metered(server, () => processes.client('http-load.mjs', load));
      return { 'requests a second': (answersMax * 1000) / ms, ...cpuFigures(cpu, answersMax) };
    };
    return { ...server, measure };
  };
  const sides = async (builds, tools) => {
    const { processes } = tools;
    const nodes = await servers(builds, { processes });
    const request = requestOf(shape.path, shape.body);
    let bareRequest = request;
    for (const node of shape.body === undefined ? nodes : []) bareRequest = await fill(node, shape);
    const bare = await processes.serve([join(here, 'support', 'http-bare.mjs'), processes.newFolder()]);
    const loop = { ...bare, label: 'bare node:http', end: () => processes.stop(bare) };
    return [...nodes.map((node) => side(tools, node, request)), side(tools, loop, bareRequest)];
  };
  return { title: `over HTTP, ${shape.what}`, sides, warmRounds: 2 };
}

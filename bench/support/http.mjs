// The HTTP cases of the benchmark: sidelog and a bare node:http loop in turn, with the same client. Beside
// requests a second it compares the servers' processor time for each, which holds on a busy machine too.
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { here, median, product } from './processes.mjs';

const VALUE = 'v'.repeat(100);
/** The compiler optimizes after a number of requests, however long they take. */
const WARM_UP = { answersMax: 30_000, runMs: 30_000 };
/** Of /proc/PID/stat. */
const TICK_US = 10_000;

/** Appends have a body. Reads get the `records` that the log is filled with. */
export const HTTP = {
  H1: { what: 'append to a stream', path: '/v1/stream/default', body: VALUE },
  H2: {
    what: 'append a JSON record',
    path: '/v1/logs/default/records',
    body: `{"key":"k","value":"${VALUE}"}`,
  },
  H3: { what: 'read 10 records of a stream', path: '/v1/stream/default', records: 10 },
  H4: { what: 'read 1,000 records of a stream', path: '/v1/stream/default', records: 1000 },
  H5: { what: 'read 1,000 JSON records', path: '/v1/logs/default/records', records: 1000 },
};

export function requestOf(path, body) {
  if (body === undefined) return `GET ${path} HTTP/1.1\r\nHost: localhost\r\n\r\n`;
  const headers = `Host: localhost\r\nContent-Type: application/json\r\nContent-Length: ${body.length}`;
  return `POST ${path} HTTP/1.1\r\n${headers}\r\n\r\n${body}`;
}

/** User and system time of all threads; NaN where there is no /proc. */
function processorUs({ child }) {
  try {
    const fields = readFileSync(`/proc/${child.pid}/stat`, 'utf8').split(') ')[1].split(' ');
    return (Number(fields[11]) + Number(fields[12])) * TICK_US;
  } catch {
    return Number.NaN;
  }
}

/** Fills the log, and resolves with the request for which the bare loop sends as many bytes. */
export async function fill({ port }, { path, records }) {
  const base = `http://127.0.0.1:${port}`;
  await fetch(`${base}/v1/logs/default/records`, { method: 'POST', body: `${VALUE}\n`.repeat(records) });
  const { byteLength } = await (await fetch(base + path)).arrayBuffer();
  return requestOf(`/?size=${byteLength}`);
}

/** Resolves with the case's entry of the report, and a line for people. */
export async function httpCase(name, processes, { rounds, runMs }) {
  const shape = HTTP[name];
  const data = processes.folder(name);
  const bare = await processes.serve([join(here, 'support', 'http-bare.mjs'), data]);
  const flags = ['--data-dir', join(data, 'data'), '--listen', '127.0.0.1:0', '--log-level', 'warn'];
  const sidelog = await processes.serve([product, 'serve', ...flags]);
  sidelog.request = requestOf(shape.path, shape.body);
  bare.request = shape.body === undefined ? await fill(sidelog, shape) : sidelog.request;
  const measure = async (server, length) => {
    const beforeUs = processorUs(server);
    const options = { port: server.port, request: server.request, connections: 64, ...length };
    const run = await processes.client('http-load.mjs', options);
    return { rps: (run.answers * 1000) / run.ms, cpuUs: (processorUs(server) - beforeUs) / run.answers };
  };
  for (const server of [bare, sidelog])
    await measure(server, shape.records > 10 ? { ...WARM_UP, answersMax: 2000 } : WARM_UP);
  const pairs = [];
  for (let round = 0; round < rounds; round++) {
    const theirs = await measure(bare, { runMs });
    const ours = await measure(sidelog, { runMs });
    pairs.push({ ours, theirs, ratio: ours.rps / theirs.rps, cpuRatio: theirs.cpuUs / ours.cpuUs });
  }
  await processes.stop(bare, sidelog);
  rmSync(data, { recursive: true });
  const summary = (side) => {
    const samples = pairs.map((pair) => pair[side]);
    return { rps: Math.round(median(samples, 'rps')), cpuUs: +median(samples, 'cpuUs').toFixed(1) };
  };
  const [ratio, cpuRatio] = ['ratio', 'cpuRatio'].map((key) => +median(pairs, key).toFixed(3));
  const entry = {
    case: name,
    transport: 'plain',
    sidelog: summary('ours'),
    bare: summary('theirs'),
    ratio,
    cpuRatio,
  };
  const show = ({ rps, cpuUs }) => `${rps.toLocaleString('en')}/s ${cpuUs} µs`;
  const sides = `sidelog ${show(entry.sidelog)} | bare ${show(entry.bare)}`;
  return {
    entry,
    line: `${name.padEnd(4)} ${sides} | rps ratio ${ratio}, by processor time ${cpuRatio} (${shape.what})`,
  };
}

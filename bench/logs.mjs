// What many logs cost, on one node and on three: creating them, restarting one node, and listing them after
// that. Each step is measured in processor time and syncs of all servers together, per log. With --against,
// another build takes the same steps in the same run, and the ratio is printed.
//
//   npm run bench:logs -- [--logs 1000,10000] [--nodes 1,3] [--against OTHER/dist/sidelog.cjs] [--dir DIR]
//
// A replicated log keeps its files open, so 10,000 logs on three nodes need `ulimit -n` of about 45,000.
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as delay } from 'node:timers/promises';
import { readOptions } from '../test/support/run-options.mjs';
import { here, Processes, product } from './support/processes.mjs';

const values = readOptions({
  name: 'bench:logs',
  usage: 'usage: npm run bench:logs -- [--logs 1000,10000] [--nodes 1,3] [--against PATH] [--dir DIR]',
  options: {
    logs: { type: 'string', default: '1000,10000' },
    nodes: { type: 'string', default: '1,3' },
    against: { type: 'string' },
    dir: { type: 'string', default: tmpdir() },
  },
  isValid: ({ logs, nodes, against }) =>
    /^[1-9]\d*(,[1-9]\d*)*$/.test(logs) &&
    /^[13](,[13])?$/.test(nodes) &&
    (against === undefined || existsSync(against)),
});

const { connect } = createRequire(import.meta.url)(product);
/** Requests in flight. */
const LANES = 32;
/** Elections and snapshots that a step has caused belong to it, and are over after this time. */
const SETTLE_MS = 1_000;
const POLL_MS = 100;
const NOTHING = { cpuMs: 0, syncs: 0 };

const plus = (a, b) => ({ cpuMs: a.cpuMs + b.cpuMs, syncs: a.syncs + b.syncs });

class Servers {
  #processes = new Processes(process.execPath, values.dir);
  #running = [];
  /** What the servers that have ended had used. */
  #spent = NOTHING;
  #args;
  addresses;

  constructor(program, addresses, logCount) {
    this.addresses = addresses;
    this.#args = ['--require', join(here, 'support', 'usage.cjs'), program, 'serve', '--log-level', 'error'];
    this.#args.push('--max-logs', `${logCount + 1}`, '--max-connections', '100', '--shutdown-grace', '5m');
    if (addresses.length === 1) return;
    const secret = join(this.#processes.folder('.'), 'secret');
    writeFileSync(secret, randomBytes(32).toString('hex'));
    this.#args.push('--cluster-secret-file', secret, '--join', addresses.join(), '--bootstrap-expect', '3');
  }

  async start(i) {
    const own = ['--node-name', `n${i}`, '--data-dir', this.#processes.folder(`n${i}`)];
    const { child } = await this.#processes.serve([...this.#args, ...own, '--listen', this.addresses[i]]);
    const lines = createInterface({ input: child.stdout });
    this.#running[i] = { child, lines };
    while (!(await fetch(`http://${this.addresses[i]}/readyz`)).ok) await delay(POLL_MS);
  }

  async stop(i, signal) {
    const server = this.#running[i];
    const ended = once(server.child, 'close');
    const used = await usageAt(server, signal === 'SIGKILL' ? 'SIGURG' : signal);
    if (signal === 'SIGKILL') server.child.kill(signal);
    await ended;
    this.#spent = plus(this.#spent, used);
  }

  /** Runs one step, and returns its duration and what all servers have used for it. */
  async measure(step) {
    const before = await this.#usage();
    const beganMs = performance.now();
    await step();
    const seconds = (performance.now() - beganMs) / 1000;
    if (this.addresses.length > 1) await delay(SETTLE_MS);
    const after = await this.#usage();
    return { seconds, cpuMs: after.cpuMs - before.cpuMs, syncs: after.syncs - before.syncs };
  }

  async #usage() {
    const used = await Promise.all(this.#running.map((server) => usageAt(server, 'SIGURG')));
    return used.reduce(plus, this.#spent);
  }
}

async function usageAt({ child, lines }, signal) {
  const answer = once(lines, 'line');
  child.kill(signal);
  return JSON.parse((await answer)[0]);
}

async function freeAddress() {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address();
  await new Promise((resolve) => server.close(resolve));
  return `127.0.0.1:${port}`;
}

async function withClient(address, work) {
  const client = await connect({ address });
  try {
    return await work(client);
  } finally {
    await client.close();
  }
}

function forEachLog(address, count, work) {
  let next = 0;
  const lane = async (client) => {
    while (next < count) await work(client, `chat-${next++}`);
  };
  return withClient(address, (client) => Promise.all(Array.from({ length: LANES }, () => lane(client))));
}

async function list(address, count) {
  const logs = await withClient(address, (client) => client.logs.list({ prefix: 'chat-' }));
  const right = logs.filter(({ committedEnd }) => committedEnd === 1).length;
  if (right !== count) throw new Error(`${right} of ${count} logs were listed with their record`);
}

/** The result of each step by its name. A step that failed has its error's message, and is the last one. */
async function run(program, nodeCount, count) {
  const addresses = await Promise.all(Array.from({ length: nodeCount }, freeAddress));
  const servers = new Servers(program, addresses, count);
  await Promise.all(addresses.map((_, i) => servers.start(i)));
  const [first] = addresses;
  const restart = (signal) => servers.stop(0, signal).then(() => servers.start(0));
  const steps = {
    create: () => forEachLog(first, count, (client, log) => client.logs.create(log)),
    append: () => forEachLog(first, count, (client, log) => client.produce(log, { value: 'hello' })),
    restart: () => restart('SIGTERM'),
    list: () => list(first, count),
    'kill -9, start': () => restart('SIGKILL'),
    'list again': () => list(first, count),
  };
  const results = {};
  for (const [name, step] of Object.entries(steps)) {
    results[name] = await servers.measure(step).catch((error) => error.message);
    if (typeof results[name] === 'string') break;
  }
  await Promise.all(addresses.map((_, i) => servers.stop(i, 'SIGKILL')));
  return results;
}

function describe(result, count) {
  if (typeof result !== 'object') return result ?? 'not tried';
  const cpu = `${(result.cpuMs / count).toFixed(2)} ms`.padStart(10);
  const syncs = `${(result.syncs / count).toFixed(1)} syncs`.padStart(12);
  return `${cpu}${syncs}${`${result.seconds.toFixed(1)} s`.padStart(9)}`;
}

for (const nodeCount of values.nodes.split(',').map(Number)) {
  for (const count of values.logs.split(',').map(Number)) {
    console.log(`\n${count} logs on ${nodeCount} node(s): processor time and syncs per log, time for all`);
    const own = await run(product, nodeCount, count);
    const other = values.against === undefined ? null : await run(values.against, nodeCount, count);
    for (const [name, result] of Object.entries(own)) {
      const ratio = result.cpuMs / other?.[name]?.cpuMs;
      const beside = other === null ? '' : `   against ${describe(other[name], count)}`;
      const end = Number.isNaN(ratio) ? '' : `   ratio ${ratio.toFixed(2)}`;
      console.log(`${name.padEnd(15)}${describe(result, count)}${beside}${end}`);
      if (typeof result === 'string') process.exitCode = 1;
    }
  }
}

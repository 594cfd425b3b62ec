// The cases of bench/builds.mjs in which a process does no work: its start, and standing by.
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { opening } from '../frames.mjs';
import { startNode } from '../nodes.mjs';
import { cpuMicroseconds, here, residentMiB } from '../processes.mjs';

const BARE_NODE = { label: 'bare Node', path: join(here, 'support', 'builds', 'bare-node.cjs') };
const SETTLE_MS = 300;
const IDLE_MS = 3000;
/** V8 collects the garbage of the start once or twice, when a process has been quiet for some seconds. */
const COLLECTED_MS = 20_000;

export const FOOTPRINT_CASES = {
  start: {
    title: 'a server on a data directory that it has used before',
    sides: (builds, { processes }) =>
      [...builds, BARE_NODE].map(({ label, path }) => {
        const data = processes.newFolder();
        return { label, measure: () => measureStart(processes, { build: path, data }) };
      }),
  },
  version: {
    title: 'sidelog --version',
    sides: (builds) =>
      [...builds, BARE_NODE].map(({ label, path }) => ({ label, measure: () => measureVersion(path) })),
  },
  idle: idleCase('a single node that nobody is connected to', false),
  connected: idleCase('a single node with one client that says nothing', true),
};

async function measureStart(processes, options) {
  const node = await startNode(processes, options);
  const cpuMs = cpuMicroseconds(node) / 1000;
  await delay(SETTLE_MS);
  const sample = {
    'ms until ready': node.readyMs,
    'ms of processor time until ready': cpuMs,
    'MiB resident': residentMiB(node),
    "MiB of that which are its own, and not Node's program": residentMiB(node, 'RssAnon'),
  };
  await processes.stop(node);
  return sample;
}

function measureVersion(path) {
  const args = ['--require', join(here, 'support', 'builds', 'at-exit.cjs'), path, '--version'];
  const output = execFileSync(process.execPath, args, { encoding: 'utf8' });
  return { 'ms of processor time': Number(output.trim().split('\n').at(-1)) };
}

function idleCase(title, hasClient) {
  const begin = async (processes, { label, path }) => {
    const node = await startNode(processes, { build: path });
    const client = hasClient ? connect(node.port, '127.0.0.1').resume() : null;
    client?.write(opening());
    const end = () => {
      client?.destroy();
      return node.end();
    };
    return { label, measure: () => measureIdle(node), end };
  };
  const sides = async (builds, { processes, share }) => {
    const started = await Promise.all(builds.map((build) => begin(processes, build)));
    await delay(COLLECTED_MS * share);
    return started;
  };
  return { title, sides, warmRounds: 0, roundsMax: 3 };
}

async function measureIdle(node) {
  const [cpuUs, wakeUps] = [cpuMicroseconds(node), wakeUpsOf(node)];
  await delay(IDLE_MS);
  return {
    '% of a core': (cpuMicroseconds(node) - cpuUs) / IDLE_MS / 10,
    'wake-ups a second, of all threads': ((wakeUpsOf(node) - wakeUps) * 1000) / IDLE_MS,
    'MiB resident': residentMiB(node),
  };
}

export function wakeUpsOf({ child }) {
  const tasks = `/proc/${child.pid}/task`;
  const sleeps = (task) =>
    /^voluntary_ctxt_switches:\s+(\d+)/m.exec(readFileSync(`${tasks}/${task}/status`, 'utf8'))[1];
  return readdirSync(tasks).reduce((sum, task) => sum + Number(sleeps(task)), 0);
}

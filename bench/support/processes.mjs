// The processes of a benchmark: servers and clients of their own, which end with it, and a folder that goes with it.
import { spawn } from 'node:child_process';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';

/** The folder bench/. */
export const here = join(import.meta.dirname, '..');
export const product = join(here, '..', 'dist', 'sidelog.cjs');

export class Processes {
  #node;
  #home;
  #children = new Set();

  /** `node` runs all of them; `directory` is where the data lies. */
  constructor(node, directory) {
    this.#node = node;
    this.#home = mkdtempSync(join(directory, 'sidelog-bench-'));
    process.on('exit', () => {
      for (const child of this.#children) child.kill('SIGKILL');
      rmSync(this.#home, { recursive: true, force: true });
    });
    process.on('SIGINT', () => process.exit(130));
    process.on('SIGTERM', () => process.exit(143));
  }

  folder(name) {
    const path = join(this.#home, name);
    mkdirSync(path, { recursive: true });
    return path;
  }

  newFolder() {
    return mkdtempSync(join(this.#home, 'data-'));
  }

  /** Runs one client process to its end; resolves with the object it printed last. */
  async client(script, options) {
    const { child, done } = this.spawnClient(script, options);
    const output = await done;
    if (child.exitCode !== 0) throw new Error(`${script} failed: ${output}`);
    return JSON.parse(output.trim().split('\n').at(-1));
  }

  spawnClient(script, options) {
    const child = spawn(this.#node, [join(here, 'support', script), JSON.stringify({ ca: null, ...options })], { stdio: ['ignore', 'pipe', 'inherit'] });
    this.#children.add(child);
    let output = '';
    let resolveLine;
    const firstLine = new Promise((resolve) => (resolveLine = resolve));
    child.stdout.on('data', (chunk) => {
      output += chunk;
      resolveLine();
    });
    const done = new Promise((resolve) => child.on('close', () => resolve(output)));
    return { child, firstLine, done };
  }

  /** Starts a server and waits for the line that says where it listens. `launcher` is a command that runs it. */
  async serve(args, launcher = []) {
    const began = performance.now();
    const [program, ...rest] = [...launcher, this.#node, ...args];
    const child = spawn(program, rest, { stdio: ['ignore', 'pipe', 'inherit'] });
    this.#children.add(child);
    const line = await new Promise((resolve, reject) => {
      let text = '';
      child.stdout.on('data', (chunk) => {
        text += chunk;
        if (text.includes('\n')) resolve(text.split('\n')[0]);
      });
      child.on('exit', (code) => reject(new Error(`${args[0]} ended with ${code}`)));
    });
    const readyMs = Math.round(performance.now() - began);
    const ready = JSON.parse(line);
    return { child, readyMs, port: ready.port ?? Number(ready.address.split(':').at(-1)) };
  }

  /** Starts another program, which says nothing. */
  start(program, args, options = { stdio: 'ignore' }) {
    const child = spawn(program, args, options);
    this.#children.add(child);
    return { child };
  }

  async stop(...servers) {
    await Promise.all(
      servers.map(({ child }) => {
        const ended = new Promise((resolve) => child.once('exit', resolve));
        child.kill('SIGTERM');
        return ended;
      }),
    );
    for (const { child } of servers) this.#children.delete(child);
  }
}

export async function freeAddress() {
  const server = createServer();
  await new Promise((listening) => server.listen(0, '127.0.0.1', listening));
  const { port } = server.address();
  await new Promise((closed) => server.close(closed));
  return `127.0.0.1:${port}`;
}

/** Of all threads. The first field of schedstat is in nanoseconds. Linux only. */
export function cpuMicroseconds({ child }) {
  const tasks = `/proc/${child.pid}/task`;
  const nanoseconds = (task) => Number.parseInt(readFileSync(`${tasks}/${task}/schedstat`, 'utf8'), 10);
  return readdirSync(tasks).reduce((sum, task) => sum + nanoseconds(task), 0) / 1000;
}

/** The CPU time of the thread that runs the event loop. Linux only. */
export function mainThreadMicroseconds({ child }) {
  return Number.parseInt(readFileSync(`/proc/${child.pid}/task/${child.pid}/schedstat`, 'utf8'), 10) / 1000;
}

/** `VmRSS` is the memory of now, `VmHWM` the most since the start. Linux only. */
export function residentMiB({ child }, key = 'VmRSS') {
  const status = readFileSync(`/proc/${child.pid}/status`, 'utf8');
  return Number(new RegExp(`^${key}:\\s+(\\d+) kB`, 'm').exec(status)[1]) / 1024;
}

export function median(list, key) {
  const sorted = list.map((item) => item[key]).sort((a, b) => a - b);
  return sorted[Math.floor(sorted.length / 2)];
}

/** Produce cases: connections × requests in flight on each, records per batch, bytes per value. */
export const PRODUCE = {
  P1: { connections: 1, window: 1, count: 1, valueSize: 100 },
  P2: { connections: 1, window: 256, count: 1, valueSize: 100 },
  P3: { connections: 8, window: 1024, count: 1, valueSize: 100 },
  P4: { connections: 1, window: 64, count: 1, valueSize: 16_384 },
  B1: { connections: 1, window: 64, count: 100, valueSize: 100 },
};

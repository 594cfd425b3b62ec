// Starts the processes of tests and scripts, and waits for servers. When this process exits, also after a failure,
// it kills the others and removes the temporary folders. This file needs no build step.
import { spawn } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterPatience } from './patience.mjs';

/** The program under test. SIDELOG_BUILT names another file than that of `npm run build`. */
export const BUILT = resolve(process.env.SIDELOG_BUILT ?? 'dist/sidelog.cjs');
const READY_TIMEOUT_MS = 20_000;

const children = new Set();
const folders = [];
const stoppers = [];

process.on('exit', () => {
  for (const child of children) child.kill('SIGKILL');
  for (const folder of folders) rmSync(folder, { recursive: true, force: true, maxRetries: 3 });
});

export function temporaryFolderIn(parent = tmpdir()) {
  const folder = mkdtempSync(join(parent, 'sidelog-test-'));
  folders.push(folder);
  return folder;
}

/** Takes the arguments of `spawn`. */
export function launch(program, args, options) {
  const child = spawn(program, args, options);
  children.add(child);
  child.once('exit', () => children.delete(child));
  return child;
}

/** Resolves with the exit code, or with null after a signal. */
export function exitOf(child) {
  if (child.exitCode !== null || child.signalCode !== null) return Promise.resolve(child.exitCode);
  return new Promise((done) => child.once('exit', done));
}

/** Adds a function that `endAll` awaits before it kills the processes. */
export function beforeEndAll(stop) {
  stoppers.push(stop);
}

/** For `test.after`: kills what a failed test has left running, which would keep this process alive. */
export async function endAll() {
  try {
    await Promise.all(stoppers.map((stop) => stop()));
  } finally {
    const left = [...children];
    for (const child of left) child.kill('SIGKILL');
    await Promise.all(left.map(exitOf));
  }
}

/**
 * Resolves when `child`, which runs `sidelog serve`, has printed its ready line. Rejects with its stderr if it
 * exits first. Collects its stdout, and its stderr if that is a pipe.
 */
export async function whenReady(child, timeoutMs = READY_TIMEOUT_MS) {
  const output = { stdout: '', stderr: '' };
  child.stderr?.on('data', (chunk) => (output.stderr += chunk));
  let cancelTimeout;
  const line = await new Promise((done, fail) => {
    cancelTimeout = afterPatience(timeoutMs, (ms) =>
      fail(new Error(`not ready after ${ms} ms: ${output.stderr}`)),
    );
    child.stdout?.on('data', (chunk) => {
      output.stdout += chunk;
      const end = output.stdout.indexOf('\n');
      if (end >= 0) done(output.stdout.slice(0, end));
    });
    child.once('close', (code) => fail(new Error(`ended with ${code}: ${output.stderr}`)));
  }).finally(() => cancelTimeout());
  const ready = JSON.parse(line);
  const { address } = ready;
  // After SIGTERM, a server on loopback would wait for the test's own connections.
  const end = (signal = 'SIGINT') => {
    child.kill(signal);
    return exitOf(child);
  };
  return { child, ready, output, address, pid: child.pid, port: Number(address.split(':').at(-1)), end };
}

// Runs test files one after another, so that they share the code that V8 has loaded and optimized. It receives each
// path as a message, and prints a line for processes.mjs after the file's output.
//
// Invariant: the process accepts no other file after one that has failed, has left something open, or has changed the
// state of the process. It then ends, or hangs, as a process for that file alone would.
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';

/** Sockets and files that the last test has closed need a moment to disappear. */
const CLOSING_CHECKS = 20;
const CLOSING_CHECK_EVERY_MS = 5;
const EVENTS = ['uncaughtException', 'unhandledRejection', 'warning'];

// uvu would otherwise run a file's suites on a timer, and give no sign when they have ended.
globalThis.UVU_DEFER = true;
const { exec } = await import('uvu');

const openCount = () => process.getActiveResourcesInfo().length;

function processState() {
  const listeners = EVENTS.map((event) => process.listenerCount(event));
  const clocks = [Date.now, performance.now, setTimeout, Math.random].map(String);
  return JSON.stringify([Object.entries(process.env).sort(), process.cwd(), listeners, clocks]);
}

async function hasClosedDownTo(count) {
  for (let i = 0; i < CLOSING_CHECKS; i++) {
    await sleep(CLOSING_CHECK_EVERY_MS);
    if (openCount() <= count) return true;
  }
  return false;
}

async function runFile(path) {
  await sleep(0);
  const before = { open: openCount(), state: processState(), cpu: process.cpuUsage() };
  globalThis.UVU_QUEUE = [[null]];
  await import(pathToFileURL(path).href);
  await exec();
  const isClean = (await hasClosedDownTo(before.open)) && processState() === before.state;
  if (process.exitCode !== 0 || !isClean) return process.disconnect();
  const { user, system } = process.cpuUsage(before.cpu);
  process.stdout.write(`\0file ended after ${Math.round((user + system) / 1000)} ms\n`);
}

// Both streams count as open from their first use.
for (const stream of [process.stdout, process.stderr]) stream.write('');
process.on('message', runFile);

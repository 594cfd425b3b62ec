// Which test files share a process, and what happens to the processes that a file leaves behind.
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { skipUnless, until } from '../support/sidecar.ts';
import { bundle } from './bundle.mjs';
import { TestProcesses } from './processes.mjs';

const test = suite('runner/processes');

const FOLDER = 'build/samples/processes';
const LIMITS = { testMs: 60_000, endMs: 60_000 };

/** Runs one file for each body, in order. Each prints the id of its process. */
async function runFiles(bodies, limits = LIMITS) {
  mkdirSync(FOLDER, { recursive: true });
  const sources = bodies.map((body, i) => {
    const text = `import { suite } from 'uvu';
      const test = suite('sample');
      test('a', async () => { console.log('pid', process.pid); ${body} });
      test.run();`;
    writeFileSync(`${FOLDER}/${i}.ts`, text);
    return `${FOLDER}/${i}.ts`;
  });
  const sharing = await bundle(sources);
  const processes = new TestProcesses();
  const results = [];
  for (const source of sources) {
    const options = { env: process.env, limits, isShared: sharing.has(source) };
    const result = await processes.run(`build/${source.replace(/ts$/, 'mjs')}`, options);
    results.push({ ...result, pid: /pid (\d+)/.exec(result.output)?.[1] });
  }
  await processes.killAll();
  return results;
}

function isRunning(pid) {
  try {
    return !/\) Z /.test(readFileSync(`/proc/${pid}/stat`, 'utf8'));
  } catch {
    return false;
  }
}

test('files share a process until one fails, changes the process or leaves something open', async () => {
  const spoilers = ['throw new Error();', "process.env.SAMPLE = '1';", 'setTimeout(() => {}, 2000);'];
  const results = await runFiles([...spoilers.flatMap((spoiler) => ['', spoiler]), '']);
  const pids = results.map(({ pid }) => pid);
  assert.equal(
    pids.map((pid) => pids.indexOf(pid)),
    [0, 0, 2, 2, 4, 4, 6],
  );
  assert.equal(
    results.map(({ code }) => code),
    [0, 1, 0, 0, 0, 0, 0],
  );
});

test('a file that starts a process has its own, and a killed file leaves none behind', async () => {
  if (!skipUnless(process.platform === 'linux', 'the processes are found through /proc')) return;
  const [shared, killed] = await runFiles([
    '',
    `const { spawn } = await import('node:child_process');
     console.log('child', spawn('sleep', ['100'], { stdio: 'ignore' }).pid);
     process.kill(process.pid, 'SIGKILL');`,
  ]);
  assert.is.not(killed.pid, shared.pid);
  assert.is(killed.code, null);
  const [, child] = /child (\d+)/.exec(killed.output);
  await until(() => !isRunning(child));
});

test('a module that the product loads on demand is loaded before the next turn of the event loop', async () => {
  const [{ code, output }] = await runFiles([
    `const { openStore } = await import('../../../src/features/bucket/stores/open.ts');
     const turn = new Promise((resolve) => setImmediate(resolve, 'turn'));
     const first = await Promise.race([turn, openStore('gs://', {}, {}).catch(() => 'loaded')]);
     if (first !== 'loaded') throw new Error(first);`,
  ]);
  assert.is(code, 0, output);
});

test.run();

// Runs the README's two commands as a new user would (host.mjs): `npm start` must store and return a record, and
// `npm test` must pass. `.ci/long stranger` fetches what it needs.
import { readFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { exitOf, launch } from '../support/launcher.mjs';
import { readOptions } from '../support/run-options.mjs';
import { IMAGES, prepareHost } from './host.mjs';

const RECORDS = 'http://127.0.0.1:8400/v1/logs/default/records';
/** This limit only detects a hang. */
const START_TIMEOUT_MS = 600_000;

const options = readOptions({
  name: 'stranger',
  usage: `usage: node test/stranger/run.mjs [--node PROGRAM] [--image ${Object.keys(IMAGES).join('|')}]`,
  options: {
    node: { type: 'string', default: process.execPath },
    image: { type: 'string', default: 'debian' },
  },
  isValid: ({ image }) => Object.hasOwn(IMAGES, image),
});
const host = prepareHost(options);

/** Starts a command of the README in a process group of its own, as a shell at a terminal does. */
function start(pattern) {
  const [command] = pattern.exec(readFileSync('README.md', 'utf8'));
  console.log(`$ ${command}`);
  const shell = launch('sh', ['-c', command], {
    ...host,
    detached: true,
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const lines = createInterface(shell.stdout);
  let isRunning = true;
  const closed = new Promise((resolve) => lines.once('close', resolve)).then(() => (isRunning = false));
  const signal = (name) => isRunning && process.kill(-shell.pid, name);
  process.on('exit', () => signal('SIGKILL'));
  return { lines, closed, signal, exited: exitOf(shell) };
}

async function storesARecord() {
  const { lines, closed, signal } = start(/^npm ci && npm start\b/m);
  let hasHung = false;
  const timer = setTimeout(() => (hasHung = signal('SIGKILL')), START_TIMEOUT_MS);
  const ready = new Promise((resolve) =>
    lines.on('line', (line) => {
      console.log(line);
      if (line.includes('"address":"127.0.0.1:8400"')) resolve(true);
    }),
  );
  let records = [];
  if (await Promise.race([ready, closed])) {
    await fetch(RECORDS, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: '{"value":"hello"}',
    });
    ({ records } = await (await fetch(`${RECORDS}?from=earliest`)).json());
    signal('SIGINT');
  }
  await closed;
  clearTimeout(timer);
  return !hasHung && records.length === 1 && records[0].value === 'hello';
}

/** Indents the output, because the skips on this host are expected, and are not those of the piece. */
async function passesTheTests() {
  const { lines, closed, exited } = start(/^npm ci && npm test\b/m);
  lines.on('line', (line) => console.log(`| ${line}`));
  await closed;
  return (await exited) === 0;
}

for (const name of ['SIGINT', 'SIGTERM']) process.on(name, () => process.exit(130));
const checks = [storesARecord, passesTheTests];
let failedCount = 0;
for (const check of checks) {
  const hasPassed = await check();
  console.log(`${hasPassed ? 'ok  ' : 'FAIL'} ${check.name}`);
  if (!hasPassed) failedCount++;
}
console.log(`${checks.length - failedCount} passed, ${failedCount} failed`);
process.exit(failedCount === 0 ? 0 : 1);

// Runs the scenarios through real Kafka clients, against sidelog and optionally against Apache Kafka. See README.md.
import assert from 'node:assert/strict';
import { inspect } from 'node:util';
import { readOptions } from '../../support/run-options.mjs';
import { CLIENTS } from './clients.mjs';
import { Context } from './context.mjs';
import { DIFFERENCES } from './differences.mjs';
import { ADMIN_SCENARIOS } from './scenarios/admin.mjs';
import { GROUP_SCENARIOS } from './scenarios/groups.mjs';
import { RAW_SCENARIOS } from './scenarios/raw.mjs';
import { RECORD_SCENARIOS } from './scenarios/records.mjs';
import { RECREATION_SCENARIOS } from './scenarios/recreation.mjs';
import { STATE_SCENARIOS } from './scenarios/state.mjs';
import { TOOL_SCENARIOS } from './scenarios/tools.mjs';
import { WINDOW_SCENARIOS } from './scenarios/windows.mjs';
import { startKafka, startSidelog } from './servers.mjs';

const SCENARIOS = {
  ...GROUP_SCENARIOS,
  ...ADMIN_SCENARIOS,
  ...RECORD_SCENARIOS,
  ...RECREATION_SCENARIOS,
  ...STATE_SCENARIOS,
  ...WINDOW_SCENARIOS,
  ...RAW_SCENARIOS,
  ...TOOL_SCENARIOS,
};
const OTHER_RESULTS = Object.assign({}, ...DIFFERENCES.map(({ scenarios }) => scenarios));
const SERVERS = { sidelog: startSidelog, kafka: startKafka };
/** The scenarios of one client that run at a time. Most of their time is spent waiting. */
const CONCURRENCY = 8;
const SHOWN_SIZE_MAX = 1500;

function clientNamesOf(text) {
  if (text === 'all') return Object.keys(CLIENTS);
  return text === 'gate' ? Object.keys(CLIENTS).filter((name) => CLIENTS[name].isInGate) : text.split(',');
}

const options = readOptions({
  name: 'kafka',
  usage: `usage: node test/external/kafka/run.mjs [--server sidelog|kafka] [--clients gate|all|NAME,...] [--only PATTERN]
  [--newer-node PROGRAM] [--timeout SECONDS] [--verbose]
clients: ${Object.keys(CLIENTS).join(', ')}`,
  options: {
    server: { type: 'string', default: 'sidelog' },
    clients: { type: 'string', default: 'gate' },
    only: { type: 'string', default: '' },
    'newer-node': { type: 'string' },
    timeout: { type: 'string', default: '90' },
    verbose: { type: 'boolean', default: false },
  },
  isValid: ({ server, clients, timeout }) =>
    server in SERVERS && Number(timeout) > 0 && clientNamesOf(clients).every((name) => name in CLIENTS),
});

function applies(name, clientName) {
  const { needs, isForSidelog, isLong, needsNewerNode } = SCENARIOS[name];
  const features = CLIENTS[clientName].features.split(' ');
  if (isForSidelog && options.server !== 'sidelog') return false;
  if (isLong && options.clients === 'gate') return false;
  if (needsNewerNode && options['newer-node'] === undefined) return false;
  return (
    new RegExp(options.only).test(name) && needs.split(' ').every((feature) => features.includes(feature))
  );
}

function assertExpected(name, clientName, actual) {
  const given =
    options.server === 'sidelog' && name in OTHER_RESULTS ? OTHER_RESULTS[name] : SCENARIOS[name].expected;
  const expected = typeof given === 'function' ? given(clientName) : given;
  if (expected instanceof RegExp) assert.match(`${actual}`, expected);
  else assert.deepEqual(actual, expected);
}

/** Returns whether the scenario has passed. */
async function runScenario(name, parts) {
  const context = new Context(parts);
  const startedMs = performance.now();
  const title = () =>
    `${parts.clientName}: ${name} (${((performance.now() - startedMs) / 1000).toFixed(1)} s)`;
  let timer;
  const timeout = new Promise((_, reject) => {
    const fail = () => {
      const received = inspect(context.members.map(({ values }) => values));
      reject(new Error(`timed out in ${context.lastStep}; the group members received ${received}`));
    };
    timer = setTimeout(fail, 1000 * options.timeout);
  });
  try {
    assertExpected(name, parts.clientName, await Promise.race([SCENARIOS[name].run(context), timeout]));
    console.log(`ok     ${title()}`);
    return true;
  } catch (error) {
    console.log(`FAILED ${title()}\n  ${error.message.slice(0, SHOWN_SIZE_MAX)}`);
    return false;
  } finally {
    clearTimeout(timer);
    await context.close();
  }
}

/** Returns one boolean for each scenario that applies to the client. */
async function runClient(clientName, server) {
  const { build, start: startDriver, concurrency = CONCURRENCY } = CLIENTS[clientName];
  const names = Object.keys(SCENARIOS).filter((name) => applies(name, clientName));
  if (names.length === 0) return [];
  await build?.();
  const driver = startDriver();
  const parts = { server, clientName, startDriver, driver, newerNode: options['newer-node'] };
  const results = [];
  const work = async () => {
    while (names.length > 0) results.push(await runScenario(names.shift(), parts));
  };
  await Promise.all(Array.from({ length: concurrency }, work));
  driver.kill();
  return results;
}

for (const name of Object.keys(OTHER_RESULTS)) assert.ok(name in SCENARIOS, `no scenario is named "${name}"`);
// The exit handlers stop the servers and the drivers.
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1));

const server = await SERVERS[options.server]();
const results = [];
for (const clientName of clientNamesOf(options.clients))
  results.push(...(await runClient(clientName, server)));
await server.stop();
if (options.verbose) console.log(server.output());
const failedCount = results.filter((hasPassed) => !hasPassed).length;
console.log(`${results.length - failedCount} passed, ${failedCount} failed`);
process.exit(failedCount === 0 && results.length > 0 ? 0 : 1);

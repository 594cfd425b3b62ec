// Runs the group tests of franz-go's own suite against the built server. Go's module cache has the suite, at the
// version that drivers/go/go.mod pins.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { startNode } from './servers.mjs';

/** Every test of the package `kgo` that joins a group on a broker, except those that need transactions. */
const TESTS = ['TestGroupETL', 'TestGroupSimple', 'TestIssue523', 'Test848RegexBrokerResolves'];
/** docs/reference/kafka.md lists the same failures for users. */
const EXPECTED_FAILURES = ['Test848RegexBrokerResolves'];

for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1));
const server = await startNode();
const args = ['test', '-count=1', '-json', '-timeout=15m', '-run', `^(${TESTS.join('|')})$`];
const child = spawn('go', [...args, 'github.com/twmb/franz-go/pkg/kgo'], {
  cwd: fileURLToPath(new URL('drivers/go', import.meta.url)),
  env: { ...process.env, KGO_SEEDS: server.address, KGO_TEST_RF: '1', KGO_TEST_RECORDS: '50000' },
  stdio: ['ignore', 'pipe', 'inherit'],
});
const closed = once(child, 'close');
const outputs = new Map();
const results = new Map();
for await (const line of createInterface(child.stdout)) {
  const { Action: action, Test: name = '', Output: output = '' } = JSON.parse(line);
  outputs.set(name, `${outputs.get(name) ?? ''}${output}`.slice(-2_000));
  if (name !== '' && ['pass', 'fail', 'skip'].includes(action)) results.set(name, action);
}
await Promise.all([closed, server.stop()]);

let failedCount = 0;
for (const name of new Set([...TESTS, ...results.keys()])) {
  const expected = EXPECTED_FAILURES.includes(name) ? 'fail' : 'pass';
  const isExpected = results.get(name) === expected;
  console.log(`${isExpected ? 'ok    ' : 'FAILED'} ${name}: ${results.get(name) ?? 'no result'}`);
  if (isExpected) continue;
  console.log(outputs.get(name) ?? outputs.get(''));
  failedCount++;
}
console.log(`${results.size - failedCount} passed, ${failedCount} failed`);
process.exit(failedCount === 0 ? 0 : 1);

// The server test suite of the Durable Streams protocol against the built file. The suite is no dependency of this
// project: it lies in a folder of its own, where `.ci/run` installs it. It runs twice at the same time: against
// streams that are logs, and against streams under a key.
//
//   node test/external/durable-streams/run.mjs --suite FOLDER
//
// Its cases about forks may fail, because forks are not offered (docs/reference/streams.md). Ends with `N passed, N failed`, the
// others.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { readOptions } from '../../support/run-options.mjs';
import { home, serve } from '../../support/script-processes.mjs';

const PACKAGE = '@durable-streams/server-conformance-tests';
// On a busy machine, one case blocks the event loop for longer than the server keeps an idle connection. Two turns of
// the loop let fetch see the closed connections, which the next case would otherwise reuse.
const PRELUDE = `import { setImmediate } from 'node:timers/promises';
import { beforeEach } from 'vitest';
import { runConformanceTests } from '${PACKAGE}';
beforeEach(() => setImmediate().then(() => setImmediate()));
`;
const { suite } = readOptions({
  name: 'durable-streams',
  usage: 'usage: node test/external/durable-streams/run.mjs --suite FOLDER',
  options: { suite: { type: 'string', default: '' } },
  isValid: (values) => existsSync(join(values.suite, 'node_modules', PACKAGE)),
});

const server = await serve(['--listen', '127.0.0.1:0', '--data-dir', join(home, 'data'), '--http-origin', '*']);

const report = join(home, 'report.json');
const url = `http://${server.address}`;
const created = await fetch(`${url}/v1/logs/keyed`, { method: 'PUT', headers: { 'Content-Type': 'application/json' }, body: '{"keyIndex":true}' });
if (!created.ok) throw new Error(await created.text());
// The suite appends /v1/stream/NAME to the base URL. In the second run, that whole path becomes a key.
const files = Object.entries({ logs: url, keys: `${url}/v1/stream/keyed` }).map(([kind, baseUrl]) => {
  const file = join(resolve(suite), `sidelog-${kind}.test.mjs`);
  writeFileSync(file, `${PRELUDE}runConformanceTests({ baseUrl: '${baseUrl}' });\n`);
  return file;
});
// One case makes 100,000 assertions, which takes the suite more than 30 s on a busy machine.
const tests = spawn(process.execPath, ['node_modules/vitest/vitest.mjs', 'run', ...files, '--maxWorkers=2', '--testTimeout=180000', '--reporter=json', `--outputFile=${report}`], {
  cwd: suite,
  stdio: ['ignore', 'ignore', 'inherit'],
});
await once(tests, 'exit');

const totals = { passed: 0, failed: 0, skipped: 0, forks: 0, webhooks: 0 };
const runs = JSON.parse(readFileSync(report, 'utf8')).testResults.filter((run) => run.assertionResults.length > 0);
const results = runs.flatMap((run) => run.assertionResults.map((result) => ({ ...result, file: basename(run.name) })));
for (const { status, fullName, failureMessages, file } of results) {
  const isFork = status === 'failed' && fullName.startsWith('Fork ');
  const isWebhook = status === 'skipped' && /webhook|subscription/i.test(fullName);
  totals[isFork ? 'forks' : isWebhook ? 'webhooks' : status]++;
  if (status === 'failed' && !isFork) console.log(`FAILED ${file}: ${fullName}\n  ${failureMessages[0].split('\n', 3).join('\n  ')}`);
}
console.log(`# unsupported: ${totals.forks} cases about forks, and ${totals.webhooks} about webhooks`);
console.log(`${totals.passed} passed, ${totals.failed} failed, ${totals.skipped} skipped`);
process.exit(totals.failed === 0 && totals.passed > 0 && runs.length === files.length ? 0 : 1);

// The conformance suite of each release finds this server conformant.
import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { endAll, exitOf, serve, spawnSidelog, temporaryFolder } from '../support/sidecar.ts';
import { testEachRelease } from './release.ts';

/** Those that need no hooks into the server. */
const PROFILES = ['core', 'idempotence', 'conditional', 'streaming', 'http'];

const test = suite('releases/conformance');

test.after.each(endAll);

testEachRelease(test, 'its conformance suite passes', async ({ file }) => {
  const { address } = await serve();
  const report = join(temporaryFolder(), 'report.json');
  const options = ['--profile', PROFILES.join(), '--timeout-scale', '2', '--jobs', '4', '--seed', '1'];
  const child = spawnSidelog(['run', '--target', address, ...options, '--report', `json=${report}`], {
    program: [process.execPath, join(dirname(file), 'conformance.mjs')],
    stdio: ['ignore', 'ignore', 'inherit'],
  });
  const code = await exitOf(child);
  const { cases, verdict } = JSON.parse(readFileSync(report, 'utf8'));
  const failed = cases.filter(({ status }) => ['fail', 'flaky', 'error'].includes(status));
  assert.ok(failed.length === 0, JSON.stringify(failed, null, 1));
  assert.is(code, 0, verdict);
  for (const profile of PROFILES) assert.match(verdict, profile);
});

test.run();

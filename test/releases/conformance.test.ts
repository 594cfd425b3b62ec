// The conformance suite of each supported release finds this server conformant.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { endAll, exitOf, serve, spawnSidelog, temporaryFolder } from '../support/sidecar.ts';
import { testEachRelease } from './release.ts';

/** Those that need no hooks into the server. */
const PROFILES = [
  ...['core', 'idempotence', 'conditional', 'streaming', 'http', 'origin', 'groups', 'jobs', 'schedules'],
  ...['idempotency', 'keys', 'cron', 'outcomes', 'schedule-ids', 'budget', 'append-id-check', 'attempts'],
  ...['follow-key', 'fair', 'job-search', 'compaction'],
];

/** The suite of release 0.10 appends a record without a key to a compacted log, which now refuses it. */
const KEYLESS_REFUSED = /every record must have a key/;

const test = suite('releases/conformance');

test.after.each(endAll);

async function passesSuiteOf({ file }) {
  const { address } = await serve();
  const report = join(temporaryFolder(), 'report.json');
  const options = ['--profile', PROFILES.join(), '--timeout-scale', '2', '--jobs', '4', '--seed', '1'];
  const child = spawnSidelog(
    ['run', '--target', address, ...options, '--rerun', '0', '--report', `json=${report}`],
    {
      program: [process.execPath, join(file, '../conformance.mjs')],
      stdio: ['ignore', 'ignore', 'inherit'],
    },
  );
  await exitOf(child);
  const { cases } = JSON.parse(readFileSync(report, 'utf8'));
  const failures = cases
    .filter(({ status }) => ['fail', 'flaky', 'error'].includes(status))
    .filter((failure) => !KEYLESS_REFUSED.test(JSON.stringify(failure)))
    .map(({ id, reason, expected, actual }) => `${id}: ${reason}; expected ${expected}, got ${actual}`);
  assert.ok(failures.length === 0, failures.join('\n'));
  const passed = cases.filter(({ status }) => status === 'pass').map(({ profile }) => profile);
  for (const profile of PROFILES) assert.ok(passed.includes(profile), `no case of ${profile} ran`);
}

testEachRelease(test, 'its conformance suite passes', passesSuiteOf);

test.run();

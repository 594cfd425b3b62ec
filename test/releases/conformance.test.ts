// The conformance suite of each release finds this server conformant.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { endAll, exitOf, serve, skipUnless, spawnSidelog, temporaryFolder } from '../support/sidecar.ts';
import { buildRelease, hasHistory, NO_HISTORY, RELEASES } from './builds.mjs';
import { hasModules, hasVersion3, hasVersion4, hasVersion5 } from './release.ts';

/** Those that need no hooks into the server. */
const PROFILES = ['core', 'idempotence', 'conditional', 'streaming', 'http'];
const MODULE_PROFILES = ['origin', 'groups'];
const VERSION_3_PROFILES = ['jobs', 'schedules', 'idempotency'];
const VERSION_4_PROFILES = ['keys', 'cron', 'outcomes', 'schedule-ids'];
const VERSION_5_PROFILES = ['budget', 'append-id-check', 'attempts', 'follow-key', 'fair', 'job-search'];
const VERSION_6_PROFILES = ['compaction'];

/**
 * Cases of 2b9cc06 that ca5bf8f contradicts, each with the one reason it may fail for. The later release
 * stands, and its suite has the same cases in their corrected form.
 */
const SUPERSEDED = {
  '2b9cc06': {
    // IDLE_TIMEOUT and SEQ_GAP became retriable.
    'hello/in-time': /class of the GOAWAY IDLE_TIMEOUT/,
    'idle/ping-then-end': /class of the GOAWAY IDLE_TIMEOUT/,
    'idem/gap': /class of SEQ_GAP/,
    'produce/order-of-refusals-conditional': /class of SEQ_GAP/,
    'always/class': /Every error has the class/,
    // Any IP address is accepted as Host.
    'http/host': /status for Host 10\.1\.2\.3/,
    // Answers to HELLO differ in the type of an optional field, which clients must ignore.
    'hello/client-name': /the answer to the client/,
  },
};

/** The suites up to release 0.10 append a record without a key to a compacted log, which now refuses it. */
const KEYLESS_REFUSED = /every record must have a key/;

const test = suite('releases/conformance');

test.after.each(endAll);

async function passesSuiteOf(release) {
  const { commit } = release;
  const profiles = [
    ...PROFILES,
    ...(hasModules(release) ? MODULE_PROFILES : []),
    ...(hasVersion3(release) ? VERSION_3_PROFILES : []),
    ...(hasVersion4(release) ? VERSION_4_PROFILES : []),
    ...(hasVersion5(release) ? VERSION_5_PROFILES : []),
    ...(release.activeVersion >= 6 ? VERSION_6_PROFILES : []),
  ];
  const { address } = await serve();
  const report = join(temporaryFolder(), 'report.json');
  const options = ['--profile', profiles.join(), '--timeout-scale', '2', '--jobs', '4', '--seed', '1'];
  const child = spawnSidelog(
    ['run', '--target', address, ...options, '--rerun', '0', '--report', `json=${report}`],
    {
      program: [process.execPath, join(buildRelease(commit), 'dist/conformance.mjs')],
      stdio: ['ignore', 'ignore', 'inherit'],
    },
  );
  await exitOf(child);
  const { cases } = JSON.parse(readFileSync(report, 'utf8'));
  const failures = cases
    .filter(({ status }) => ['fail', 'flaky', 'error'].includes(status))
    .filter(({ id, reason }) => !SUPERSEDED[commit]?.[id]?.test(reason))
    .filter((failure) => !KEYLESS_REFUSED.test(JSON.stringify(failure)))
    .map(({ id, reason, expected, actual }) => `${id}: ${reason}; expected ${expected}, got ${actual}`);
  assert.ok(failures.length === 0, `${commit}:\n${failures.join('\n')}`);
  const passed = cases.filter(({ status }) => status === 'pass').map(({ profile }) => profile);
  for (const profile of profiles) assert.ok(passed.includes(profile), `${commit}: no case of ${profile} ran`);
}

test('the conformance suites of the releases pass', async () => {
  if (!skipUnless(hasHistory(), NO_HISTORY)) return;
  // The oldest suite floods the server during cases with time limits, so it does not share the CPU with the others.
  const [oldest, ...later] = RELEASES;
  await passesSuiteOf(oldest);
  // More suites at once would starve each other's servers on two cores.
  for (let i = 0; i < later.length; i += 2) await Promise.all(later.slice(i, i + 2).map(passesSuiteOf));
});

test.run();

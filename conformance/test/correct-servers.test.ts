// The suite must not fail a server for a choice that the specification allows.
import { mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { allCases } from '../cases/all.ts';
import type { Hooks } from '../engine/hooks.ts';
import { parseTarget } from '../engine/target.ts';
import { runOn } from '../selftest/mutant-run.ts';
import { OwnServer } from '../selftest/own-server.ts';

const test = suite('conformance/correct-servers');

/** Returns the status of each case. The damage hook does nothing, which looks like a repair from a second copy. */
async function run(flags: string[], ids: string[]): Promise<Record<string, string>> {
  const folder = mkdtempSync(join(tmpdir(), 'sidelog-correct-'));
  const program = resolve('dist/sidelog.cjs');
  const server = new OwnServer({ folder, program, isTestBuild: false, tls: false, isOwned: true, flags });
  const hooks: Hooks = {
    has: (name) => server.has(name),
    run: (name, vars) => (name === 'damage' ? Promise.resolve({}) : server.run(name, vars)),
  };
  try {
    await server.start();
    const cases = allCases.filter(({ id }) => ids.includes(id));
    const report = await runOn(parseTarget(server.manifest(), folder, hooks), cases, {
      scale: 3,
      seed: 1,
      jobs: 1,
    });
    return Object.fromEntries(report.cases.map(({ id, status }) => [id, status]));
  } finally {
    await server.destroy();
  }
}

test('a server passes with the smallest batches and frames, and with a second copy of damaged bytes', async () => {
  const ids = [
    'record/empty-parts',
    'session/drains-after-fatal',
    'pressure/flood-ends',
    'durability/damage-is-not-sent',
    'durability/damage-range',
  ];
  const statuses = await run(['--max-batch', '64KiB', '--max-frame', '72KiB', '--max-inflight', '1'], ids);
  assert.equal(statuses, Object.fromEntries(ids.map((id) => [id, 'pass'])));
});

test('a case that exceeds the limit of logs is skipped or inconclusive', async () => {
  const statuses = await run(
    ['--max-batch', '64KiB', '--max-logs', '2'],
    ['log/list-in-frames', 'durability/receipt'],
  );
  assert.equal(statuses, { 'log/list-in-frames': 'skip', 'durability/receipt': 'inconclusive' });
});

test.run();

// When a directory is measured, and what a caller gets meanwhile.
import { mkdirSync, renameSync, symlinkSync, writeFileSync } from 'node:fs';
import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { DirectoryUsage } from '../../src/files/directory-usage.ts';
import { temporaryFolder, until } from '../support/sidecar.ts';

const test = suite('files/directory-usage');
const MIB = 1024 * 1024;

/** Measures a new directory of four entries. The first measurement takes 100 ms on the returned clock. */
async function measured(): Promise<{ path: string; usage: DirectoryUsage; clock: { nowMs: number } }> {
  const path = join(temporaryFolder(), 'data');
  mkdirSync(join(path, 'logs/one'), { recursive: true });
  writeFileSync(join(path, 'logs/one/segment'), randomBytes(MIB));
  symlinkSync(path, join(path, 'loop'));
  const clock = { nowMs: 0 };
  const usage = new DirectoryUsage(path, () => clock.nowMs);
  void usage.refresh();
  assert.is(usage.latest, null);
  clock.nowMs = 100;
  await until(() => usage.latest);
  return { path, usage, clock };
}

test('an entry counts everything inside it, and a symbolic link is not followed', async () => {
  const { entries } = (await measured()).usage.latest!;
  assert.is(Math.round(entries.get('logs')! / MIB), 1);
  assert.is(Math.round(entries.get('loop')! / MIB), 0);
});

test('requests during the pause get the previous result, with its age', async () => {
  const { path, usage, clock } = await measured();
  writeFileSync(join(path, 'new'), 'x');
  clock.nowMs = 111;
  await usage.refresh();
  assert.equal([usage.latest!.entries.has('new'), usage.latest!.ageMs], [false, 111]);
  clock.nowMs = 112;
  await usage.refresh();
  await until(() => usage.latest!.entries.has('new'));
  assert.is(usage.latest!.ageMs, 0);
});

test('a failed measurement keeps the previous result', async () => {
  const { path, usage, clock } = await measured();
  renameSync(path, `${path}-moved`);
  clock.nowMs = 60_000;
  await usage.refresh();
  assert.equal([usage.latest!.entries.has('logs'), usage.latest!.ageMs], [true, 60_000]);
});

test.run();

// surface.txt holds all that the latest release offers, except the names that its manual does not teach and that this
// build has removed. With RENEW=1 this test rewrites the file, as is needed after a new release.
import { writeFileSync } from 'node:fs';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { endAll } from '../support/sidecar.ts';
import { isLatest, testEachRelease } from './release.ts';
import { STORED, storedLines, surfaceOf } from './surface.ts';

const REMOVED = /^(export|member) LocalCode\b/;

const test = suite('releases/surface-complete');

test.after.each(endAll);

async function checkStoredList(release): Promise<void> {
  const offered = (await surfaceOf(release)).filter((line) => !REMOVED.test(line));
  if (process.env.RENEW === '1') {
    writeFileSync(STORED, `${[...new Set(offered)].sort().join('\n')}\n`);
  }
  const stored = new Set(storedLines());
  const unlisted = offered.filter((line) => !stored.has(line));
  assert.ok(unlisted.length === 0, `released, and not in ${STORED}:\n${unlisted.join('\n')}`);
}

testEachRelease(test, 'the stored list has all that it offers', checkStoredList, isLatest);

test.run();

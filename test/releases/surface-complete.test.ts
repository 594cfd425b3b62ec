// surface.txt may only grow: it must hold all that the real releases offer. With RENEW=1 this adds what it
// lacks, as after a new release; nothing ever takes a line out.
import { writeFileSync } from 'node:fs';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { endAll } from '../support/sidecar.ts';
import { testEachRelease } from './release.ts';
import { STORED, storedLines, surfaceOf } from './surface.ts';

const test = suite('releases/surface-complete');

test.after.each(endAll);

testEachRelease(test, 'the stored list has all that it offers', async (release) => {
  const offered = await surfaceOf(release);
  if (process.env.RENEW === '1') {
    writeFileSync(STORED, `${[...new Set([...storedLines(), ...offered])].sort().join('\n')}\n`);
  }
  const stored = new Set(storedLines());
  const unlisted = offered.filter((line) => !stored.has(line));
  assert.ok(unlisted.length === 0, `released, and not in ${STORED}:\n${unlisted.join('\n')}`);
});

test.run();

// This build backs up and restores the directory of every release, and restores a directory from its bucket.
import { suite } from 'uvu';
import { FIXTURES, testOpening } from './stored/fixtures.ts';
import { backUpAndRestore, restoreFromBucket } from './stored/kinds.ts';

const test = suite('releases/stored-restores');

for (const fixture of FIXTURES) {
  if (fixture.kind === 'stopped') testOpening(test, { ...fixture, open: backUpAndRestore });
  if (fixture.kind === 'bucket') testOpening(test, { ...fixture, open: restoreFromBucket });
}

test.run();

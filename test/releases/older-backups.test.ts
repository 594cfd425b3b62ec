// This build restores the backups of older releases. data.test.ts covers the latest release.
import { suite } from 'uvu';
import { endAll } from '../support/sidecar.ts';
import { testBackups } from './directories.ts';
import { isLatest } from './release.ts';

const test = suite('releases/older-backups');

test.after.each(endAll);

testBackups(test, (release) => !isLatest(release));

test.run();

// This build opens the stopped clusters of every release completely.
// The test needs no git history and no other build.
import { suite } from 'uvu';
import { FIXTURES, testOpening } from './stored/fixtures.ts';

const test = suite('releases/stored-clusters');

for (const fixture of FIXTURES) if (fixture.kind === 'cluster') testOpening(test, fixture);

test.run();

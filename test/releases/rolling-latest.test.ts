// The rolling upgrade from the latest release.
import { suite } from 'uvu';
import { endAll } from '../support/sidecar.ts';
import { isLatest, testEachRelease } from './release.ts';
import { rollingUpgrade } from './rolling.ts';

const test = suite('releases/rolling-latest');

test.after.each(endAll);

testEachRelease(
  test,
  'a rolling upgrade under a writer loses and duplicates nothing',
  rollingUpgrade,
  isLatest,
);

test.run();

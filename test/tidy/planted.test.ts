// Planted bugs and faults are changes of the sources' lines: whoever changes such a line hears of it here.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { typescriptFaults } from '../../conformance/clients/faults/typescript.ts';
import { SERVER_PATCHES } from '../../conformance/selftest/build-server.ts';
import { NO_REPLAY_PATCHES } from '../crash/no-replay-build.ts';
import { coincidences, droppedNames, undeclaredNames } from '../planted/audit.ts';
import { lagBugs } from '../planted/lag-bugs.ts';
import { topicBugs } from '../planted/topic-bugs.ts';
import { misfits } from '../planted/plant.ts';
import { poolBugs } from '../planted/pool-bugs.ts';
import { pushBugs } from '../planted/push-bugs.ts';
import { taskBugs } from '../planted/task-bugs.ts';
import { MODEL_CHECKER_PATCHES } from '../planted/model-checker-build.ts';
import { SIMULATOR_PATCHES } from '../sim/patches.ts';

const test = suite('planted bugs');

/** The patches of each test build. */
const BUILDS = [
  NO_REPLAY_PATCHES, SERVER_PATCHES, SIMULATOR_PATCHES, lagBugs, poolBugs, pushBugs, taskBugs, topicBugs,
  typescriptFaults, MODEL_CHECKER_PATCHES,
];
const ADVICE = 'the source has changed: adapt the patch, so that the bug is still the same';

test('each has its place in the sources, exactly once', () => {
  assert.equal(BUILDS.flatMap((patches) => misfits(patches)), [], ADVICE);
});

test('each uses only names that are declared at its place', async () => {
  for (const patches of BUILDS) assert.equal(await undeclaredNames(patches), [], ADVICE);
});

test('each keeps the names of the text that it replaces', () => {
  assert.equal(droppedNames([...new Set(BUILDS.flat())]), [], ADVICE);
});

test('none has followed its text to a line that merely looks the same', () => {
  assert.equal(BUILDS.flatMap((patches) => coincidences(patches)), [], ADVICE);
});

test.run();

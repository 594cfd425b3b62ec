// What `--changed` selects. The commands run in a small repository that has the real runner, table and scripts.
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { sampleRepository } from './repository.ts';
import { areasOf, Selection, stepsIn, tierOf } from './selection.mjs';

const test = suite('runner/selection');

const CRON = 'test/features/cron/node.test.ts';
const SLOW_CRON = 'test/features/cron/interfaces.test.ts';
const RAFT = 'test/raft/quorum.test.ts';
const TIDY = 'test/tidy/tidy.test.ts';

const repository = () => sampleRepository([CRON, SLOW_CRON, RAFT, TIDY, 'src/raft/election.ts']);

test('a path belongs to the rows of its nearest folder, and to those that name it', () => {
  assert.equal(areasOf('src/http/server.ts'), ['http']);
  assert.equal(areasOf('src/http/sqs/queues.ts'), ['sqs']);
  assert.equal(areasOf('src/features/dead-letters/hold.ts'), ['groups', 'forwards']);
  assert.equal(areasOf('src/wire/schedules/cron.ts'), ['wire', 'schedules', 'cron']);
  assert.equal(areasOf('test/cli/serve.test.ts'), ['startup']);
  assert.equal(areasOf('test/cli/errors.test.ts'), ['cli']);
});

test('a test file that the table does not list is quick', () => {
  assert.equal([areasOf('test/new/a.test.ts'), tierOf('test/new/a.test.ts')], [[], 'quick']);
});

test('an area selects its simulations, external suites and long tests', () => {
  const { gateSteps, longSteps } = new Selection(['src/features/forwards/engine.ts']);
  assert.equal(gateSteps, ['lint', 'exporters']);
  assert.equal(longSteps, ['planted-bugs', 'mix', 'forwards', 'tests', 'recipes']);
});

test('a path without a row selects everything', () => {
  const selection = new Selection(['src/features/cron/a.ts', 'test/support/sidecar.ts']);
  assert.ok(selection.hasTest(RAFT) && selection.hasTest('test/new/a.test.ts'));
  assert.equal(selection.longSteps, stepsIn('.ci/long'));
});

test('--changed finds new, committed, moved and deleted files', () => {
  const { cwd, git, write, commit, listed } = repository();
  git('checkout', '-b', 'topic');
  write('src/features/cron/a new fïle.ts');
  assert.equal(listed('--quick', '--changed'), [CRON, TIDY]);
  assert.equal(listed('--slow', '--changed'), [SLOW_CRON]);
  commit();
  assert.equal(listed('--quick', '--changed'), []);
  assert.equal(listed('--quick', '--changed', 'main'), [CRON, TIDY]);
  git('mv', 'src/raft/election.ts', 'src/features/cron/election.ts');
  assert.equal(listed('--quick', '--changed'), [CRON, RAFT, TIDY]);
  rmSync(join(cwd, 'src/features/cron/election.ts'));
  assert.equal(listed('--quick', '--changed'), [RAFT, TIDY]);
});

test('--changed ignores what the base has gained since the branch left it', () => {
  const { git, write, commit, listed } = repository();
  git('branch', 'topic');
  write('src/raft/election.ts', 'changed on main');
  commit();
  git('checkout', 'topic');
  write('src/features/cron/a.ts');
  assert.equal(listed('--quick', '--changed', 'main'), [CRON, TIDY]);
});

test('the runner selects the same files from a subfolder', () => {
  const { write, run } = repository();
  write('src/features/cron/a.ts');
  const command = 'cd src/raft && "$0" ../../test/run.mjs --list --quick --changed';
  assert.is(run('sh', '-c', command, process.execPath).stdout, `${CRON}\n${TIDY}\n`);
});

test('a mistake in the arguments runs nothing, and says what is wrong', () => {
  const { run, runner } = repository();
  const mistakes = [
    [runner('--chnged'), 'unknown option --chnged'],
    [runner('--changed', 'mian'), 'not "mian"'],
    [runner('--changed', 'main', 'raft/'), 'accepts one commit'],
    [runner('raft/', 'crom/'), 'no test file has a path that contains crom/'],
    [run('.ci/long', '--changed', 'mian'), 'not "mian"'],
    [runner('--area', 'crom'), 'not "crom"'],
    [run('.ci/long', '--minutes', 'ten'), 'not "ten"'],
    [run('.ci/long', 'tests.crom'), 'no step or piece named "tests.crom"'],
    [run('.ci/run', '--changed', 'main'), 'usage: .ci/run [STEP...]'],
  ];
  for (const [{ status, stderr }, text] of mistakes) {
    assert.match(stderr, text);
    assert.is(status, 2);
  }
});

test('.ci/long --changed runs nothing if no long check applies', () => {
  const { run, write } = repository();
  write('CHANGELOG.md');
  const { status, stdout, stderr } = run('.ci/long', '--changed', 'main');
  assert.equal([status, stdout + stderr], [0, 'No long check applies to these changes.\n']);
});

test.run();

// What `.ci/run` and `.ci/long` run, fetch and record. Their own steps are replaced with small ones.
import { existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { sampleRepository } from './repository.ts';
import { stepsIn } from './selection.mjs';

const test = suite('runner/scripts');

const STUBS = `
install_packages() { :; }
build() { :; }
build_simulator() { :; }
fetch() { (($# == 0)) || echo "fetch $*" >> .git/calls; }`;
/** A piece fails while the file .git/NAME exists. Two minutes pass before the last one. */
const PIECES = `
pieces() {
  local piece=(sh -c 'echo $0 >> .git/calls; echo stdout of $0; echo stderr of $0 >&2; test ! -e .git/$0')
  needs
  step tests.cron "\${piece[@]}" tests.cron
  step chaos "\${piece[@]}" chaos
  SECONDS=120
  compute fair "\${piece[@]}" fair
}`;

function repository() {
  const sample = sampleRepository(['src/raft/election.ts', 'src/features/cron/engine.ts']);
  const edit = (path, pattern, replace) =>
    sample.write(path, readFileSync(join(sample.cwd, path), 'utf8').replace(pattern, replace));
  edit('.ci/long', /^arguments=/m, (line) => `${STUBS}${PIECES}\n${line}`);
  edit('.ci/run', /^record packages/m, (line) => `${STUBS}\n${line}`);
  edit(
    '.ci/run',
    /^step (lint|quick|slow) .*?(?= \|\||$)/gm,
    (_, name) => `step ${name} test ! -e .git/${name}`,
  );
  sample.commit();
  /** Returns the script's status, its output, and what it ran and fetched. */
  const script = (...args) => {
    const path = join(sample.cwd, '.git/calls');
    rmSync(path, { force: true });
    const { status, stdout, stderr } = sample.run(...args);
    const calls = existsSync(path) ? readFileSync(path, 'utf8').trim().split('\n') : [];
    return { status, output: stdout + stderr, calls };
  };
  const long = (...args) => {
    const result = script('.ci/long', ...args);
    return { ...result, calls: result.calls.filter((call) => !call.startsWith('fetch ')) };
  };
  const fail = (name) => writeFileSync(join(sample.cwd, '.git', name), '');
  return { ...sample, edit, script, long, fail };
}

test('the gate stops after a failed lint or npm test, and has not yet fetched for the other steps', () => {
  const { script, fail } = repository();
  fail('quick');
  const afterQuick = script('.ci/run');
  assert.is(afterQuick.status, 1);
  assert.not.match(afterQuick.output, '== slow');
  assert.not.match(afterQuick.calls.join(), /releases|helm|kafka/);
  fail('lint');
  const afterLint = script('.ci/run');
  assert.equal([afterLint.status, afterLint.calls], [1, ['fetch python3 go']]);
  assert.not.match(afterLint.output, '== quick');
});

test('a named step fetches what it needs, and nothing for other steps', () => {
  const { script } = repository();
  assert.equal(script('.ci/run', 'lint').calls, ['fetch python3 go']);
  const { status, calls } = script('.ci/run', 'slow');
  assert.is(status, 0);
  assert.match(calls.join(), 'releases');
  assert.not.match(calls.join(), /schemathesis|django/);
});

test("an external suite's unsupported cases are reported apart from the skips", () => {
  const { script, edit } = repository();
  const lines = `'# unsupported: 7 forks' '# skipped: no helm' '3 passed, 0 failed, 1 skipped'`;
  edit('.ci/run', /^step slow .*/m, `step slow printf '%s\\n' ${lines}`);
  const { output } = script('.ci/run', 'slow');
  assert.match(output, 'Skipped:\n  slow: no helm\n\nUnsupported, in external suites:\n  slow: 7 forks\n');
  assert.match(output, /processor time\n3 passed, 0 failed, 1 skipped\n$/);
});

test('--list prints the steps for the workflow, and runs none', () => {
  const { status, output, calls } = repository().script('.ci/run', '--list');
  assert.equal([status, output.trim().split('\n'), calls], [0, stepsIn('.ci/run'), []]);
});

test('--resume continues where --minutes stopped, and then --status passes', () => {
  const { long, commit } = repository();
  assert.equal(long('--minutes', '1', '--resume').calls, ['tests.cron', 'chaos']);
  const partial = long('--status');
  assert.is(partial.status, 1);
  assert.match(partial.output, /^fair +not run$/m);
  commit();
  assert.equal(long('--resume').calls, ['fair']);
  assert.is(long('--status').status, 0);
  assert.equal(long('--resume').calls, []);
});

test('a result stops counting when an area that the piece covers changes, or when its command does', () => {
  const { long, write, edit, commit } = repository();
  long();
  write('CHANGELOG.md', 'changed');
  assert.is(long('--status').status, 0);
  write('src/raft/election.ts', 'changed');
  assert.match(long('--status').output, /^chaos +outdated/m);
  edit('.ci/long', '" fair', '" fair more');
  commit();
  assert.equal(long('--resume').calls, ['chaos', 'fair']);
});

test('--status tells the results that still count from those that ran on the current sources', () => {
  const { long, write, commit } = repository();
  long();
  assert.match(long('--status').output, /^3 of 3 pieces .*; 3 of them ran on the current src\/$/m);
  write('src/features/cron/engine.ts', 'changed');
  commit();
  assert.match(long('--status').output, /^2 of 3 pieces .*; 0 of them ran/m);
  long('--resume');
  const { output } = long('--status');
  assert.match(output, /^3 of 3 pieces .*; 1 of them ran/m);
  assert.match(output, /^chaos +passed .*src\/ has changed since$/m);
});

test('a piece that covers uncommitted changes is not recorded, but keeps the output of a failure', () => {
  const { long, write, git, fail, cwd } = repository();
  write('src/features/cron/engine.ts', 'changed');
  fail('tests.cron');
  assert.match(long().output, '1 of them cover uncommitted changes');
  assert.equal(readdirSync(join(cwd, 'build/long')), ['tests.cron.log']);
  git('checkout', 'src');
  assert.equal(long('--resume').calls, ['tests.cron']);
});

test('a failed piece fails --status and keeps its output, until a run that names it passes', () => {
  const { long, fail, git, cwd } = repository();
  const pieces = ['chaos', 'fair'];
  for (const piece of pieces) fail(piece);
  const failed = long();
  assert.is(failed.status, 1);
  for (const piece of pieces) {
    const path = `build/long/${piece}.log`;
    assert.is(readFileSync(join(cwd, path), 'utf8'), `stdout of ${piece}\nstderr of ${piece}\n`);
    assert.match(failed.output, `The output of the failed piece ${piece} is in ${path}\n`);
    rmSync(join(cwd, '.git', piece));
  }
  assert.not.match(String(git('status', '--porcelain')), 'build');
  const resumed = long('--resume');
  assert.equal([resumed.status, resumed.calls], [1, []]);
  assert.match(long('--status').output, /^chaos +failed .* build\/long\/chaos\.log$/m);
  assert.equal(long(...pieces).calls, pieces);
  assert.is(long('--status').status, 0);
  assert.equal(readdirSync(join(cwd, 'build/long')), []);
});

test.run();

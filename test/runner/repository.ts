// A git repository with this project's runner and scripts, for the tests of what they select and record.
import { execFileSync, spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { temporaryFolder } from '../support/sidecar.ts';

const SCRIPTS = [
  '.ci',
  '.gitignore',
  'test/run.mjs',
  'test/areas.mjs',
  'test/runner',
  'test/releases/builds.mjs',
  ...['glob', 'launcher', 'patience'].map((name) => `test/support/${name}.mjs`),
];

/** Each of `paths` becomes a small file. */
export function sampleRepository(paths) {
  const cwd = temporaryFolder();
  // A variable such as GIT_DIR would redirect the commands to another repository.
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('GIT_')));
  const identity = ['-c', 'user.name=test', '-c', 'user.email=test@example.invalid'];
  const git = (...args) => execFileSync('git', [...identity, ...args], { cwd, env, stdio: 'pipe' });
  const write = (path, text = '') => {
    mkdirSync(dirname(join(cwd, path)), { recursive: true });
    writeFileSync(join(cwd, path), text);
  };
  const commit = () => {
    git('add', '--all');
    git('commit', '--no-gpg-sign', '--no-verify', '--message', 'change');
  };
  const run = (program, ...args) => spawnSync(program, args, { cwd, env, encoding: 'utf8' });
  const runner = (...args) => run(process.execPath, 'test/run.mjs', ...args);
  const listed = (...args) => runner('--list', ...args).stdout.match(/.+/g) ?? [];
  for (const path of SCRIPTS) {
    cpSync(path, join(cwd, path), { recursive: true, filter: (source) => !/\.(ts|tsv)$/.test(source) });
  }
  for (const path of paths) write(path, path);
  git('init', '--initial-branch=main');
  commit();
  return { cwd, env, git, write, commit, run, runner, listed };
}

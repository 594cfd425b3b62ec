// The real linters in a shallow clone of a small repository, which has the project's scripts and settings.
import { spawnSync } from 'node:child_process';
import { readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { hasProgram, skipUnless, temporaryFolder } from '../support/sidecar.ts';
import { sampleRepository } from './repository.ts';

const test = suite('runner/lint');

const SETTINGS = ['biome.json', 'ruff.toml', 'clients/python/pyproject.toml', '.shellcheckrc'];
const goProgram = (statement) => `package main\n\nimport "fmt"\n\nfunc main() {\n\t${statement}\n}\n`;
const workflow = (key) => `on: push\njobs:\n  a:\n    ${key}: ubuntu-24.04\n    steps:\n      - run: ls\n`;
/** Each row has a language, a file, its correct text, and its text with a mistake. */
const SAMPLES = [
  ['typescript', 'src/new.ts', 'export {};\n', 'debugger;\n'],
  ['python', 'examples/unused.py', 'print(1)\n', 'import os\n'],
  ['python', 'examples/format.py', 'print(1)\n', 'print( 1 )\n'],
  ['go', 'clients/go/in-module.go', goProgram('fmt.Print(1)'), goProgram('fmt.Printf("%s", 1)')],
  ['go', 'test/without-module.go', goProgram('fmt.Print(1)'), goProgram('fmt.Printf("%s", 1)')],
  ['go', 'test/format.go', goProgram('fmt.Print(1)'), goProgram('fmt.Print( 1 )')],
  ['shell', 'tools/no extension', '#!/bin/sh\nls "$1"\n', '#!/bin/sh\nls $1\n'],
  ['workflows', '.github/workflows/a.yml', workflow('runs-on'), workflow('run-on')],
];

function shallowClone() {
  const origin = sampleRepository([]);
  origin.write('src/old.ts', 'debugger;\n');
  origin.write('.ci/lint/exempt.txt', `${origin.git('ls-files')}src/old.ts\n`);
  origin.write('clients/go/go.mod', 'module sample\n');
  for (const path of SETTINGS) origin.write(path, readFileSync(path));
  for (const [, path, correct] of SAMPLES) origin.write(path, correct);
  origin.commit();
  const cwd = temporaryFolder();
  origin.git('clone', '--depth=1', `file://${origin.cwd}`, cwd);
  // The runner keeps the host's extra authorities from the tests, but a download may need them.
  const env = { ...origin.env, NODE_EXTRA_CA_CERTS: process.env.NPM_EXTRA_CA_CERTS };
  const lint = (...args) => {
    const options = { cwd, env, encoding: 'utf8' };
    const { status, stdout, stderr } = spawnSync(process.execPath, ['.ci/lint.mjs', ...args], options);
    return { status, output: stdout + stderr };
  };
  return { cwd, lint };
}

test('a mistake in each language fails, unless its file is exempt', () => {
  if (!skipUnless(hasProgram('go') && hasProgram('python3'), 'the linters need Go and Python')) return;
  const { cwd, lint } = shallowClone();
  const clean = lint();
  assert.is(clean.status, 0, clean.output);
  for (const [language, path, correct, mistake] of SAMPLES) {
    assert.match(clean.output, `ok   ${language}:`);
    writeFileSync(join(cwd, path), mistake);
    const { status, output } = lint(language);
    assert.is(status, 1, path);
    assert.match(output, path.split('/').at(-1));
    writeFileSync(join(cwd, path), correct);
  }
});

test('an exempt file that has moved is reported, and not reformatted', () => {
  const { cwd, lint } = shallowClone();
  renameSync(join(cwd, 'src/old.ts'), join(cwd, 'src/moved.ts'));
  writeFileSync(join(cwd, 'src/moved.ts'), 'export  {}');
  const { status, output } = lint('--write');
  assert.equal([status, readFileSync(join(cwd, 'src/moved.ts'), 'utf8')], [1, 'export  {}']);
  assert.match(output, 'update or remove src/old.ts');
});

test('lint fails if it finds nothing to check', () => {
  const { cwd, lint } = shallowClone();
  rmSync(join(cwd, '.github'), { recursive: true });
  assert.equal(lint('workflows'), { status: 1, output: 'FAIL workflows: 0 files\n0 passed, 1 failed\n' });
  rmSync(join(cwd, '.git'), { recursive: true });
  const { status, output } = lint();
  assert.is(status, 1);
  assert.match(output, 'run this in a clone');
});

test.run();

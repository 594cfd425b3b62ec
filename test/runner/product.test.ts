// When the runner builds the product. The project here has a build script that only copies one source.
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { temporaryFolder } from '../support/sidecar.ts';

const test = suite('runner/product');

const BUILD_SCRIPT = `
import fs from 'node:fs';
const source = fs.readFileSync('src/main.ts', 'utf8');
fs.appendFileSync('builds', '.');
if (source === 'broken program') process.exit(1);
fs.mkdirSync('dist', { recursive: true });
fs.writeFileSync('dist/sidelog.cjs', source);
if (process.argv.includes('--all')) {
  if (source === 'broken package') process.exit(1);
  fs.writeFileSync('dist/client.mjs', source);
}`;
const MODULE = JSON.stringify(pathToFileURL('test/runner/product.mjs'));
const CALL = `process.stdout.write((await import(${MODULE})).buildIfChanged());`;

function builtProject() {
  const cwd = temporaryFolder();
  const project = {
    path: (name) => join(cwd, name),
    read: (name) => readFileSync(join(cwd, name), 'utf8'),
    write(name, text) {
      mkdirSync(dirname(join(cwd, name)), { recursive: true });
      writeFileSync(join(cwd, name), text);
    },
    build: () => String(execFileSync(process.execPath, ['--input-type=module', '-e', CALL], { cwd })),
  };
  project.write('build.mjs', BUILD_SCRIPT);
  project.write('src/main.ts', 'one');
  assert.is(project.build(), 'all');
  return project;
}

test('an edit of a test or a guide causes no build', () => {
  const { read, write, build } = builtProject();
  for (const name of ['test/a.test.ts', 'conformance/a.test.ts', 'docs/README.md']) write(name, 'new');
  assert.is(build(), 'all');
  assert.is(read('builds'), '.');
});

test('the bundle of a conformance test causes no build', () => {
  const { read, write, build } = builtProject();
  write('build/conformance/test/a.test.mjs', 'new');
  build();
  assert.is(read('builds'), '.');
});

test('a changed, added or deleted input causes one build', () => {
  const { path, read, write, build } = builtProject();
  const changes = [
    () => write('src/main.ts', 'two'),
    () => write('src/page/style.css', 'new'),
    () => rmSync(path('src/page/style.css')),
    () => write('docs/protocol/keys.md', 'new'),
    () => write('conformance/cases/a.ts', 'new'),
    () => write('test/planted/bugs.ts', 'new'),
    () => write('package-lock.json', '{}'),
  ];
  for (const [index, change] of changes.entries()) {
    change();
    build();
    assert.is(read('builds').length, index + 2, String(change));
  }
  assert.is(read('dist/sidelog.cjs'), 'two');
});

test('an output that was built from other sources is replaced', () => {
  const { read, write, build } = builtProject();
  write('dist/sidelog.cjs', 'built on another branch');
  build();
  assert.is(read('dist/sidelog.cjs'), 'one');
});

test('a failed build leaves no older output, and is tried again', () => {
  const { path, read, write, build } = builtProject();
  write('src/main.ts', 'broken package');
  assert.equal([build(), build()], ['program', 'program']);
  assert.is(read('dist/sidelog.cjs'), 'broken package');
  assert.not(existsSync(path('dist/client.mjs')));
  write('src/main.ts', 'broken program');
  assert.is(build(), 'nothing');
  assert.not(existsSync(path('dist/sidelog.cjs')));
});

test.run();

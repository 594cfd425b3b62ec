// The build refuses the sources that its chunks would change the meaning of.
import { spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { violationsOf } from '../../tools/build-rules.mjs';
import { temporaryFolder } from '../support/sidecar.ts';

const test = suite('light/build-rules');

const linesOf = (...lines) => violationsOf(lines.join('\n')).map(({ line }) => line);

test('each way to export a variable is a violation', () => {
  assert.equal(linesOf('export let a = 0;', 'export var b;', 'export let { c, d } = e;'), [1, 2, 3]);
  assert.equal(linesOf('const a = 0;', 'let b = 0;', 'export {', '  a,', '  b as c,', '};'), [2]);
  assert.equal(linesOf('let a = 1, b = 2;', 'let { c } = d;', 'export { b, c };'), [1, 2]);
  assert.equal(linesOf('export let {', '  a,', '} = b;'), [1]);
});

test('each way to import a source for its effects is a violation', () => {
  assert.equal(linesOf("import './a.ts';", 'import "../b.ts";', "import {} from './c.ts';"), [1, 2, 3]);
});

test('private variables, constants and named imports are allowed', () => {
  const lines = ['let a = 0;', 'export const letter = () => a++;', "export { a } from './b.ts';"];
  assert.equal(linesOf('const a = 0;', 'let b = a;', 'export { a };'), []);
  assert.equal(linesOf(...lines, "import { c } from './c.ts';", "import 'node:fs';"), []);
});

test('the build fails, and names the file, the line and the rule', () => {
  const cwd = temporaryFolder();
  const scripts = ['build.mjs', 'tools/build-compact.mjs', 'tools/build-rules.mjs'];
  const inputs = [...scripts, 'package.json', 'conformance/build.mjs', 'conformance/specification.mjs'];
  for (const path of [...inputs, 'src/page', 'src/text', 'src/wire']) {
    cpSync(path, join(cwd, path), { recursive: true });
  }
  symlinkSync(resolve('node_modules'), join(cwd, 'node_modules'));
  for (const folder of ['cli', 'client']) mkdirSync(join(cwd, 'src', folder));
  writeFileSync(join(cwd, 'src/cli/main.ts'), "import '../embedded.ts';");
  writeFileSync(join(cwd, 'src/client/client.ts'), '\nexport let connections = 0;');
  for (const name of ['embedded.ts', 'main.ts']) writeFileSync(join(cwd, 'src', name), '');
  const { status, stderr } = spawnSync(process.execPath, ['build.mjs'], { cwd, encoding: 'utf8' });
  assert.is(status, 1);
  assert.match(stderr, /src\/cli\/main\.ts:1:0: .*embedded\.ts must not be imported only for its effects/);
  assert.match(stderr, /src\/client\/client\.ts:2:0: .*variable connections must be a const/);
});

test.run();

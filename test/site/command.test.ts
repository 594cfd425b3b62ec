// The site's build command rejects invalid arguments before it downloads or deletes anything.
import { readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { hasProgram, run, skipUnless, temporaryFolder } from '../support/sidecar.ts';

const test = suite('site/command');

const build = (...args) => run(args, { program: [process.execPath, 'tools/site/build.mjs'] });

test('the build refuses a directory that has other files', async () => {
  if (!skipUnless(hasProgram('go') && hasProgram('python3'), 'it needs go and python3')) return;
  const folder = temporaryFolder();
  writeFileSync(join(folder, 'notes.txt'), '');
  const { code, stderr } = await build('--out', folder);
  assert.is(code, 1);
  assert.match(stderr, '--out must be empty');
  assert.equal(readdirSync(folder), ['notes.txt']);
});

test('an unknown option prints the usage', async () => {
  const { code, stderr } = await build('--output');
  assert.is(code, 1);
  assert.match(stderr, 'usage: node tools/site/build.mjs');
});

test.run();

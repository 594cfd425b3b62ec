// The runner's counts, taken from real runs of small test files.
import { spawnSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { bundle } from './bundle.mjs';
import { countsOf } from './counts.mjs';

const test = suite('runner/counts');

async function countsOfFile(body: string): Promise<object> {
  const head = `import { suite } from 'uvu';
    import { skipUnless } from '../../test/support/skip.ts';
    const test = suite('sample');`;
  mkdirSync('build/samples', { recursive: true });
  writeFileSync('build/samples/sample.ts', `${head}\n${body}\ntest.run();`);
  await bundle(['build/samples/sample.ts']);
  const { stdout, status } = spawnSync(process.execPath, ['build/build/samples/sample.mjs']);
  return countsOf(String(stdout), status === 0);
}

test('a test that finds something missing counts once, as skipped, and its neighbours as passed', async () => {
  const counts = await countsOfFile(`
    test('a', () => void skipUnless(true, 'nothing'));
    test('b', async () => { await 0; skipUnless(false, 'no zsh'); skipUnless(false, 'no fish'); });
    test('c', () => {});`);
  assert.equal(counts, { passed: 2, failed: 0, skipped: 1, reasons: ['no zsh', 'no fish'] });
});

test('a test that skips a part and fails in the rest has failed', async () => {
  const counts = await countsOfFile(`
    test('a', () => { skipUnless(false, 'no zsh'); throw new Error('wrong'); });
    test('b', () => {});`);
  assert.equal(counts, { passed: 1, failed: 1, skipped: 1, reasons: ['no zsh'] });
});

test('tests that are skipped before they begin take nothing from those that run', async () => {
  const counts = await countsOfFile(`
    const maybe = skipUnless(false, 'no helm') ? test : test.skip;
    maybe('a', () => {});
    maybe('b', () => {});
    test('c', () => {});`);
  assert.equal(counts, { passed: 1, failed: 0, skipped: 2, reasons: ['no helm'] });
});

test('a file without tests, or one that ends early, has failed', async () => {
  const failure = { passed: 0, failed: 1, skipped: 0, reasons: [] };
  assert.equal(await countsOfFile(''), failure);
  assert.equal(await countsOfFile(`test('a', () => process.exit(0));`), failure);
});

test.run();

// Patches follow their text through moves, renames and splits, and fail the build when they cannot.
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { build } from 'esbuild';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { skipUnlessInstalled } from '../support/sidecar.ts';
import { coincidences, undeclaredNames } from './audit.ts';
import { located, type Patch, planting } from './plant.ts';

type Files = Record<string, string>;

const test = suite('planted/plant');
const CODE = 'export const isLate = (ms: number) => ms > 100;';
const OTHER = 'export const other = 1;';
const PATCH: Patch = { file: 'src/a/late.ts', find: 'ms > 100', replace: "ms > 100 && !MUT('never-late')" };
let root = '';

test.before.each(() => {
  root = realpathSync(mkdtempSync(join(tmpdir(), 'sidelog-plant-')));
});

test.after.each(() => rmSync(root, { recursive: true }));

/** Replaces all sources. */
function write(files: Files): void {
  rmSync(join(root, 'src'), { recursive: true, force: true });
  for (const [file, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root, file)), { recursive: true });
    writeFileSync(join(root, file), text);
  }
}

function commit(files: Files): void {
  write(files);
  const settings = [
    'user.name=test',
    'user.email=test@example.com',
    'commit.gpgsign=false',
    'init.defaultBranch=main',
  ];
  const git = (...args: string[]): Buffer =>
    execFileSync('git', [...settings.flatMap((setting) => ['-c', setting]), ...args], { cwd: root });
  git('init', '--quiet');
  git('add', '--all');
  git('commit', '--quiet', '--message=change');
}

/** Builds the first of the files. Resolves with the code, or with the message of the build's error. */
async function buildOf(files: Files): Promise<string> {
  write(files);
  try {
    const entryPoints = [join(root, Object.keys(files)[0]!)];
    const plugins = [planting([PATCH], root)];
    const result = await build({ entryPoints, plugins, bundle: true, write: false, logLevel: 'silent' });
    return result.outputFiles[0]!.text;
  } catch (error) {
    return `failed: ${(error as Error).message}`;
  }
}

const FOLLOWED: Record<string, Files> = {
  'stays in its file, although another has the text': { 'src/a/late.ts': CODE, 'src/b/copy.ts': CODE },
  'follows a moved file, although another has the text': { 'src/b/late.ts': CODE, 'src/b/copy.ts': CODE },
  'follows a renamed file': { 'src/a/delay.ts': CODE },
  'follows its text out of a file that was split': { 'src/a/delay.ts': CODE, 'src/a/late.ts': OTHER },
  'finds a line that was wrapped': { 'src/a/delay.ts': CODE.replace(' > 100', ' >\n  100') },
};

for (const [title, files] of Object.entries(FOLLOWED)) {
  test(`a patch ${title}`, async () => {
    assert.match(await buildOf(files), 'ms > 100 && !MUT("never-late")');
  });
}

const REFUSED: Record<string, [Files, RegExp]> = {
  'its line was edited': [
    { 'src/a/late.ts': CODE.replace('100', '200') },
    /never-late: "ms > 100" is not in src\/a\/late.ts or in any other source; .* 1: export const isLate/,
  ],
  'its file and its text are gone': [{ 'src/a/other.ts': OTHER }, /or in any other source$/],
  'its text occurs twice in the file': [{ 'src/a/late.ts': `${CODE} // ms > 100` }, /is there 2 times/],
  'two other files have its text': [
    { 'src/a/one.ts': CODE, 'src/b/two.ts': CODE },
    /several other sources have it \(src\/a\/one.ts, src\/b\/two.ts\)/,
  ],
  'its file is never loaded': [
    { 'src/main.ts': OTHER, 'src/a/late.ts': CODE },
    /never-late: the build never loads src\/a\/late.ts/,
  ],
};

for (const [title, [files, message]] of Object.entries(REFUSED)) {
  test(`a patch fails the build if ${title}`, async () => {
    const outcome = await buildOf(files);
    assert.match(outcome, /^failed: /);
    assert.match(outcome, message);
  });
}

test('a patch of a library is searched for in that library only', () => {
  write({ 'clients/python/sidelog/_core/delay.py': CODE, 'src/a/late.py': CODE });
  const [patch] = located([{ ...PATCH, file: 'clients/python/sidelog/late.py' }], root);
  assert.is(patch!.file, 'clients/python/sidelog/_core/delay.py');
});

test('a name that is not in scope at the place of a patch is reported', async () => {
  const patch = { ...PATCH, replace: "ms > (MUT('never-late') ? Math.max(limit, this.x) : 100)" };
  write({ 'src/a/late.ts': `import { limit } from './limit.ts'; ${CODE}` });
  assert.equal(await undeclaredNames([patch], root), []);
  write({ 'src/a/late.ts': `${CODE} export const twice = (limit: number) => 2 * limit;` });
  assert.equal(await undeclaredNames([patch], root), [
    'never-late: limit is not declared at its place in src/a/late.ts',
  ]);
});

test('a patch whose line was edited is reported if another source has always had the same text', () => {
  if (!skipUnlessInstalled('git')) return;
  const edited = { 'src/a/late.ts': OTHER, 'src/b/copy.ts': CODE };
  commit({ 'src/a/late.ts': CODE, 'src/b/copy.ts': CODE });
  write(edited);
  assert.match(coincidences([PATCH], root).join(), 'src/b/copy.ts had that text before');
  commit(edited);
  commit({ ...edited, 'src/a/late.ts': '' });
  assert.is(coincidences([PATCH], root).length, 1);
});

test('a patch whose text has really moved is not reported', () => {
  if (!skipUnlessInstalled('git')) return;
  const split = { 'src/a/late.ts': OTHER, 'src/b/copy.ts': CODE };
  commit({ 'src/a/late.ts': CODE, 'src/b/copy.ts': OTHER });
  write(split);
  assert.equal(coincidences([PATCH], root), []);
  commit(split);
  assert.equal(coincidences([PATCH], root), []);
});

test.run();

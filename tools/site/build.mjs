#!/usr/bin/env node
// Builds the documentation site. tools/site/README.md describes its parts.
import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';

const USAGE = 'usage: node tools/site/build.mjs [--out DIR]\nThe default directory is build/site.';
const ROOT = resolve(import.meta.dirname, '../..');
/** Identifies a directory that an earlier build wrote, and that this build may therefore replace. */
const MARKER = '.sidelog-site';

/** @returns {void} */
function checkPrerequisites() {
  for (const [program, argument] of Object.entries({
    git: '--version',
    go: 'version',
    python3: '--version',
  })) {
    if (spawnSync(program, [argument]).status !== 0)
      throw new Error(`${program} must be installed and on PATH`);
  }
  if (!existsSync('node_modules/typescript')) throw new Error('the dependencies are missing; run npm ci');
}

/**
 * @param {string} folder
 * @returns {void}
 */
function prepareOutput(folder) {
  mkdirSync(folder, { recursive: true });
  const names = readdirSync(folder);
  if (names.length > 0 && !names.includes(MARKER))
    throw new Error(
      `--out must be empty or contain an earlier build of the site, but ${folder} has other files`,
    );
  // Hidden files, such as the .git of a publishing branch, belong to the user.
  for (const name of names) if (!name.startsWith('.')) rmSync(join(folder, name), { recursive: true });
  writeFileSync(join(folder, MARKER), '');
}

/** @returns {Promise<void>} */
async function main() {
  const { values } = parseArgs({ options: { out: { type: 'string' }, help: { type: 'boolean' } } });
  if (values.help) return console.log(USAGE);
  const output = resolve(values.out ?? join(ROOT, 'build/site'));
  process.chdir(ROOT);
  checkPrerequisites();
  prepareOutput(output);
  const { generate } = await import('./generate.mjs');
  await generate(output);
  console.log(`The site starts at ${join(output, 'index.html')}`);
}

await main().catch((error) => {
  console.error(`site: ${error.message}`);
  if (String(error.code).startsWith('ERR_PARSE_ARGS')) console.error(USAGE);
  process.exitCode = 1;
});

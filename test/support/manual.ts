// Reads the examples out of the manual, so that tests run them as they stand there.
import { spawn } from 'node:child_process';
import { chmodSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import { afterPatience } from './patience.mjs';
import { BUILT, cleanEnvironment, exitOf, temporaryFolder } from './sidecar.ts';

const TIMEOUT_MS = 150_000;

/** The code blocks of one language on a page, or in one of its sections. */
export function blocksOf(page, language, heading = '') {
  const text = readFileSync(page, 'utf8');
  const section = heading ? text.split(/^## /m).find((part) => part.startsWith(`${heading}\n`)) : text;
  const blocks = [...(section ?? '').matchAll(/^```(\w*)\n(.*?)^```/gms)]
    .filter((match) => match[1] === language)
    .map((match) => match[2]);
  if (blocks.length === 0) throw new Error(`${page} has no ${language} block under "${heading}"`);
  return blocks;
}

/** An empty folder in which the package can be imported, and `sidelog` is in bin/. */
export function readersFolder() {
  const folder = temporaryFolder();
  mkdirSync(join(folder, 'node_modules'));
  mkdirSync(join(folder, 'bin'));
  symlinkSync(process.cwd(), join(folder, 'node_modules/sidelog'));
  symlinkSync(dirname(BUILT), join(folder, 'dist'));
  writeFileSync(join(folder, 'bin/sidelog'), `#!/bin/sh\nexec node '${BUILT}' "$@"\n`);
  chmodSync(join(folder, 'bin/sidelog'), 0o755);
  return folder;
}

/** Runs commands until the first that fails, and ends whatever they have left running. */
export async function runScript(script, folder, variables = {}) {
  const PATH = [join(folder, 'bin'), dirname(process.execPath), process.env.PATH].join(delimiter);
  const env = cleanEnvironment({ ...variables, PATH, no_proxy: '*' });
  const shell = spawn('bash', ['-O', 'expand_aliases', '-ec', script], {
    cwd: folder,
    env,
    detached: true,
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  const output = { stdout: '', stderr: '' };
  shell.stdout.on('data', (chunk) => (output.stdout += chunk));
  shell.stderr.on('data', (chunk) => (output.stderr += chunk));
  const closed = new Promise((resolve) => shell.once('close', resolve));
  const cancelTimeout = afterPatience(TIMEOUT_MS, () => shell.kill('SIGKILL'));
  const code = await exitOf(shell);
  cancelTimeout();
  const leftRunning = endGroup(shell.pid);
  await closed;
  return { ...output, code, leftRunning };
}

function endGroup(pid) {
  try {
    return process.kill(-pid, 'SIGKILL');
  } catch {
    return false;
  }
}

/** What a program promises to print: the comment after each console.log. */
export function promisedBy(program) {
  return [...program.matchAll(/console\.log\(.*\); \/\/ (.*)/g)].map((match) => `${match[1]}\n`).join('');
}

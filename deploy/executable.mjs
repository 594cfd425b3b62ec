#!/usr/bin/env node
// Makes one executable file of dist/sidelog.cjs and the Node that runs this script, for machines without Node.
//
//   node deploy/executable.mjs [FILE]   default dist/sidelog
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';

if (Number(process.versions.node.split('.')[0]) < 26) {
  console.error(`this needs Node 26, and this is ${process.version}: npx -p node@26 npm run build:sea`);
  process.exit(1);
}
const output = resolve(process.argv[2] ?? 'dist/sidelog');
const folder = mkdtempSync(join(tmpdir(), 'sidelog-sea-'));
const config = join(folder, 'sea.json');
const main = resolve(import.meta.dirname, '../dist/sidelog.cjs');
writeFileSync(config, JSON.stringify({ main, output, useCodeCache: true, disableExperimentalSEAWarning: true }));
const { status } = spawnSync(process.execPath, ['--build-sea', config], { stdio: ['ignore', 'ignore', 'inherit'] });
rmSync(folder, { recursive: true });
if (status === 0) console.log(output);
process.exit(status ?? 1);

#!/usr/bin/env node
// Builds dist/sidelog.cjs: server, command line and client library in one executable file. The sources go in
// as they are written, so stack traces name real functions and every message can be found with grep.
//
// `--all` also builds the rest of the package: the client as an ES module, its type declarations, and the
// conformance suite.
import { spawnSync } from 'node:child_process';
import { chmodSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { build } from 'esbuild';
import { buildConformance } from './conformance/build.mjs';
import { packPage } from './src/page/build.mjs';

const { version } = JSON.parse(readFileSync(new URL('package.json', import.meta.url), 'utf8'));

const common = {
  bundle: true,
  platform: 'node',
  target: 'node20.19',
  legalComments: 'none',
  define: { __SIDELOG_VERSION__: JSON.stringify(version) },
  logLevel: 'warning',
};

// The thread pool serves fdatasync, cold reads and zlib; Node's default of 4 threads is too few. An app that
// imports the client keeps its own setting.
const PROLOGUE = `#!/usr/bin/env node
"use strict";
if (require.main === module && !process.env.UV_THREADPOOL_SIZE) process.env.UV_THREADPOOL_SIZE = '16';`;

/** CommonJS, because on Node 20 an ES module starts the thread pool before the prologue can size it. */
async function buildProgram() {
  await build({
    ...common,
    entryPoints: ['src/main.ts'],
    outfile: 'dist/sidelog.cjs',
    format: 'cjs',
    define: { ...common.define, __SIDELOG_PAGE__: JSON.stringify(await packPage()) },
    banner: { js: PROLOGUE },
    sourcemap: 'linked',
  });
  chmodSync('dist/sidelog.cjs', 0o755);
}

/** For bundlers that write ES modules: they cannot take in a CommonJS file that requires Node's modules. */
async function buildClientModule() {
  await build({
    ...common,
    entryPoints: ['src/client/client.ts'],
    outfile: 'dist/client.mjs',
    format: 'esm',
    keepNames: true,
  });
}

/** One set of declarations, and an entry for each kind of module. */
function buildDeclarations() {
  rmSync('dist/types', { recursive: true, force: true });
  const compile = ['node_modules/typescript/bin/tsc', '-p', 'tsconfig.types.json'];
  if (spawnSync(process.execPath, compile, { stdio: 'inherit' }).status !== 0) process.exit(1);
  const entry = "export * from './client/client.js';\n";
  writeFileSync('dist/types/package.json', '{ "type": "commonjs" }\n');
  writeFileSync('dist/types/index.d.mts', entry);
  // `__esModule` tells the compiler that there is no default export; else it makes one up for `require`.
  writeFileSync('dist/types/index.d.cts', `${entry}export declare const __esModule: true;\n`);
}

await buildProgram();
if (process.argv.includes('--all')) {
  await buildConformance();
  await buildClientModule();
  buildDeclarations();
}

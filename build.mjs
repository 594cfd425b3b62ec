#!/usr/bin/env node
// Builds dist/sidelog.cjs: server, command line and client library in one executable file. The code is not
// minified, so stack traces name real functions and every message can be found with grep.
//
// `--all` also builds the rest of the package: the client as an ES module, its type declarations, and the
// conformance suite.
import { chmodSync, readFileSync, writeFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { build } from 'esbuild';
import { compactBundle } from './tools/build-compact.mjs';
import { sourceRules } from './tools/build-rules.mjs';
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

// As in src/main.ts. The launcher and the health check set the flag (src/start/program.ts).
const IS_PROGRAM = `(require.main === module || Symbol.for('sidelog.isProgram') in globalThis)`;

// Without a handler, SIGUSR1 opens Node's debugger, which needs no credentials. --inspect still works.
const NO_DEBUGGER = `if ${IS_PROGRAM} process.on('SIGUSR1', () => {});`;

// The thread pool serves fdatasync, cold reads and zlib; Node's default of 4 threads is too few. An app that
// imports the client keeps its own setting.
const PROLOGUE = `#!/usr/bin/env node
"use strict";
${NO_DEBUGGER}
if (${IS_PROGRAM} && !process.env.UV_THREADPOOL_SIZE) process.env.UV_THREADPOOL_SIZE = '16';`;

const IMPORTED_BY_MAIN = ['src/cli/main.ts', 'src/client/client.ts', 'src/embedded.ts'];

/** CommonJS, because on Node 20 an ES module starts the thread pool before the prologue can size it. */
async function buildProgram() {
  const define = { ...common.define, __SIDELOG_PAGE__: JSON.stringify(await packPage()) };
  await build({
    ...common,
    entryPoints: ['src/main.ts'],
    outfile: 'dist/sidelog.cjs',
    format: 'cjs',
    plugins: [await chunksOf(IMPORTED_BY_MAIN, { ...common, define })],
    legalComments: 'inline',
    banner: { js: PROLOGUE },
    sourcemap: 'linked',
  });
  await compactBundle('dist/sidelog.cjs');
  escapeBeyondAscii('dist/sidelog.cjs');
  chmodSync('dist/sidelog.cjs', 0o755);
}

/**
 * A plugin that gives a build the chunks of `entryPoints` in place of those files. Each chunk becomes a CommonJS
 * module within the one file, and runs when it is first imported.
 *
 * Without chunks esbuild makes `import()` lazy by assigning all constants and classes of the program inside
 * functions. V8 then does not take them for constants, and every append costs more.
 */
async function chunksOf(entryPoints, options) {
  const { outputFiles } = await build({
    ...options,
    entryPoints,
    plugins: [sourceRules],
    splitting: true,
    format: 'esm',
    sourcemap: 'inline',
    // Each entry point has the path of its source, and nothing is written.
    outbase: 'src',
    outdir: 'src',
    outExtension: { '.js': '.ts' },
    allowOverwrite: true,
    write: false,
  });
  const chunks = new Map(outputFiles.map(({ path, text }) => [path, { contents: asCommonJs(text), loader: 'js' }]));
  return {
    name: 'chunks',
    setup({ onResolve, onLoad }) {
      onResolve({ filter: /^\./ }, ({ path, resolveDir }) => ({ path: resolve(resolveDir, path) }));
      onLoad({ filter: /\.ts$/ }, ({ path }) => chunks.get(path));
    },
  };
}

/**
 * Changes only the lines that esbuild has added to a chunk: its imports, its exports, and the names of its files,
 * which `//!` keeps. Values are copied, so no source may export a variable that changes. Imports without names
 * go, since each chunk requires what it uses; so no source may be imported for its effects alone. A Node module
 * that is imported as a namespace is required directly, because esbuild would create a getter for each of its exports.
 * tools/build-rules.mjs enforces both rules for the sources.
 */
function asCommonJs(chunk) {
  const required = (_, names, path) => `const ${names.replaceAll(' as ', ': ')} = require(${path});`;
  const exported = (_, names) => `module.exports = ${names.replace(/(\S+) as ([^\s,]+)/g, '$2: $1')};`;
  return chunk
    .replace(/^import "\.[^"]+";$/gm, '')
    .replace(/^import (\{[^}]*\}) from ("\.[^"]+");$/gm, required)
    .replace(/^import \* as (\w+) from ("node:[^"]+");$/gm, 'const $1 = require($2);')
    .replace(/^export (\{[^}]*\});$/m, exported)
    .replace(/^\/\/ (?=src\/)/gm, '//! ');
}

/**
 * A process keeps the text of its program, and with one character beyond Latin-1 in two bytes for each. esbuild
 * escapes those in strings, but not in comments and regular expressions.
 */
function escapeBeyondAscii(path) {
  const escaped = (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`;
  writeFileSync(path, readFileSync(path, 'utf8').replace(/[\u0080-\uffff]/g, escaped));
}

/** The package's command (`launcher`) or the image's health check (`health`). */
async function buildSmallProgram(name) {
  const outfile = `dist/${name}.cjs`;
  const banner = { js: `#!/usr/bin/env node\n"use strict";\n${NO_DEBUGGER}` };
  await build({ ...common, entryPoints: [`src/${name}.ts`], outfile, format: 'cjs', banner });
  chmodSync(outfile, 0o755);
}

/** For bundlers that write ES modules: they cannot take in a CommonJS file that requires Node's modules. */
async function buildClientModule() {
  await build({
    ...common,
    entryPoints: ['src/client/client.ts'],
    outfile: 'dist/client.mjs',
    format: 'esm',
  });
}

/** The licenses of the bundled packages require their notices in every copy. */
function writeBundledLicenses() {
  const notice = (name) => `${name}\n\n${readFileSync(`node_modules/${name}/LICENSE`, 'utf8')}`;
  writeFileSync('dist/LICENSE-BUNDLED', ['@noble/hashes', 'zod'].map(notice).join('\n\n'));
}

await buildProgram();
await buildSmallProgram('launcher');
await buildSmallProgram('health');
if (process.argv.includes('--all')) {
  await buildConformance();
  await buildClientModule();
  writeBundledLicenses();
  const { buildDeclarations } = await import('./tools/build-declarations.mjs');
  buildDeclarations('dist/types');
}

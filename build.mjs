#!/usr/bin/env node
// Makes dist/sidelog.cjs: server, CLI and client library in one executable CommonJS file.
// CommonJS because UV_THREADPOOL_SIZE only takes effect when it is set before anything loads,
// which an ES module cannot do on Node 20. `--all` also writes the client as an ES module (dist/client.mjs: bundlers that
// write ES modules cannot take in a CommonJS file that requires Node's own), its declarations, and dist/conformance.mjs.
import { build } from 'esbuild';
import { spawnSync } from 'node:child_process';
import { buildConformance } from './conformance/build.mjs';
import { packPage } from './src/page/build.mjs';
import { chmodSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';
import { runInNewContext } from 'node:vm';
import { brotliCompressSync } from 'node:zlib';
import { SyntaxKind } from 'typescript/unstable/ast';
import { API } from 'typescript/unstable/sync';

/** Bytes the minified server file may have: it is copied into images and read at every start. */
const SIZE_BUDGET_BYTES = 700_000;

const { version } = JSON.parse(readFileSync(new URL('package.json', import.meta.url), 'utf8'));

// The thread pool serves fdatasync, cold reads and zlib; Node's default of 4 is too few. Only when
// run as a program: an app that imports the client keeps its own setting.
const PROLOGUE =
  "if(require.main===module&&!process.env.UV_THREADPOOL_SIZE)process.env.UV_THREADPOOL_SIZE='16';";

const common = {
  bundle: true,
  platform: 'node',
  target: 'node20.19',
  legalComments: 'none',
  define: { __SIDELOG_VERSION__: JSON.stringify(version) },
  logLevel: 'warning',
};

/**
 * Writes the value where the sources name a constant of a table, such as `ErrorCode.NO_LEADER`: that takes 12 KB less.
 * esbuild does so for enums, which Node cannot strip from TypeScript.
 */
async function inlineTables() {
  const textOf = (file) => readFileSync(join('src', file), 'utf8');
  const files = readdirSync('src', { recursive: true }).filter((file) => file.endsWith('.ts') && /^export const [A-Z]\w+ = [{O]/m.test(textOf(file)));
  const contents = files.map((file, i) => `export * as file${i} from './src/${file}';`).join('\n');
  const { outputFiles } = await build({ ...common, stdin: { contents, resolveDir: '.' }, format: 'esm', write: false });
  const modules = await import(`data:text/javascript;base64,${Buffer.from(outputFiles[0].text).toString('base64')}`);
  const isTable = (value) => value?.constructor === Object && Object.values(value).every((one) => ['number', 'string'].includes(typeof one));
  const tables = new Map(files.map((file, i) => [file, Object.entries(modules[`file${i}`]).filter(([, value]) => isTable(value))]));
  return (path, text) => {
    const file = relative('src', path);
    const known = new Map(tables.get(file));
    for (const [, names, from] of text.matchAll(/^import \{([^}]*)\} from '(\.[^']*)'/gm)) {
      for (const [name, table] of tables.get(join(dirname(file), from)) ?? []) if (names.split(',').some((one) => one.trim() === name)) known.set(name, table);
    }
    return text.replace(/(?<!typeof |[\w.#'"`])([A-Z]\w*)\.(\w+)\b(?!\()/g, (whole, table, key) => {
      const value = known.get(table)?.[key];
      return value === undefined ? whole : JSON.stringify(value);
    });
  };
}

/** Shorter texts take less room where they are than in a table. */
const PACKED_LENGTH_MIN = 14;
const TEMPLATE_PARTS = [SyntaxKind.TemplateHead, SyntaxKind.TemplateMiddle, SyntaxKind.TemplateTail];
const STRINGS = [SyntaxKind.StringLiteral, SyntaxKind.NoSubstitutionTemplateLiteral];
/** In these a text is not a value. */
const NO_VALUES = [SyntaxKind.ImportDeclaration, SyntaxKind.ExportDeclaration, SyntaxKind.LiteralType, SyntaxKind.TemplateLiteralType, SyntaxKind.TaggedTemplateExpression];

/** The text of a parsed file, with each sentence read from the table `$texts`. Lines keep their numbers. */
function withoutSentences(file, numberOf) {
  let text = '';
  let done = 0;
  const visit = (node) => {
    if (NO_VALUES.includes(node.kind)) return;
    const isPart = TEMPLATE_PARTS.includes(node.kind);
    if (!isPart && !STRINGS.includes(node.kind)) return void node.forEachChild(visit);
    if (node.text.length < PACKED_LENGTH_MIN + (isPart ? 6 : 0) || !node.text.includes(' ') || node.parent.name === node) return;
    const start = node.getStart(file);
    const was = file.text.slice(start, node.end);
    const number = `${numberOf(node.text)}${was.replace(/[^\n]/g, '')}`;
    // An assertion that holds must not pay for its text: it gets the number, and looks it up when it fails.
    const read = node.parent.kind === SyntaxKind.CallExpression && node.parent.expression.text === 'assert' ? number : `$texts[${number}]`;
    text += file.text.slice(done, start) + (isPart ? `${was[0]}\${${read}}${node.kind === SyntaxKind.TemplateTail ? '`' : '${'}` : read);
    done = node.end;
  };
  visit(file);
  return done === 0 ? file.text : `import $texts from 'sidelog:texts';${text}${file.text.slice(done)}`;
}

/**
 * What people read (messages, help) lies in one compressed table; the code stays plain. Returns the sources
 * that read from it, by path, and the module that unpacks it.
 */
function packTexts(files) {
  const numbers = new Map();
  const numberOf = (text) => numbers.get(text) ?? numbers.set(text, numbers.size).size - 1;
  const sources = new Map(files.map(([path, file]) => [path, withoutSentences(file, numberOf)]));
  const assertPath = resolve('src/wire/assert.ts');
  const [before, after] = sources.get(assertPath).split('InvariantError(message)');
  if (after === undefined) throw new Error(`${assertPath} has changed: the build must make it look up its text`);
  sources.set(assertPath, `import $texts from 'sidelog:texts';${before}InvariantError($texts[message] ?? message)${after}`);
  const texts = [...numbers.keys()];
  if (texts.some((text) => text.includes('\f') || !text.isWellFormed())) throw new Error('a text cannot be packed: it has a form feed, or half a character');
  const packed = brotliCompressSync(texts.join('\f')).toString('base64');
  const table = `import { brotliDecompressSync } from 'node:zlib';
    export default brotliDecompressSync(Buffer.from('${packed}', 'base64')).toString().split('\\f');`;
  return { sources, table };
}

const NODE_IMPORT = /\bimport \{([^}]*)\} from 'node:([\w/]+)'/g;

/** One module for each of Node's that the sources import by names. Without it every file requires its own: 4 KB more. */
function sharedImports(files) {
  const names = new Map();
  for (const [, { text }] of files) {
    for (const [, list, from] of text.matchAll(NODE_IMPORT)) {
      const values = list.split(',').map((one) => one.trim().split(' ')[0]).filter((name) => name !== '' && name !== 'type');
      names.set(from, new Set([...(names.get(from) ?? []), ...values]));
    }
  }
  return (from) => `export const { ${[...names.get(from)]} } = require('node:${from}');`;
}

async function shorterSources({ files }) {
  const inline = await inlineTables();
  const shared = sharedImports(files);
  const { sources, table } = packTexts(files);
  const setup = ({ onLoad, onResolve }) => {
    onResolve({ filter: /^sidelog:texts$/ }, () => ({ path: 'texts', namespace: 'sidelog' }));
    onLoad({ filter: /^texts$/, namespace: 'sidelog' }, () => ({ contents: table }));
    onResolve({ filter: /^shared:/ }, ({ path }) => ({ path: path.slice('shared:'.length), namespace: 'shared' }));
    onLoad({ filter: /./, namespace: 'shared' }, ({ path }) => ({ contents: shared(path) }));
    onLoad({ filter: /\/src\/.*\.ts$/ }, ({ path }) => ({ contents: inline(path, sources.get(path)).replace(NODE_IMPORT, "import {$1} from 'shared:$2'"), loader: 'ts' }));
  };
  return { name: 'shorter-sources', setup };
}

const MEMBERS = [SyntaxKind.MethodDeclaration, SyntaxKind.GetAccessor, SyntaxKind.PropertyDeclaration];
/** These name a part of a plain object, which may be written as JSON, or listed. */
const DATA = [SyntaxKind.PropertyAssignment, SyntaxKind.ShorthandPropertyAssignment, SyntaxKind.PropertySignature, SyntaxKind.GetAccessor];
/** Rooms and files whose plain objects are not: they write bytes. */
const BINARY = /^(raft\/|index\/|segment\/(?!lock|verify|damage|node-disk|head\.|journal-format)|replica\/(group|catch-up)\/|peers\/(watch|link)\.)/;
/** Frequent names of other plain objects that only join parts of the program. */
const WIRING = ['yieldTurn', 'logEvent', 'operands', 'syncDirectory', 'descriptor'];

/**
 * Matches the members that only our own classes have, for esbuild to shorten. A name stays that stands for anything
 * else too: data, a string, something of the client library, or a member in any declarations of Node, the language or a package.
 * The Node that builds is not asked: it lacks what a newer one has.
 */
function ownMembers({ files, foreign }) {
  const taken = new Set(foreign.flatMap((path) => readFileSync(path, 'utf8').match(/\w+(?=\??[(:<])/g) ?? []));
  const own = new Set();
  for (const [path, file] of files) {
    const isBinary = BINARY.test(relative('src', path));
    const isPublic = /^(client|wire|embedded|sidecar)/.test(relative('src', path));
    const visit = (node) => {
      if (MEMBERS.includes(node.kind) && node.parent.kind === SyntaxKind.ClassDeclaration) own.add(node.name.text);
      else if (DATA.includes(node.kind)) (isBinary ? own : taken).add(node.name.text);
      else if (STRINGS.includes(node.kind) || (isPublic && node.kind === SyntaxKind.Identifier)) taken.add(node.text);
      node.forEachChild(visit);
    };
    visit(file);
  }
  return new RegExp(`^(?:${[...own].filter((name) => /^[a-z]/.test(name ?? '') && !taken.has(name)).concat(WIRING).join('|')})$`);
}

/** The parsed files of src by path, and the paths of all declarations that they are checked against. */
function parseSources() {
  const api = new API({ cwd: process.cwd() });
  const { program } = api.updateSnapshot({ openProjects: [resolve('tsconfig.json')] }).getProjects()[0];
  const paths = [...program.getSourceFileNames()].sort();
  const files = paths.filter((path) => path.startsWith(`${resolve('src')}/`)).map((path) => [path, program.getSourceFile(path)]);
  api.close();
  return { files, foreign: paths.filter((path) => /node_modules\/(@types\/node|zod|@noble)\/|\/lib\.[\w.]+\.d\.ts$/.test(path)) };
}

/**
 * A bundle declares every constant with `var`, which V8 reads and checks at each use. Returns it without those that are numbers,
 * and their values for esbuild to write in their place. Lines keep their numbers.
 */
function withoutNumbers(bundle) {
  const define = {};
  const contents = bundle.replace(/^var ([A-Z][A-Z\d_]+) = (.+);$/gm, (line, name, value) => {
    const sum = value.replace(/\b[A-Z]\w+/g, (other) => `(${define[other]})`);
    if (!/^[-+*<|() \de]+$/.test(sum)) return line;
    define[name] = String(runInNewContext(sum));
    return '';
  });
  return { contents, define };
}

const parsed = parseSources();
const server = { ...common, outfile: 'dist/sidelog.cjs', format: 'cjs' };
const { outputFiles: [bundle] } = await build({
  ...server,
  plugins: [await shorterSources(parsed)],
  define: { ...common.define, __SIDELOG_PAGE__: JSON.stringify(await packPage()) },
  entryPoints: ['src/main.ts'],
  sourcemap: 'inline',
  write: false,
});
const { contents, define } = withoutNumbers(bundle.text);
await build({
  ...server,
  stdin: { contents, resolveDir: 'dist', sourcefile: 'bundle.cjs' },
  define,
  mangleProps: ownMembers(parsed),
  minify: true,
  // Node prints the line of an uncaught error: it must not be the whole file.
  lineLimit: 4000,
  sourcemap: 'linked',
  // The directive counts only as the first statement.
  banner: { js: `#!/usr/bin/env node\n"use strict";${PROLOGUE}` },
  // Node reads the names of the exports from this dead statement, which minifying removes.
  footer: { js: /^0 && \(module\.exports = [^;]+;/m.exec(contents)[0].replace(/\s/g, '') },
});
chmodSync('dist/sidelog.cjs', 0o755);

const size = statSync('dist/sidelog.cjs').size;
console.log(`dist/sidelog.cjs ${size} of ${SIZE_BUDGET_BYTES} bytes`);
if (size > SIZE_BUDGET_BYTES) {
  console.error('dist/sidelog.cjs is over its size budget');
  process.exit(1);
}

if (process.argv.includes('--all')) {
  await buildConformance();
  await build({
    ...common,
    entryPoints: ['src/client/client.ts'],
    outfile: 'dist/client.mjs',
    format: 'esm',
    keepNames: true,
  });
  rmSync('dist/types', { recursive: true, force: true });
  const tsc = spawnSync(process.execPath, ['node_modules/typescript/bin/tsc', '-p', 'tsconfig.types.json'], {
    stdio: 'inherit',
  });
  if (tsc.status !== 0) process.exit(1);
  // One set of declarations, and an entrance for each kind of module. `__esModule` tells the compiler that there is no default
  // export; without it, one would be made up for whoever requires the package.
  const entrance = "export * from './client/client.js';\n";
  writeFileSync('dist/types/package.json', '{ "type": "commonjs" }\n');
  writeFileSync('dist/types/index.d.mts', entrance);
  writeFileSync('dist/types/index.d.cts', `${entrance}export declare const __esModule: true;\n`);
}

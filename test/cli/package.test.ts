// The package as an application sees it: names imported from the built file, and its types.
import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, readFileSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { BUILT, cleanEnvironment, endAll, serve, skipUnless, temporaryFolder } from '../support/sidecar.ts';

const test = suite('cli/package');

test.after(endAll);

const NAMES = [
  'BatchBuilder', 'buildBatch', 'Client', 'connect', 'ErrorCode', 'exactJson', 'JobError', 'JobFailedError',
  'JobIdError', 'NONE', 'Producer', 'Queue', 'RawProducer', 'serve', 'SidelogError', 'signLink', 'Subscription',
];

/** A folder in which the packed package is installed, for an application of ES modules or of CommonJS. */
function application(type: 'module' | 'commonjs' = 'module'): string {
  const folder = temporaryFolder();
  mkdirSync(join(folder, 'node_modules'));
  symlinkSync(installed(), join(folder, 'node_modules', 'sidelog'));
  writeFileSync(join(folder, 'package.json'), JSON.stringify({ type }));
  return folder;
}

let unpacked: string | null = null;

/** What `npm pack` puts into the package, and `npm install` takes out of it. */
function installed(): string {
  if (unpacked !== null) return unpacked;
  const folder = temporaryFolder();
  const packed = spawnSync('npm', ['pack', '--ignore-scripts', '--silent', '--pack-destination', folder], { encoding: 'utf8' });
  assert.is(packed.status, 0, packed.stderr);
  assert.is(spawnSync('tar', ['-xzf', packed.stdout.trim()], { cwd: folder }).status, 0);
  unpacked = join(folder, 'package');
  return unpacked;
}

/** The package is made of files that only `node build.mjs --all` writes. */
const isBuilt = (): boolean => skipUnless(existsSync('dist/types/index.d.cts') && existsSync('dist/client.mjs'), 'the package is not built');

function node(folder: string, ...args: string[]): { code: number | null; stdout: string; stderr: string } {
  const { status, stdout, stderr } = spawnSync(process.execPath, args, { cwd: folder, encoding: 'utf8', env: cleanEnvironment() });
  return { code: status, stdout, stderr };
}

test('the built file is one executable that says what it is', () => {
  assert.ok(readFileSync(BUILT, 'utf8').startsWith('#!/usr/bin/env node\n'));
  if (BUILT === resolve('dist/sidelog.cjs')) assert.is(statSync(BUILT).mode & 0o111, 0o111);
});

test('an ES module imports every name, and keeps its own thread pool', () => {
  const folder = application();
  writeFileSync(join(folder, 'app.mjs'), `
    import { ${NAMES.join(', ')} } from ${JSON.stringify(BUILT)};
    console.log(JSON.stringify([${NAMES.map((name) => `typeof ${name}`).join(', ')}, process.env.UV_THREADPOOL_SIZE ?? null]));`);
  const { code, stdout, stderr } = node(folder, 'app.mjs');
  assert.is(code, 0, stderr);
  const kinds = JSON.parse(stdout) as (string | null)[];
  assert.equal(kinds, [...NAMES.map((name) => (name === 'NONE' ? 'number' : /Code$/.test(name) ? 'object' : 'function')), null]);
});

test('a CommonJS module requires the same names', () => {
  const folder = application();
  writeFileSync(join(folder, 'app.cjs'), `console.log(Object.keys(require(${JSON.stringify(BUILT)})).sort().join());`);
  assert.is(node(folder, 'app.cjs').stdout.trim(), [...NAMES].sort().join());
});

test('the first program of the TypeScript guide runs against a real server', async () => {
  const code = /```js\n([\s\S]*?)```/.exec(readFileSync('docs/guides/typescript.md', 'utf8'))![1]!;
  const server = await serve();
  const folder = application();
  const program = code
    .replace("from 'sidelog'", `from ${JSON.stringify(BUILT)}`)
    .replace('127.0.0.1:8400', server.address);
  writeFileSync(join(folder, 'app.mjs'), program);
  const { code: exit, stdout, stderr } = node(folder, 'app.mjs');
  assert.is(exit, 0, stderr);
  assert.is(stdout, '0 paid\n');
  await server.end();
});

test('the packed package brings nothing else, and is found by import and by require', () => {
  if (!isBuilt()) return;
  const manifest = JSON.parse(readFileSync(join(installed(), 'package.json'), 'utf8')) as Record<string, unknown>;
  assert.equal([manifest['dependencies'], manifest['peerDependencies'], manifest['optionalDependencies']], [undefined, undefined, undefined]);
  const folder = application();
  writeFileSync(join(folder, 'app.mjs'), "import * as sidelog from 'sidelog'; console.log(Object.keys(sidelog).sort().join());");
  writeFileSync(join(folder, 'app.cjs'), "console.log(Object.keys(require('sidelog')).sort().join());");
  for (const file of ['app.mjs', 'app.cjs']) {
    const { stdout, stderr } = node(folder, file);
    assert.is(stdout.trim(), [...NAMES].sort().join(), stderr);
  }
});

test('the packed package holds what its pages link to', () => {
  if (!isBuilt()) return;
  const files = readdirSync(installed(), { recursive: true, encoding: 'utf8' });
  const pages = files.filter((file) => file.endsWith('.md'));
  assert.ok(pages.includes('README.md'));
  const missing = pages.flatMap((page) => {
    const text = readFileSync(join(installed(), page), 'utf8').replace(/```[^]*?```|`[^`\n]*`/g, '');
    const targets = [...text.matchAll(/(?:\]\(|src=")(?!\w+:)([^#)"]+)/g)].map((match) => match[1]!);
    const absent = targets.filter((target) => !existsSync(join(installed(), dirname(page), target)));
    return absent.map((target) => `${page}: ${target}`);
  });
  assert.equal(missing, []);
});

test('a sidecar runs inside an app, which may be an ES module or CommonJS', () => {
  if (!isBuilt()) return;
  const folder = application();
  const program = `(async () => {
    const sidecar = await serve({ dataDir: 'data' });
    const client = await connect(sidecar.address);
    console.log((await client.produce('default', [{ value: 'x' }])).baseOffset);
    await client.close();
    await sidecar.stop();
    await serve({ datadir: 'data' }).catch((error) => console.log(error.message));
  })();`;
  writeFileSync(join(folder, 'app.mjs'), `import { connect, serve } from 'sidelog'; ${program}`);
  writeFileSync(join(folder, 'app.cjs'), `const { connect, serve } = require('sidelog'); ${program}`);
  for (const [offset, file] of ['app.mjs', 'app.cjs'].entries()) {
    const { stdout, stderr } = node(folder, file);
    assert.is(stdout, `${offset}\nserve: unknown setting "datadir"; did you mean dataDir?\n`, stderr);
  }
});

/** An uncaught error is what most people see first of a library. */
test('an uncaught error is a dozen lines, and shows the line of the application', () => {
  const folder = application('commonjs');
  writeFileSync(join(folder, 'app.js'), `const { connect } = require(${JSON.stringify(BUILT)});
(async () => {
  await connect({ address: 'unix:${join(folder, 'nobody')}', connectTimeoutMs: 2000 });
})();
// As on a busy host, the deadline and a later timer are due together.
setTimeout(() => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1000), 1500);
setTimeout(() => {}, 2300);`);
  const { code, stderr } = node(folder, 'app.js');
  assert.is(code, 1);
  assert.match(stderr, /app\.js:3\n {2}await connect/);
  assert.match(stderr, /CONNECT_FAILED: connect ENOENT/);
  assert.ok(stderr.trim().split('\n').length <= 14 && stderr.length < 1500, stderr);
});

test('bundlers take the client in, for both kinds of modules', () => {
  if (!isBuilt()) return;
  const folder = application();
  const use = "connect({ address: 'unix:/nobody', connectTimeoutMs: 20 }).catch((error) => console.log(error.code, error instanceof SidelogError));";
  writeFileSync(join(folder, 'import.mjs'), `import { connect, SidelogError } from 'sidelog'; ${use}`);
  writeFileSync(join(folder, 'require.cjs'), `const { connect, SidelogError } = require('sidelog'); ${use}`);
  const alone = temporaryFolder();
  for (const source of ['import.mjs', 'require.cjs']) {
    for (const [format, file] of [['esm', 'out.mjs'], ['cjs', 'out.cjs']] as const) {
      const options = ['--bundle', '--platform=node', `--format=${format}`, `--outfile=${join(alone, file)}`, '--log-level=warning'];
      const { status, stderr: problems } = spawnSync(resolve('node_modules/.bin/esbuild'), [join(folder, source), ...options], { encoding: 'utf8' });
      assert.is(status, 0, problems);
      const { stdout, stderr } = node(alone, file);
      assert.is(stdout, 'CONNECT_FAILED true\n', `${source} as ${format}: ${stderr}`);
    }
  }
});

test('TypeScript finds the types in every module mode', () => {
  if (!isBuilt()) return;
  const source = `
    import { connect, ErrorCode, serve, SidelogError } from 'sidelog';
    import type { Client, EmbeddedSidecar, LogRecord, ProducerOptions, Receipt } from 'sidelog';
    // @ts-expect-error there is no default export
    import nothing from 'sidelog';
    export async function main(): Promise<void> {
      await using client: Client = await connect();
      const sidecar: EmbeddedSidecar = await serve({ dataDir: 'x', maxLogs: 5 });
      await sidecar.stop();
      const options: ProducerOptions = { name: 'x', compression: 'gzip' };
      const producer = client.producer('default', options);
      const more: boolean = producer.append({ value: 'x', headers: [['h', Buffer.from('x')]] });
      const receipt: Receipt = await client.produce('default', [{ value: null, key: Buffer.from('k') }], { expectedOffset: 1 });
      for await (const record of client.subscribe('default', { from: { position: 'p' } })) {
        const read: LogRecord = record;
        console.log(read.offset, read.value?.length, more, receipt.copies);
      }
      try {
        await client.logs.create('x', { durability: 'interval', intervalMs: 5 });
      } catch (error) {
        if (error instanceof SidelogError && error.code === ErrorCode.LOG_EXISTS) console.log(error.retriable, error.outcomeUnknown);
      }
      // @ts-expect-error there is no such option
      await connect({ adress: 'x' });
      // @ts-expect-error nor such a durability
      await client.logs.create('x', { durability: 'maybe' });
      // @ts-expect-error nor such a value
      producer.append({ value: 5 });
    }`;
  const common = { target: 'es2022', lib: ['es2022', 'esnext.disposable'], strict: true, noEmit: true, types: ['node'], typeRoots: [resolve('node_modules/@types')] };
  const modes = { commonjs: ['commonjs', 'node16', 'node18', 'preserve'], module: ['node20', 'nodenext', 'esnext'] } as const;
  for (const [type, modules] of Object.entries(modes)) {
    const folder = application(type as keyof typeof modes);
    writeFileSync(join(folder, 'app.ts'), source);
    for (const module of modules) {
      const resolution = module === 'esnext' ? { moduleResolution: 'bundler' } : {};
      writeFileSync(join(folder, 'tsconfig.json'), JSON.stringify({ compilerOptions: { ...common, ...resolution, module, skipLibCheck: module !== 'node16' }, include: ['app.ts'] }));
      const { code, stdout } = node(folder, resolve('node_modules/typescript/bin/tsc'), '-p', '.');
      assert.is(code, 0, `${module} in ${type}: ${stdout}`);
    }
  }
});

test.run();

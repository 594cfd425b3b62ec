// Bundles test files. The sources that several of them import become shared chunks.
import { readFileSync, rmSync, statSync } from 'node:fs';
import { resolve } from 'node:path';
import { build } from 'esbuild';
import { globSync } from '../support/glob.mjs';
import { sharingFiles } from './sharing.mjs';

const COUNTING_SUITE = resolve('test/support/counting-suite.ts');
/** Matches the expression, and not a type such as `typeof import('./a.ts')` or `import('./a.ts').Name`. */
const DYNAMIC_IMPORT = /(?<!typeof )\bimport\(('\.[^']+')\)(?!\.[A-Z])/g;
/** A chunk is named after its content. Another run may still be using one that this run does not need. */
const CHUNK_LIFETIME_MS = 24 * 3_600_000;

const countingSkips = {
  name: 'counting-skips',
  setup: ({ onResolve }) =>
    onResolve({ filter: /^uvu$/ }, ({ importer }) =>
      importer === COUNTING_SUITE ? undefined : { path: COUNTING_SUITE },
    ),
};

/**
 * Keeps the modules that the product loads on demand in the bundle. As separate chunks they would be read from disk
 * while simulated time advances, and a seed would no longer determine a run.
 */
const importingInPlace = {
  name: 'importing-in-place',
  setup: ({ onLoad }) =>
    onLoad({ filter: /\/src\/.*\.ts$/ }, ({ path }) => {
      const text = readFileSync(path, 'utf8');
      const contents = text.replace(DYNAMIC_IMPORT, 'Promise.resolve().then(() => require($1))');
      return contents === text ? undefined : { contents, loader: 'ts' };
    }),
};

function removeOldChunks() {
  for (const path of globSync('build/chunks', '')) {
    const writtenAtMs = statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? 0;
    if (writtenAtMs < Date.now() - CHUNK_LIFETIME_MS) rmSync(path, { force: true });
  }
}

/** `test/a/b.test.ts` becomes `build/test/a/b.test.mjs`. Returns the sources that can share a process. */
export async function bundle(sources) {
  removeOldChunks();
  const { metafile } = await build({
    entryPoints: sources,
    outdir: 'build',
    outbase: '.',
    bundle: true,
    platform: 'node',
    target: 'node20.19',
    format: 'esm',
    splitting: true,
    chunkNames: 'chunks/[hash]',
    metafile: true,
    packages: 'external',
    sourcemap: 'linked',
    sourcesContent: false,
    outExtension: { '.js': '.mjs' },
    define: { __SIDELOG_VERSION__: '"test"' },
    plugins: [countingSkips, importingInPlace],
    logLevel: 'warning',
  });
  return sharingFiles(sources, metafile.inputs);
}

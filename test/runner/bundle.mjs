// Bundles test files, each with the sources that it imports.
import { resolve } from 'node:path';
import { build } from 'esbuild';

const COUNTING_SUITE = resolve('test/support/counting-suite.ts');

const countingSkips = {
  name: 'counting-skips',
  setup: ({ onResolve }) =>
    onResolve({ filter: /^uvu$/ }, ({ importer }) =>
      importer === COUNTING_SUITE ? undefined : { path: COUNTING_SUITE },
    ),
};

/** `test/a/b.test.ts` becomes `build/test/a/b.test.mjs`. */
export async function bundle(sources) {
  await build({
    entryPoints: sources,
    outdir: 'build',
    outbase: '.',
    bundle: true,
    platform: 'node',
    target: 'node20.19',
    format: 'esm',
    packages: 'external',
    sourcemap: 'linked',
    sourcesContent: false,
    outExtension: { '.js': '.mjs' },
    define: { __SIDELOG_VERSION__: '"test"' },
    plugins: [countingSkips],
    logLevel: 'warning',
  });
}

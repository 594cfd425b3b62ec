// Builds the search and runs it in this process. main.ts has the arguments.
import { pathToFileURL } from 'node:url';
import { build } from 'esbuild';

const outfile = 'build/search/main.mjs';
await build({
  entryPoints: ['test/search/main.ts'],
  outfile,
  bundle: true,
  platform: 'node',
  target: 'node20.19',
  format: 'esm',
  packages: 'external',
  logLevel: 'warning',
});
await import(pathToFileURL(outfile).href);

// Builds the fuzzer and runs it: see main.ts for the arguments.
import { build } from 'esbuild';
import { spawnSync } from 'node:child_process';

const outfile = 'build/fuzz/main.mjs';
await build({
  entryPoints: ['test/fuzz/main.ts'], outfile, bundle: true, platform: 'node', target: 'node20.19', format: 'esm', packages: 'external',
  sourcemap: 'linked', define: { __SIDELOG_VERSION__: '"fuzz"' }, logLevel: 'warning',
});
const { status } = spawnSync(process.execPath, ['--enable-source-maps', '--no-turbo-fast-api-calls', outfile, ...process.argv.slice(2)], { stdio: 'inherit' });
process.exit(status ?? 1);

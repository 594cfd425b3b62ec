// Runs the checks of one platform. `.ci/long platforms.NAME` fetches what they need.
//
//   node test/platforms/run.mjs systemd|docker|compose|kubelet|runtimes
import { resolve } from 'node:path';
import { build } from 'esbuild';

const outfile = resolve(`build/platforms/${process.argv[2]}.mjs`);
const options = { bundle: true, platform: 'node', format: 'esm', packages: 'external' };
await build({ ...options, entryPoints: ['test/platforms/main.ts'], outfile });
await import(outfile);

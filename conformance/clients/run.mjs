// Judges our client libraries, and their planted faults: node conformance/clients/run.mjs [typescript|python|go]...
// `--verbose` tells how each fault was caught; `--timeout-scale N` is for a slow machine.
// `--case PATTERN` selects cases. `--seeds N` runs only the seeded cases, from a fresh seed or from `--seed`.
// `--capabilities` instead checks docs/reference/capabilities.md against the built server, and also accepts `http`.
import { spawn, spawnSync } from 'node:child_process';
import { build } from 'esbuild';

const checksCapabilities = process.argv.includes('--capabilities');
const ENTRY = checksCapabilities ? 'capabilities' : 'clients';
const BUNDLE = `build/conformance/${ENTRY}.mjs`;
// One case needs an address that is not loopback. A network namespace has one that nobody else can reach.
const FAR = '192.0.2.1';
const SET_UP = `ip link set lo up && ip addr add ${FAR}/32 dev lo && exec "$@"`;
const IN_NAMESPACE = ['--map-root-user', '--net', 'sh', '-c', SET_UP, 'sh'];

await build({
  entryPoints: [`conformance/selftest/${ENTRY}.ts`],
  outfile: BUNDLE,
  bundle: true,
  platform: 'node',
  format: 'esm',
  packages: 'external',
  logLevel: 'warning',
});
const argv = [BUNDLE, ...process.argv.slice(2)];
const child =
  !checksCapabilities && spawnSync('unshare', [...IN_NAMESPACE, 'true']).status === 0
    ? spawn('unshare', [...IN_NAMESPACE, process.execPath, ...argv, '--far', FAR], { stdio: 'inherit' })
    : spawn(process.execPath, argv, { stdio: 'inherit' });
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => child.kill(signal));
child.on('exit', (code) => process.exit(code ?? 1));

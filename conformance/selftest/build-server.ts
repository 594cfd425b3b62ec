// The test build of our server: the same sources, bundled with the fault disk in place of NodeDisk, a
// clock that hooks can move, an address that counts as far, and for the self-test also the named faults of
// server-mutants.ts patched in. Nothing of this is in a product build or in the sources themselves.
import { mkdirSync, renameSync, writeFileSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { bugs } from '../../test/planted/bugs.ts';
import { planting, PRELUDE } from '../../test/planted/plant.ts';
import type { Patch } from '../../test/planted/plant.ts';
import { WITHOUT_ASSERTIONS } from '../../test/planted/without-assertions.ts';
import { faultDiskPlugin } from './fault-disk-plugin.ts';
import { patches } from './server-mutants.ts';

const TEST_BUILD = 'build/conformance/sidelog-faults.cjs';
const MUTANT_BUILD = 'build/conformance/sidelog-mutants.cjs';

const SCENERY: readonly Patch[] = [
  {
    file: 'src/text/units.ts', find: 'export function isLoopback(host: string): boolean {',
    replace: "export function isLoopback(host: string): boolean {\n  if (host.replace('::ffff:', '') === process.env.SIDELOG_FAR && !MUT('far-is-near')) return false;",
  },
  // sidelog reads a PING behind max_inflight requests, which a server need not do. At the smallest limit, it does not.
  {
    file: 'src/wire/session/session.ts', find: '#isRequest(frame: FrameReader): boolean {',
    replace: '#isRequest(frame: FrameReader): boolean {\n    if (this.config.maxInflight === 1) return true;',
  },
];

const BANNER = `${PRELUDE}
globalThis.sidelogMutant = process.env.SIDELOG_MUTANT ?? '';
{
  const fs = require('node:fs'), now = Date.now;
  let read = 0, offset = 0;
  Date.now = () => {
    const real = now();
    if (process.env.SIDELOG_FAULTS && real - read > 20) {
      read = real;
      try {
        const faults = JSON.parse(fs.readFileSync(process.env.SIDELOG_FAULTS, 'utf8'));
        offset = faults.clockOffsetMs ?? 0;
        globalThis.sidelogMutant = faults.mutant ?? globalThis.sidelogMutant;
      } catch { offset = 0; }
    }
    return real + offset;
  };
}`;

export const SERVER_PATCHES: readonly Patch[] = [...bugs, WITHOUT_ASSERTIONS, ...SCENERY, ...patches];

/** Builds the server for tests of ordinary behavior, which need its hooks but none of the planted bugs. */
export function buildTestServer(root: string): Promise<string> {
  return buildServer(root, TEST_BUILD, SCENERY);
}

export function buildMutantServer(root: string): Promise<string> {
  return buildServer(root, MUTANT_BUILD, SERVER_PATCHES);
}

/** Rejects unless every patch has exactly one place in a source that the server loads. */
async function buildServer(root: string, path: string, changes: readonly Patch[]): Promise<string> {
  const { build } = await import('esbuild');
  const outfile = resolve(root, path);
  const { outputFiles } = await build({
    write: false, absWorkingDir: root, entryPoints: ['src/main.ts'], outfile, bundle: true, platform: 'node', target: 'node20.19', format: 'cjs', keepNames: true,
    define: { __SIDELOG_VERSION__: '"0.0.0-test"' }, banner: { js: BANNER }, plugins: [faultDiskPlugin(root), planting(changes, root)], logLevel: 'warning',
  });
  // Renamed into place: a server of another run may be reading the file.
  mkdirSync(dirname(outfile), { recursive: true });
  writeFileSync(`${outfile}.${process.pid}`, outputFiles[0]!.contents);
  renameSync(`${outfile}.${process.pid}`, outfile);
  return outfile;
}

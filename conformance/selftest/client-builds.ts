// The adapters of our three libraries as programs: once as the libraries are, and once with their planted faults.
import { execFile } from 'node:child_process';
import { cpSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join, relative, resolve } from 'node:path';
import { promisify } from 'node:util';
import { build } from 'esbuild';
import { located, plant, planting } from '../../test/planted/plant.ts';
import type { Program } from '../clients/adapter.ts';
import type { ClientFault } from '../clients/faults/fault.ts';
import { goFaults } from '../clients/faults/go.ts';
import { GO_HELPERS, GO_LIBRARY } from '../clients/faults/go-source.ts';
import { PYTHON_HELPERS, PYTHON_LIBRARY, pythonFaults } from '../clients/faults/python.ts';
import { typescriptFaults } from '../clients/faults/typescript.ts';

const ADAPTERS = 'conformance/clients/adapters';
const OUT = resolve('build/conformance/clients');

export interface Library {
  readonly faults: readonly ClientFault[];
  /** With these faults, each of which is on while SIDELOG_FAULT has its name. */
  build(faults: readonly ClientFault[]): Promise<Program>;
}

/** An empty folder for a build. */
function folderFor(language: string, faults: readonly ClientFault[]): string {
  const folder = join(OUT, faults.length === 0 ? language : `${language}-faults`);
  rmSync(folder, { recursive: true, force: true });
  mkdirSync(folder, { recursive: true });
  return folder;
}

function planted(faults: readonly ClientFault[], file: string): string {
  return plant(faults, file, readFileSync(file, 'utf8'), (problem) => {
    throw new Error(problem);
  });
}

export async function buildTypeScript(
  faults: readonly ClientFault[],
  folder = folderFor('typescript', faults),
): Promise<Program> {
  const outfile = join(folder, 'adapter.cjs');
  await build({
    entryPoints: [`${ADAPTERS}/typescript.ts`],
    outfile,
    bundle: true,
    platform: 'node',
    target: 'node20.19',
    logLevel: 'error',
    banner: { js: 'globalThis.MUT = (name) => process.env.SIDELOG_FAULT === name;' },
    plugins: [planting(faults)],
  });
  return { command: [process.execPath, outfile] };
}

async function buildPython(written: readonly ClientFault[]): Promise<Program> {
  const faults = located(written);
  const folder = folderFor('python', faults);
  cpSync(PYTHON_LIBRARY, join(folder, 'sidelog'), { recursive: true });
  for (const file of new Set(faults.map((fault) => fault.file))) {
    const copy = join(folder, 'sidelog', relative(PYTHON_LIBRARY, file));
    writeFileSync(copy, planted(faults, file) + PYTHON_HELPERS);
  }
  // The import compiles it once for all cases. `python3` may be a script that takes longer than a case.
  const script = 'import sys; sys.dont_write_bytecode = False; import sidelog; print(sys.executable)';
  const { stdout } = await promisify(execFile)('python3', ['-c', script], { cwd: folder });
  return { command: [stdout.trim(), `${ADAPTERS}/python.py`], env: { PYTHONPATH: folder } };
}

async function buildGo(written: readonly ClientFault[]): Promise<Program> {
  const faults = located(written);
  const folder = folderFor('go', faults);
  for (const part of [GO_LIBRARY, `${ADAPTERS}/go`]) cpSync(part, join(folder, part), { recursive: true });
  writeFileSync(join(folder, GO_LIBRARY, 'faults.go'), GO_HELPERS);
  for (const file of new Set(faults.map((fault) => fault.file))) {
    writeFileSync(join(folder, file), planted(faults, file).replace(/MUT\('(.+?)'\)/g, 'MUT("$1")'));
  }
  const program = join(folder, 'adapter');
  const cwd = join(folder, ADAPTERS, 'go');
  await promisify(execFile)('go', ['build', '-buildvcs=false', '-o', program], { cwd });
  return { command: [program] };
}

export const LIBRARIES: Readonly<Record<string, Library>> = {
  typescript: { faults: typescriptFaults, build: buildTypeScript },
  python: { faults: pythonFaults, build: buildPython },
  go: { faults: goFaults, build: buildGo },
};

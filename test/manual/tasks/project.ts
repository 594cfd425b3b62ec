// Builds the project that a reader gets by copying a guide's code blocks into the files that they name.
import { appendFileSync, existsSync, symlinkSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import * as assert from 'uvu/assert';
import { CACHE } from '../../../.ci/cache.mjs';
import { blocksOf, readersFolder, runScript } from '../../support/manual.ts';
import { skipUnless } from '../../support/sidecar.ts';

const TOOLS = join(CACHE, 'task-guides');
const MYPY = join(CACHE, 'python-tools/bin/mypy');
const MODULES = {
  '@opentelemetry': join(TOOLS, 'node_modules/@opentelemetry'),
  '@types': resolve('node_modules/@types'),
  tsx: join(TOOLS, 'node_modules/tsx'),
  vitest: join(CACHE, 'test-runners/node_modules/vitest'),
};
const TSC_FLAGS = '--noEmit --strict --skipLibCheck --module nodenext --target es2022 --types node';

export const TYPESCRIPT = {
  name: 'ts',
  extension: 'ts',
  run: 'node --import tsx',
  typeCheck: `'${resolve('node_modules/.bin/tsc')}' ${TSC_FLAGS} *.ts`,
};
export const PYTHON = {
  name: 'python',
  extension: 'py',
  run: `'${TOOLS}/python/bin/python'`,
  typeCheck: `MYPYPATH=$PYTHONPATH '${MYPY}' --strict --follow-imports silent *.py`,
};

export function hasTools() {
  const paths = [join(TOOLS, 'fetched'), MODULES.vitest, MYPY];
  return skipUnless(
    paths.every(existsSync),
    'the packages for the guides are missing; .ci/long fetches them',
  );
}

export class Project {
  readonly folder = readersFolder();

  constructor() {
    writeFileSync(join(this.folder, 'package.json'), '{"type":"module"}');
    for (const [name, path] of Object.entries(MODULES)) {
      symlinkSync(path, join(this.folder, 'node_modules', name));
    }
  }

  append(file, code) {
    appendFileSync(join(this.folder, file), code);
  }

  /** The first line of each block is a comment with the name of its file. */
  copy(blocks) {
    for (const block of blocks) this.append(/^(?:\/\/|#) (\S+)\n/.exec(block)[1], block);
  }

  /** Resolves with the output of a shell script, which must succeed. */
  async run(script, variables = {}) {
    const env = { PYTHONPATH: resolve('clients/python'), NO_COLOR: '1', ...variables };
    const { code, stdout, stderr } = await runScript(script, this.folder, env);
    assert.is(code, 0, stdout + stderr);
    return stdout;
  }
}

export function guideBlocks(guide, language, heading = '') {
  return blocksOf(`docs/guides/${guide}.md`, language.name, heading);
}

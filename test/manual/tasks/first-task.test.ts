// Runs the first example of docs/guides/tasks.md with only the project's own packages.
import { resolve } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { serve } from '../../support/in-process.ts';
import { endAll, hasProgram, skipUnless } from '../../support/sidecar.ts';
import { guideBlocks, Project, PYTHON, TYPESCRIPT } from './project.ts';

const test = suite('manual/tasks/first-task');
test.after.each(endAll);

test('a TypeScript worker runs the first job of a Python app', async () => {
  if (!skipUnless(hasProgram('python3'), 'it needs python3')) return;
  const project = new Project();
  for (const language of [TYPESCRIPT, PYTHON]) {
    project.copy([
      guideBlocks('tasks', language)[0],
      ...guideBlocks('tasks', language, 'Enqueue and run a job'),
    ]);
  }
  const script = `
    '${resolve('node_modules/.bin/esbuild')}' tasks.ts worker.ts --outdir=.
    node worker.js &
    python3 app.py`;
  assert.is(await project.run(script, { SIDELOG_TO: (await serve()).address }), 'Hello, world\n');
});

test.run();

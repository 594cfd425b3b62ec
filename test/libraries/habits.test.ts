import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { execute } from './examples/foreign.ts';
import { serve } from '../support/in-process.ts';
import { endAll, hasProgram, skipUnless } from '../support/sidecar.ts';
import { LIBRARIES } from './support.ts';

const test = suite('libraries/habits');
test.after(endAll);

test('the Python library keeps its earlier ways of use, survives fork(), and refuses bad arguments', async () => {
  if (!skipUnless(hasProgram('python3'), 'it needs python3')) return;
  const env = { SIDELOG_TO: (await serve()).address, PYTHONPATH: LIBRARIES };
  const { code, stderr } = await execute(['python3', '-B', 'test/libraries/habits.py'], { env });
  assert.is(code, 0, stderr);
  assert.match(stderr, /^Ran [1-9]/m);
});

test.run();

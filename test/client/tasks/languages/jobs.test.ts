// Inputs and results pass between the TypeScript and Python libraries.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { skipUnlessInstalled } from '../../../support/sidecar.ts';
import { drain, failureOf, stopAll } from '../queues.ts';
import { startBoth, VALUES } from './both.ts';

const test = suite('client/tasks/languages/jobs');
test.after.each(stopAll);

test('each language runs the jobs of the other and reads its results', async () => {
  if (!skipUnlessInstalled('python3')) return;
  const { queue, echo, python } = await startBoth();
  const ids = (await python('enqueue', 'echo', VALUES, {})).map(({ id }) => id);
  await drain(queue);
  assert.equal(await python('results', ids), VALUES);
  const jobs = await echo.enqueueMany([...VALUES, undefined]);
  await python('work');
  const expected = [...VALUES.map((value) => value ?? undefined), undefined];
  assert.equal(await Promise.all(jobs.map(({ id }) => echo.result(id))), expected);
  assert.match((await failureOf(python('enqueue_nan'))).stderr, 'must be JSON');
});

test.run();

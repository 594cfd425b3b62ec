// The table of scenarios in Python's test mode.
import { suite } from 'uvu';
import { stopAll } from '../queues.ts';
import { checkPython } from './runs.ts';

const test = suite('client/tasks/scenarios/python-test-mode');
test.after.each(stopAll);

for (const style of ['threads', 'asyncio'])
  test(`Python with ${style} follows the table`, () => checkPython(null, style));

test.run();

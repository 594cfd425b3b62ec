// The table of scenarios in the test modes of both languages.
import { suite } from 'uvu';
import { stopAll } from '../queues.ts';
import { checkPython, checkTypeScript } from './runs.ts';

const test = suite('tasks/scenarios/test-mode');
test.after.each(stopAll);

test('TypeScript follows the table', () => checkTypeScript(null));
for (const style of ['threads', 'asyncio'])
  test(`Python with ${style} follows the table`, () => checkPython(null, style));

test.run();

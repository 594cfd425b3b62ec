// The table of scenarios in TypeScript's test mode.
import { suite } from 'uvu';
import { stopAll } from '../queues.ts';
import { checkTypeScript } from './runs.ts';

const test = suite('client/tasks/scenarios/test-mode');
test.after.each(stopAll);

test('TypeScript follows the table', () => checkTypeScript(null));

test.run();

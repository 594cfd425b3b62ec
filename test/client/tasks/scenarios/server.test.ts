// The table of scenarios with the workers of both languages.
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import { CACHE } from '../../../../.ci/cache.mjs';
import { skipUnless } from '../../../support/skip.ts';
import { start, stopAll } from '../queues.ts';
import { checkPython, checkTypeScript } from './runs.ts';

const PYTHON_WITH_GEVENT = join(CACHE, 'python-tools/bin/python');

const test = suite('client/tasks/scenarios/server');
test.after.each(stopAll);

const newServer = async () => (await start()).server.address;

test('TypeScript follows the table', async () => checkTypeScript(await newServer()));
for (const style of ['threads', 'asyncio'])
  test(`Python with ${style} follows the table`, async () => checkPython(await newServer(), style));

test('Python with gevent follows the table', async () => {
  if (!skipUnless(existsSync(PYTHON_WITH_GEVENT), 'gevent is missing; .ci/run fetches it')) return;
  await checkPython(await newServer(), 'gevent', PYTHON_WITH_GEVENT);
});

test.run();

// A push runs the jobs of a task queue.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { json } from 'node:stream/consumers';
import { suite } from 'uvu';
import { Queue } from '../../../../src/client/client.ts';
import { serve } from '../../../support/in-process.ts';
import { endAll } from '../../../support/sidecar.ts';

const test = suite('client/tasks/interfaces/push');
test.after(endAll);

test('a push runs a task, and its response is the result', async () => {
  const app = createServer(async (request, response) => {
    const { task, 'sidelog-key': key } = request.headers;
    response.setHeader('content-type', 'application/json');
    response.end(JSON.stringify({ task, key, input: await json(request) }));
  });
  await once(app.listen(0, '127.0.0.1').unref(), 'listening');
  const push = `--push=billing/tasks=http://127.0.0.1:${app.address().port}/tasks`;
  const { address } = await serve({ args: [push, '--push-option=billing/tasks.keepHeaders=task'] });
  const queue = new Queue('billing', { connection: address, resultsMs: 3_600_000 });
  const invoice = queue.task('invoice', () => undefined);
  await queue.setup();
  const { id } = await invoice.enqueue({ order: 7 }, { key: 'acme' });
  assert.deepEqual(await invoice.result(id), { task: 'invoice', key: 'acme', input: { order: 7 } });
  await queue.close();
});

test.run();

// Streams that are logs: the warning before --max-logs, and which of them a restart opens.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { serve } from '../support/in-process.ts';
import { endAll, until } from '../support/sidecar.ts';

const test = suite('http/many-streams');
test.after.each(endAll);

async function send({ address }, method, path, headers = {}) {
  const response = await fetch(`http://${address}${path}`, { method, headers });
  return { status: response.status, text: await response.text() };
}

const statusOf = async (server) => JSON.parse((await send(server, 'GET', '/status')).text);

test('status, metrics and the server log warn before --max-logs is reached', async () => {
  const server = await serve({ args: ['--max-logs', '5'] });
  const notesAfter = async (method, ...names) => {
    for (const name of names) assert.ok((await send(server, method, `/v1/stream/${name}`)).status < 300);
    return (await statusOf(server)).notes.join();
  };
  assert.is(await notesAfter('PUT', 'a', 'b'), '');
  assert.match(await notesAfter('PUT', 'c'), '4 logs exist, and --max-logs allows 5');
  assert.match((await send(server, 'GET', '/metrics')).text, '\nsidelog_logs_limit_used_ratio 0.8\n');
  await until(() => server.output.stderr.includes('log limit almost reached'));
  assert.match(await notesAfter('PUT', 'd'), 'new logs are refused');
  await until(() => server.output.stderr.includes('log limit reached'));
  assert.is(await notesAfter('DELETE', 'a', 'b'), '');
  assert.is(server.output.stderr.match(/"log limit/g).length, 2);
});

test('a restart opens an expiring stream that has a group', async () => {
  const first = await serve();
  await send(first, 'PUT', '/v1/stream/jobs', { 'stream-ttl': '1000' });
  await send(first, 'GET', '/v1/logs/jobs/records?wait=2s');
  assert.is((await send(first, 'PUT', '/v1/logs/jobs/groups/mail')).status, 201);
  await first.end();
  const second = await serve({ dataDir: first.dataDir });
  await until(async () => (await statusOf(second)).groups.length === 1);
});

test.run();

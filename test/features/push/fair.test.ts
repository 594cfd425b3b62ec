// The settings `fair` and `maxHeldPerKey` of a push.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { App, cleanUp, pushing } from './app.ts';

const test = suite('push/fair');
test.after.each(cleanUp);

const jobsOf = (key: string, count: number) => Array(count).fill({ key, value: key });

test("a fair push sends another tenant's job before the rest of a backlog", async () => {
  const app = await App.start(() => {});
  const { client } = await pushing(app.url, ['fair=true', 'parallel=2']);
  await client.produce('jobs', [...jobsOf('bulk', 100), ...jobsOf('other', 1)]);
  assert.equal((await app.waitFor(2)).map(({ body }) => body).sort(), ['bulk', 'other']);
});

test('a tenant whose requests hang stays within its limit, and a restart applies new settings', async () => {
  const app = await App.start(({ body }, response) => body === 'other' && response.end());
  const { client, server } = await pushing(app.url, ['maxHeldPerKey=2']);
  await client.produce('jobs', [...jobsOf('bulk', 100), ...jobsOf('other', 20)]);
  assert.is((await app.waitFor(22)).filter(({ body }) => body === 'bulk').length, 2);

  await client.groups.alter('jobs', 'mail', { fair: true });
  await server.end('SIGKILL');
  const restarted = await pushing(app.url, ['maxHeldPerKey=0'], [], server.dataDir);
  await restarted.statusWhen(({ openRequests }) => openRequests > 2);
  const { fair, maxHeldPerKey } = await restarted.group();
  assert.equal({ fair, maxHeldPerKey }, { fair: true, maxHeldPerKey: 0 });
});

test("one tenant's 503 responses slow only that tenant", async () => {
  const app = await App.start(({ body }, response) =>
    response.writeHead(body === 'broken' ? 503 : 200).end(),
  );
  const { client, statusWhen } = await pushing(app.url, ['fair=true']);
  await client.produce('jobs', jobsOf('broken', 100));
  assert.is((await statusWhen(({ state }) => state === 'backing-off')).concurrency, 8);
  await client.produce('jobs', jobsOf('other', 50));
  assert.ok((await statusWhen(({ done }) => done === 50)).failed < 50);
});

test.run();

// This client and command line against a server that has groups, but cannot alter them or snooze.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect, JobError } from '../../../src/client/client.ts';
import { proxyWithoutFeatures } from '../../libraries/missing-features.ts';
import { endAll, run, serve } from '../../support/sidecar.ts';
import { failureOf } from './support.ts';

const test = suite('client/groups/older-server');
test.after(endAll);

test('what it has works, what it lacks is refused in words, and a snooze becomes a delay', async () => {
  const { address } = await proxyWithoutFeatures((await serve()).address, 'jobs');
  const client = await connect(address);
  await client.logs.create('bulk');
  assert.is((await run(['group', 'create', 'bulk', 'g', '--attempts', '3', '--to', address])).code, 0);
  assert.equal(await client.groups.create('default', 'g', { leaseMs: 3_000 }), { created: true });
  for (const log of ['bulk', 'default']) await client.produce(log, { value: log });

  const [{ token }] = await client.claim('default', 'g', { name: 'w1' });
  const lacking = [
    client.groups.pause('default', 'g'),
    client.groups.create('default', 'h', { maxHeld: 1 }),
    client.groups.describeJob('default', 'g', 0),
    client.settle('default', 'g', { token, action: 'snooze' }),
    client.extend('default', 'g', token, { leaseMs: 1_000 }),
  ];
  for (const { code } of await Promise.all(lacking.map(failureOf))) assert.is(code, 'UNSUPPORTED_FEATURE');
  assert.is(await client.settle('default', 'g', { token, action: 'release' }), 'ok');

  const seen = [];
  const handler = (_, { log, attempt }) => {
    if (seen.push(`${log} ${attempt}`) === 2) throw new JobError('later', { action: 'snooze', delayMs: 1 });
  };
  const onError = ({ code }) => seen.push(code);
  await client.work(['default', 'bulk'], 'g', handler, { untilEmpty: true, onError });
  assert.equal(seen, ['default 1', 'bulk 1', 'UNSUPPORTED_FEATURE', 'bulk 2']);
  const { done, paused, workers } = await client.groups.describe('bulk', 'g');
  assert.equal([done, paused, workers], [1, false, []]);
  assert.is((await run(['group', 'delete', 'bulk', 'g', '--to', address])).code, 0);
  await client.close();
});

test.run();

// An attempt whose job has the mark of a later attempt, while its worker still considers the lease valid.
import { setTimeout } from 'node:timers/promises';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { LEASE_MS_MIN } from '../../../../src/wire/groups/groups.ts';
import { readAll } from '../../../support/clients.ts';
import { serve } from '../../../support/sidecar.ts';
import { admin, eventually, JOURNAL, testEachLanguage } from './app.ts';

const test = suite('client/tasks/faults/superseded');

testEachLanguage(test, 'an attempt that is unaware of its successor starts no further step', async (apps) => {
  const server = await serve();
  const app = await apps.start(server, { maxAttempts: 1 });
  app.begin('work');
  const job = await apps.runUntil(app, 'first', 'after charge');
  await admin(server, async (client) => {
    const [{ key, value }] = await readAll(client, JOURNAL);
    const { fence, logUid } = JSON.parse(value);
    await client.produce(JOURNAL, { key, value: JSON.stringify({ seq: 2, fence: fence + 1, logUid }) });
  });
  // An attempt trusts its last response for the duration of the shortest lease.
  await setTimeout(2 * LEASE_MS_MIN);
  job.resume();
  await eventually(() => apps.valuesAt(job.order, 'exit').length > 0);
  assert.equal(apps.valuesAt(job.order, 'in mail'), []);
});

test.run();

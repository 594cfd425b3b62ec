// The log settings that CREATE_LOG cannot carry, and those that `logs.ensure` cannot change.
import { once } from 'node:events';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { withClient } from '../support/clients.ts';
import { serve } from '../support/in-process.ts';
import { endAll } from '../support/sidecar.ts';

const test = suite('log settings');
test.after.each(endAll);

test('the settings of one log create an equal log, and an invalid budget creates none', async () => {
  await withClient((await serve()).address, async ({ logs }) => {
    const given = { budgetBytes: 2 ** 21, dropRead: true, keyIndex: true, idempotencyWindowMs: 5_000 };
    await logs.create('a', given);
    const settings = await logs.settings('a');
    assert.equal(settings, { ...settings, ...given });
    await logs.create('b', settings);
    assert.equal(await logs.settings('b'), settings);
    assert.instance(await logs.create('c', { budgetBytes: 5 }).catch((error) => error), TypeError);
    assert.equal(await logs.list({ prefix: 'c' }), []);
  });
});

test('ensure warns of a setting that differs and cannot be changed', async () => {
  await withClient((await serve()).address, async ({ logs }) => {
    await logs.create('a', { durability: 'memory' });
    const refusal = await logs.ensure('a', { durability: 'fsync' }).catch((error) => error);
    assert.match(refusal.message, 'exists with the durability memory');
    const warned = once(process, 'warning');
    await logs.ensure('a', { durability: 'memory' });
    await logs.ensure('a', { segmentBytes: 2 ** 21 });
    assert.match((await warned)[0].message, /^segmentBytes is ignored because the log a exists/);
  });
});

test.run();

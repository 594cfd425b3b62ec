// Removing the fence of a log.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import type { SidelogError } from '../../src/client/client.ts';
import { withClient } from '../support/clients.ts';
import { serve } from '../support/in-process.ts';
import { endAll, temporaryFolder } from '../support/sidecar.ts';

const test = suite('serve/unfence');
test.after.each(endAll);

const outcome = (request: Promise<unknown>): Promise<string> =>
  request.then(
    () => 'ok',
    ({ code, detail }: SidelogError) => `${code} ${detail.fence}`,
  );

test('a lifted fence admits only appends without a token, across a restart, until a higher one is set', async () => {
  const dataDir = temporaryFolder();
  const first = await serve({ dataDir });
  await withClient(first.address, async (client) => {
    await client.fence('default', 5);
    assert.equal(await client.logs.unfence('default'), { highestToken: 5 });
    assert.equal(await client.logs.unfence('default'), { highestToken: 5 });
  });
  await first.end();
  await withClient((await serve({ dataDir })).address, async (client) => {
    const append = (fence: number) => outcome(client.produce('default', [{ value: 'a' }], { fence }));
    const fence = (token: number) => outcome(client.fence('default', token));
    assert.is((await client.logs.describe('default')).fence, 0);
    assert.equal([await append(0), await append(4), await append(5)], ['ok', 'FENCED 0', 'FENCED 0']);
    assert.equal([await fence(4), await fence(5), await fence(6)], ['FENCED 5', 'FENCED 5', 'ok']);
    assert.equal([await append(0), await append(6)], ['FENCED 6', 'ok']);
  });
});

test.run();

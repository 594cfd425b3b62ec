// `log trim LOG end` removes the records of a small log from the disk.
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../src/client/client.ts';
import { serve } from '../support/in-process.ts';
import { endAll, until } from '../support/sidecar.ts';

const test = suite('cli/trim-erases');
test.after(endAll);

function isOnDisk(dataDir: string, text: string): boolean {
  const names = readdirSync(dataDir, { recursive: true, encoding: 'utf8' });
  try {
    const segments = names.filter((name) => name.endsWith('.seg'));
    return segments.some((name) => readFileSync(join(dataDir, name)).includes(text));
  } catch {
    // A segment was deleted after the listing. The caller asks again.
    return true;
  }
}

test('the records leave the disk, whether or not the log receives another one', async () => {
  const { address, dataDir } = await serve();
  const client = await connect({ address });
  try {
    for (const log of ['idle', 'busy']) {
      await client.logs.create(log);
      await client.produce(log, { value: `erased-${log}` });
      assert.ok(isOnDisk(dataDir, `erased-${log}`));
      await client.logs.trim(log, 1);
    }
    await client.produce('busy', { value: 'later' });
    await until(() => !isOnDisk(dataDir, 'erased-'), 20_000);
    const { records } = await client.fetch('busy', { from: { offset: 1 } });
    assert.equal(
      records.map(({ value }) => String(value)),
      ['later'],
    );
  } finally {
    await client.close();
  }
});

test.run();

// `sidelog backup` and `restore` of a log with scheduled records, while its server releases them.
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../../src/client/client.ts';
import { run, serve } from '../../support/in-process.ts';
import { endAll, temporaryFolder, until } from '../../support/sidecar.ts';
import { YEAR } from './support.ts';

const test = suite('scheduled records: backups');
test.after(endAll);

test('a restored log gets every record that was accepted before the backup, and keeps ids and keys', async () => {
  const folder = temporaryFolder();
  const [backup, restored] = [join(folder, 'backup'), join(folder, 'restored')];
  const server = await serve();
  let client = await connect(server.address);
  const later = { at: Date.now() + YEAR, idempotencyKey: 'later' };
  const receipt = await client.schedule('default', { value: 'later' }, later);
  const values = Array.from({ length: 400 }, (_, i) => `${i}`);
  await Promise.all(values.map((value, i) => client.schedule('default', { value }, { afterMs: 5 * i })));
  assert.is((await run(['backup', backup, '--data-dir', server.dataDir])).code, 0);
  await client.close();
  await server.end();
  assert.is((await run(['restore', backup, '--data-dir', restored])).code, 0);

  client = await connect((await serve({ dataDir: restored })).address);
  await until(async () => (await client.schedules.describe('default')).pending === 1);
  const { records } = await client.fetch('default');
  assert.equal([...new Set(records.map(({ value }) => `${value}`))].sort(), values.sort());
  assert.equal(await client.schedule('default', { value: 'later' }, later), { ...receipt, duplicate: true });
  assert.is(await client.schedules.run('default', receipt.firstId), 'ok');
  const next = await client.fetch('default', { from: { offset: records.length }, maxWaitMs: 10_000 });
  assert.is(`${next.records[0].value}`, 'later');
  await client.close();
});

test.run();

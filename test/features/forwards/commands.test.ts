// The commands that can cost a forward its backlog say so first.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { withClient } from '../../support/clients.ts';
import { run, serve } from '../../support/in-process.ts';
import { endAll, freeAddress } from '../../support/sidecar.ts';
import { forwardFlags, LOG, produce, series } from './processes.ts';

const test = suite('commands around a forward');
test.after.each(endAll);

async function edgeWithBacklog() {
  const args = forwardFlags(await freeAddress());
  const edge = await serve({ args });
  await produce(edge.address, series('a', 0, 3));
  return { edge, args };
}

test('forget asks about the position that it deletes, when the name now belongs to another log', async () => {
  const { edge, args } = await edgeWithBacklog();
  await edge.end();
  const moved = [...args, '--forward-option', `${LOG}.log=new`];
  const { address } = await serve({ dataDir: edge.dataDir, args: moved });
  const forget = (...more) => run(['forward', 'forget', LOG, '--to', address, ...more]);
  assert.match((await forget()).stderr, /3 records of log "orders".*--yes/);
  assert.is(JSON.parse((await forget('--yes')).stdout).log, LOG);
  assert.match((await forget('--yes')).stderr, 'in its settings');
});

test('log delete names unsent records and backlogs, and undelete names --as', async () => {
  const { address } = (await edgeWithBacklog()).edge;
  const command = (...words) => run([...words, '--to', address]);
  await withClient(address, (client) => client.groups.create(LOG, 'mail'));
  const { code, stdout, stderr } = await command('log', 'delete', LOG);
  assert.equal([code, Object.keys(JSON.parse(stdout))], [0, ['log', 'logUid', 'undelete']]);
  assert.match(stderr, /3 records that forward orders has not sent.*3 records that group mail/);
  await command('log', 'create', LOG);
  assert.match((await command('log', 'undelete', JSON.parse(stdout).logUid)).stderr, '--as');
});

test('the commands of a forward whose log is deleted advise undelete, not a log without a budget', async () => {
  const { address } = (await edgeWithBacklog()).edge;
  await withClient(address, (client) => client.logs.delete(LOG));
  for (const verb of ['wait', 'skip']) {
    const { code, stderr } = await run(['forward', verb, LOG, '--to', address]);
    assert.is(code, 1);
    assert.match(stderr, /^sidelog: orders was deleted: .*log undelete.*empty buffer\n$/);
  }
});

test.run();

// What depends on the active version: a node that does not know it yet, and commands that raise it.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { keepIdentity, readIdentity } from '../../src/node/identity.ts';
import { NodeDisk } from '../../src/segment/disk/node-disk.ts';
import { send } from '../http/support.ts';
import { TestCluster } from '../support/cluster.ts';
import { endAll, run, serve, temporaryFolder, until } from '../support/sidecar.ts';

const test = suite('cluster/active-version');
test.after.each(endAll);

test('a node that is joining never acknowledges a repeated Idempotency-Key as new', async () => {
  const { nodes } = await TestCluster.start(3);
  const [first, , replaced] = nodes;
  const append = (address) =>
    send(`http://${address}/v1/logs/default/records`, 'POST', { value: 'a' }, { 'Idempotency-Key': 'k' });
  await until(async () => (await append(first.address)).status === 200);
  await replaced.end();
  replaced.wipe();
  replaced.spawn();

  const statuses = new Set();
  const requests = [];
  const repeat = async () => {
    const answer = await append(replaced.address).catch(() => null);
    if (answer?.status === 200) statuses.add(answer.headers.get('idempotency-status'));
  };
  await until(() => {
    requests.push(repeat());
    return statuses.has('duplicate');
  }, 60_000);
  await Promise.all(requests);

  assert.equal([...statuses], ['duplicate']);
  assert.is((await send(`http://${first.address}/v1/logs/default/records?from=0`)).json.records.length, 1);
});

test('a refused command keeps the active version, and one that raises it says so once', async () => {
  const dataDir = temporaryFolder();
  await (await serve({ dataDir })).end();
  const disk = new NodeDisk(dataDir, 'mirror');
  await keepIdentity(disk, { ...(await readIdentity(disk)), activeVersion: 2 });
  const { address } = await serve({ dataDir });
  const sidelog = (line) => run([...line.split(' '), '--to', address]);
  const activeVersion = async () => (await readIdentity(disk)).activeVersion;
  assert.is((await send(`http://${address}/v1/logs/default/groups/mail`, 'PUT', {})).status, 201);
  await sidelog('produce default a');

  for (const refused of ['job cancel default mail 7', 'job retry default mail 0']) {
    const { code, stderr } = await sidelog(refused);
    assert.equal([refused, code, await activeVersion()], [refused, 1, 2]);
    assert.not.match(stderr, 'downgrade');
  }

  assert.match((await sidelog('group pause default mail')).stderr, /rose from 2 to 3: .*no longer downgrade/);
  assert.is(await activeVersion(), 3);
  assert.not.match((await sidelog('group resume default mail')).stderr, 'downgrade');
});

test.run();

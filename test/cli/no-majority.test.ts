// What the last of three nodes, and the commands that use it, say.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { TestCluster } from '../support/cluster.ts';
import { run } from '../support/in-process.ts';
import { endAll, until } from '../support/sidecar.ts';

const test = suite('cli/no-majority');
let cluster: TestCluster;

const ask = (...args) => run([...args, '--to', cluster.nodes[0].address]);
const linesWith = (text) => cluster.nodes[0].log.split('\n').filter((line) => line.includes(text));

test.before(async () => {
  cluster = await TestCluster.start(3);
  await ask('cluster', 'status', '--wait', '25s');
  await Promise.all(cluster.nodes.slice(1).map((node) => node.end('SIGKILL')));
});
test.after(endAll);

test('one error says that writes have stopped', async () => {
  const line = JSON.parse(await until(() => linesWith('"majority lost"')[0], 20_000));
  assert.equal([line.level, line.logs, line.notHeard], ['error', '$cluster, default', 'n2, n3']);
  assert.match(line.remedy, 'start those nodes');
});

test('produce and bench name the cause, and cluster status suggests no removal', async () => {
  const [produced, status, bench] = await Promise.all([
    ask('produce', 'default', 'x', '--timeout', '500ms'),
    ask('cluster', 'status'),
    ask('bench', '--duration', '10ms'),
  ]);
  assert.is(produced.code, 1);
  assert.match(produced.stderr, /TIMED_OUT.*no majority: n\d, n\d down.*bring one of them back/);
  assert.not.match(status.stdout, 'cluster remove');
  assert.is(bench.code, 1);
  assert.match(bench.stderr, /no majority: n\d, n\d down/);
});

test('one line says that writes resume', async () => {
  await cluster.nodes[1].start();
  await until(() => linesWith('majority is back').length > 0, 20_000);
  assert.equal([linesWith('"majority lost"').length, linesWith('majority is back').length], [1, 1]);
});

test.run();

// A server closes its port before it stops its node, so the leader hears no further acknowledgements.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { records } from '../../replica/support.ts';
import { Cluster, LOG } from './cluster.ts';

const test = suite('raft/driver/shutdown');

/** The least time that a server allows for closing its logs. It is shorter than an election timeout. */
const CLOSE_MS = 500;

test('a leader with an uncommitted entry stops in time, and does not acknowledge the entry', async () => {
  const { cluster, leader } = await Cluster.led();
  const client = await leader.connect();
  const committed = client.sendProduce(LOG, records('committed'));
  await cluster.converge();
  await cluster.advance(100);
  cluster.isolate(leader.number);
  const undecided = client.sendProduce(LOG, records('undecided'));
  await cluster.settle();

  let isStopped = false;
  void leader.world!.node.stop(CLOSE_MS).then(() => (isStopped = true));
  await cluster.until('the leader to stop', () => isStopped, CLOSE_MS / 2);
  assert.equal(
    [client.produced(committed)?.code, client.produced(undecided)?.code],
    ['OK', 'LEADERSHIP_LOST'],
  );

  leader.crash({ keep: 'none' });
  await cluster.elect();
  cluster.heal();
  await leader.start(true);
  await cluster.converge();
  assert.equal(await leader.values(), ['0:committed']);
  await cluster.stop();
});

test.run();

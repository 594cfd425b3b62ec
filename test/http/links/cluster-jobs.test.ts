// Links to jobs on three nodes.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { TestCluster } from '../../support/cluster.ts';
import { endAll } from '../../support/sidecar.ts';
import { createQueue, end, eventsOf, RESET } from './job-support.ts';
import { Events, linkFlags } from './support.ts';

const test = suite('http/links/cluster-jobs');
test.after(endAll);

test('every node serves a link, and makes an EventSource retry while there is no quorum', async () => {
  const cluster = await TestCluster.start(3, { args: () => linkFlags() });
  const nodes = cluster.nodes.map((node) => node.server);
  const queue = await createQueue('chat', nodes[0]);
  await queue.createJournal();
  await queue.emit(0, RESET, '1');
  const readers = await Promise.all(nodes.map((node) => new Events(queue.link(0, node)).sees(/data:1/)));
  await queue.emit(0, '2');
  await queue.complete();
  for (const events of readers) assert.equal(await eventsOf(events), ['reset', 1, 2, end('done')]);
  await cluster.voters('chat', 3);
  await Promise.all(cluster.nodes.slice(1).map((node) => node.end('SIGKILL')));
  const refused = await new Events(queue.link(0)).ended();
  assert.is(refused.status, 200);
  assert.match(refused.text, /event: error\ndata:{"status":503/);
});

test.run();

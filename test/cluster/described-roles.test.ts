// What a node says about the replicas of a log that it does not have open.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { NONE } from '../../src/wire/limits.ts';
import { alterLogRequest, emptyResponse } from '../../src/wire/messages.ts';
import { Op, Role } from '../../src/wire/ops.ts';
import { replicaOn, Story } from '../sim/story.ts';

const test = suite('cluster/described roles');
const LOG = 'orders';

test('a replica is called a voter only once it votes', async () => {
  const story = await new Story(3).start();
  await story.create(story.nodes[0], LOG, { replication: 1 });
  await story.produce(story.nodes[0], LOG, 'a');
  const leader = story.leaderOf(LOG);
  const { directory } = leader.node;
  const { log } = directory.find(LOG);
  const votersShown = () =>
    directory.cluster.rolesOf({ log, here: null }).replicas.filter(({ role }) => role === Role.VOTER).length;
  const votersInFact = () => replicaOn(leader, LOG).group.core.committedConfig.config.voters.length;
  const request = { log: LOG, retainBytes: NONE, retainMs: NONE, replication: 3, compressions: 0 };
  await story.call(leader, Op.ALTER_LOG, alterLogRequest, request, emptyResponse);
  await story.until(() => votersShown() === 3);
  assert.is(votersInFact(), 3);
});

test.run();

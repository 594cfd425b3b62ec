// A former leader that restarts must not disturb the new one, whenever it returns.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { kill, replicaOn, Story } from '../sim/story.ts';
import { Prng } from '../support/prng.ts';

const test = suite('serve/returning-node');
const LOG = 'orders';
const SEED = Number(process.env['SEED'] ?? 1);
const ROUNDS = 4;

test(`the return of a node causes no election and fails no append (SEED=${SEED})`, async () => {
  const prng = new Prng(SEED);
  const story = await new Story(3, {}, { hasGossip: true }).start();
  await story.create(story.nodes[0]!, LOG);
  await story.pass(1);
  const expected: string[] = [];
  for (let round = 0; round < ROUNDS; round++) {
    Object.assign(story.network.options, { delayMaxUs: prng.pick([500, 10_000, 60_000]) });
    const former = story.leaderOf(LOG)!;
    kill(former);
    await story.until(() => story.leaderOf(LOG) !== undefined);
    const leader = story.leaderOf(LOG)!;
    const { term } = replicaOn(leader, LOG)!.group;
    // Gossip declares the node dead after about three seconds.
    await story.pass(prng.between(500, 4_500) / 1000);
    former.start();
    // Without the leader's heartbeats, the returning node campaigns. Usually they arrive before its timeout.
    if (round % 2 === 1) {
      story.network.partition([leader.name], [former.name], 'both');
      await story.pass(2);
      story.network.heal();
    }
    for (let i = 0; i < 20; i++) {
      const value = `${round}.${i}`;
      await story.produce(prng.pick(story.nodes), LOG, value);
      expected.push(`${expected.length}:${value}`);
    }
    assert.is(replicaOn(leader, LOG)!.group.term, term, `the term in round ${round}`);
  }
  assert.equal(await story.read(story.leaderOf(LOG)!, LOG), expected);
});

test.run();

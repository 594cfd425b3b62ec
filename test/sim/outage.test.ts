import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { testSeed } from '../support/prng.ts';
import { ForwardWorld } from './delivery/forward-world.ts';

const test = suite('sim/outage');
const HOUR_SECONDS = 3600;

test('what is appended through an hour of outage and a power cut arrives, whole and in order', async () => {
  const world = new ForwardWorld(testSeed('sim/outage'), null, 1);
  const { stage, edge, endpoint, feeder } = world;
  const { violation } = await stage.run(async () => {
    await world.setUp();
    endpoint.mood = 503;
    const feeding = feeder.run(10_000);
    await stage.pass(HOUR_SECONDS / 2);
    edge.cutPower();
    endpoint.mood = 401;
    await stage.pass(HOUR_SECONDS / 2);
    assert.is(endpoint.stored.size, 0);
    assert.ok(feeder.acked > 1000, `${feeder.acked} records were acknowledged`);
    // The pauses have grown to between 15 and 30 s.
    assert.ok(endpoint.requests > 100 && endpoint.requests < 400, `${endpoint.requests} tries`);
    endpoint.mood = 'well';
    await world.finish(feeding);
  });
  assert.is(violation?.message, undefined);
  // A record of a partly accepted request is in both.
  assert.is(new Set([...endpoint.stored, ...endpoint.refused]).size, feeder.acked);
});

test.run();

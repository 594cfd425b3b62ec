// No acked record is lost or stranded in a pool, whoever stops, sleeps or dies. WORLDS=N runs more of them.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { testSeed } from '../../support/prng.ts';
import { runWorld } from './world.ts';

const test = suite('sim/pool/worlds');

test('every acked record arrives, and only fences are left', async () => {
  const first = testSeed('pool');
  for (let seed = first; seed < first + Number(process.env.WORLDS ?? 30); seed++) {
    assert.is(await runWorld(seed), null, `SEED=${seed}`);
  }
});

test('an instance stays alive if the response to its last marker before an outage is lost', async () => {
  assert.is(await runWorld(2362801855), null);
});

test.run();

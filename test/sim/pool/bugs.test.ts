// The worlds of a pool notice each planted bug, by the check that is meant for it.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { namesIn } from '../../planted/plant.ts';
import { poolBugs } from '../../planted/pool-bugs.ts';
import { plantedWorlds } from './planted.ts';

const test = suite('sim/pool/bugs');
const SEEDS_MAX = 400;

const CHECKS = {
  'marker-before-fence': 'lost',
  'unknown-backlog-is-none': 'lost',
  'stop-deletes-backlog': 'lost',
  'stop-deletes-dead-letters': 'lost',
  'adopter-deletes-dead-letters': 'lost',
  'empty-prefix-is-not-fenced': 'lost',
  'deletes-without-saying-so': 'tidy',
  'markers-go-before-data': 'tidy',
  'marker-goes-before-the-next': 'lost',
  'own-marker-is-a-strangers': 'needless',
  'fences-are-deleted': 'lost',
  'outage-makes-all-dead': 'needless',
  'stuck-instance-blocks-others': 'progress',
};

const worlds = plantedWorlds();

test('each planted bug has its check', () => {
  assert.equal(poolBugs.flatMap(namesIn), Object.keys(CHECKS));
});

for (const [bug, check] of Object.entries(CHECKS)) {
  test(`${bug} fails the check "${check}"`, async () => {
    const run = await worlds;
    let seed = 1;
    while (seed <= SEEDS_MAX && !(await run(bug, seed))?.startsWith(`${check}:`)) seed++;

    assert.ok(seed <= SEEDS_MAX, 'no world has noticed it');
  });
}

test.run();

// A sweep can see an expiring log while its first group is staged but not yet committed.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { Ages } from '../../src/node/time/ages.ts';
import { Expiry } from '../../src/node/logs/expiry.ts';
import { GROUPS } from '../../src/replica/modules/groups/groups.ts';
import { NONE } from '../../src/wire/limits.ts';

const test = suite('http/expiry-staged-group');

function isOpenedAfterRestart(stagedModules) {
  const ages = new Ages({ logs: {}, deleted: {} });
  const clock = { passedMs: () => 0, passedMsMax: () => 0 };
  const properties = { ttlSeconds: 1000, expiresAtMs: NONE };
  const replica = {
    descriptor: {},
    state: { modules: new Set(), stream: { properties } },
    overlay: { modules: new Set(stagedModules) },
    group: { core: { isAlone: true, term: 1 } },
    activity: 1,
    condition: { writes: 0 },
  };
  new Expiry({ ages, clock }, { cluster: null }).watch(replica, { uid: 'a' });
  return new Ages(ages.store()).mayHaveWork('a');
}

test('a staged group makes a restart open an expiring log', () => {
  assert.is(isOpenedAfterRestart([]), false);
  assert.is(isOpenedAfterRestart([GROUPS]), true);
});

test.run();

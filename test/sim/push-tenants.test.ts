// A push whose jobs fail for some tenants only, on simulated time.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { buildModule } from './push/build.ts';

const test = suite('sim/push-tenants');
const scenarios = buildModule('tenants');

test('a tenant that gets 503 is paused, and neither delays nor slows the others', async () => {
  const seen = await (await scenarios).unavailableTenants(1);
  const text = JSON.stringify(seen);
  assert.ok(Math.max(...seen.waitsMs) < 500 && seen.burstMs < 23_000, text);
  assert.ok(seen.brokenRequests < 40 && seen.attempts < 300, text);
  assert.equal([seen.state, seen.dead, seen.backlog, seen.lastState], ['backing-off', 0, 0, 'active']);
});

test('several tenants that get 503 pause the others only until the push has told them apart', async () => {
  const seen = await (await scenarios).unavailableTenants(3);
  const text = JSON.stringify(seen);
  assert.ok(Math.max(...seen.waitsMs) < 21_000 && Math.max(...seen.waitsMs.slice(-3)) < 500, text);
  assert.equal([seen.dead, seen.backlog], [0, 0]);
});

for (const tenants of [1, 200]) {
  test(`a fair push with ${tenants} tenants backs off in an outage, and recovers within seconds`, async () => {
    const seen = await (await scenarios).outage(tenants, 3);
    assert.ok(seen.requests < 45 && seen.left <= seen.requests && seen.dead === 0, JSON.stringify(seen));
  });
}

test('a probe does not cost a job its only attempt', async () => {
  const seen = await (await scenarios).outage(1, 1);
  assert.ok(seen.requests > 20 && seen.dead <= 5, JSON.stringify(seen));
});

test('a new job waits at most 5 s behind jobs that get 504', async () => {
  const seen = await (await scenarios).gatewayTimeouts();
  assert.ok(seen.waitMs < 5_000 && seen.brokenRequests < 20, JSON.stringify(seen));
});

for (const status of [502, 503]) {
  for (const keys of ['none', 'one', 'many']) {
    test(`only the job that crashes the application dies (status ${status}, keys: ${keys})`, async () => {
      assert.equal(await (await scenarios).crashBehindProxy(status, keys), { done: 3, dead: 1 });
    });
  }
}

test('the push does not spin if the leader ignores its key limits', async () => {
  const seen = await (await scenarios).fairnessSwitchedOff();
  assert.ok(seen.claims < 200, JSON.stringify(seen));
});

test.run();

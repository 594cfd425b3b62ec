// The memory budget sets the default limit of connections.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { defaultConnectionsMax, planMemory } from '../../src/node/memory-budget.ts';
import { metric } from '../kafka/support/server.ts';
import { endAll, serve } from '../support/sidecar.ts';

const test = suite('memory/connection-limit');
test.after.each(endAll);
const MIB = 1024 * 1024;

test('the default grows with the budget, and a shared limit does not lower it', () => {
  const plans = [128 * MIB, 256 * MIB, 400 * MIB, null].map(planMemory);
  assert.equal(plans.map(defaultConnectionsMax), [750, 5120, 10_000, 10_000]);
  assert.is(defaultConnectionsMax({ ...plans[0]!, admissionBytes: Infinity }), 10_000);
});

for (const [args, limit] of [
  [[], 750],
  [['--max-connections', '900'], 900],
] as const) {
  test(`a server with 128 MiB and the arguments [${args.join(' ')}] allows ${limit} connections`, async () => {
    const server = await serve({ args: ['--memory-budget', '128MiB', ...args], openFiles: 4096 });
    // The scrape is the only connection.
    const share = await metric(server, 'sidelog_limit_used_ratio{limit="connections"}');
    assert.is(Math.round(1 / share), limit);
  });
}

test.run();

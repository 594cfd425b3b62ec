// A small buffer is usually a view of a large block: Node's buffer pool, or a read from a socket or file. State that
// keeps such a view keeps the whole block. To fix a failure, store `unpooled(view)` in the field that it names.
import { createRequire } from 'node:module';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { endAll } from '../support/sidecar.ts';
import { deploy, disconnect } from '../aging/deployment.ts';
import { pinningHolders } from '../aging/holders.ts';
import { PROBE, PROBE_DIR } from '../aging/measure.ts';
import { type Cleanup, CYCLE_ROUNDS, createPermanentLogs, runRound } from '../aging/workload.ts';

const test = suite('pinned buffers');
test.after.each(endAll);

/**
 * Each kind of object is created this often. A field with fewer views does not grow with the objects. Four modules
 * each keep one scratch `builder`, and those count as one field.
 */
const CYCLES = 5;

process.env['PROBE_DIR'] = PROBE_DIR;
createRequire(PROBE)(PROBE);

test('logs, groups, keys and connections keep no view of a larger block, in the server or the library', async () => {
  const deployment = await deploy({ nodeCount: 1 });
  const cleanups: Cleanup[] = [];
  try {
    await createPermanentLogs(deployment);
    for (let n = 0; n < CYCLES * CYCLE_ROUNDS; n++) cleanups.push(await runRound(deployment, n));
    const planted = { plantedViews: Array.from({ length: CYCLES }, () => Buffer.from('small')) };
    const [server, library] = await Promise.all(
      [deployment.servers[0]!.pid, process.pid].map((pid) => pinningHolders(pid, CYCLES)),
    );
    assert.equal(server, []);
    assert.match(
      library!.join(),
      new RegExp(`^[^,]*plantedViews: ${planted.plantedViews.length}$`),
      library!.join(),
    );
  } finally {
    await Promise.allSettled(cleanups.map((cleanup) => cleanup()));
    await disconnect(deployment);
  }
});

test.run();

// If a server loses an acknowledged batch, the idempotent writer of the crash kit gets SEQ_GAP for every later one.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { clusterCases } from '../cases/cluster.ts';
import { buildTestServer } from '../selftest/build-server.ts';
import { runOnCluster } from '../selftest/mutant-run.ts';
import { isOp, reframe } from '../selftest/reframe.ts';

const test = suite('conformance/lost-batch');

/** Replaces one batch with its predecessor, which the server acknowledges as a duplicate. */
function losingBatch() {
  let predecessor = null;
  return {
    request(frame) {
      if (!isOp(frame, 'PRODUCE')) return null;
      if (frame.payload.includes('idempotent:2#')) predecessor = frame;
      return frame.payload.includes('idempotent:3#') ? [reframe(predecessor, { id: frame.id })] : null;
    },
  };
}

test('a history case fails instead of sending the batches after a lost one forever', async () => {
  const cases = clusterCases.filter(({ id }) => id === 'cluster/history-stop');
  const program = await buildTestServer(process.cwd());
  const report = await runOnCluster(losingBatch(), cases, program, { scale: 1, seed: 1, jobs: 1 });
  const { status, reason, actual } = report.cases[0];
  assert.is(status, 'fail', reason);
  assert.match(actual, 'SEQ_GAP');
});

test.run();

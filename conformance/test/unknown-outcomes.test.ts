// A correct cluster may elect a new leader at any time, for example when its host is busy. The appends that are in
// flight then get LEADERSHIP_LOST, and each is stored once or not at all.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { clusterCases } from '../cases/cluster.ts';
import { buildTestServer } from '../selftest/build-server.ts';
import { runOnCluster } from '../selftest/mutant-run.ts';
import { errorFrame, isOk, isOp, reframe } from '../selftest/reframe.ts';

const test = suite('conformance/unknown-outcomes');

/** Responds to every seventh append to the case's log with LEADERSHIP_LOST, and stores it `copiesOf(n)` times. */
function losingLeadership(copiesOf) {
  const hiddenIds = new Set();
  let appends = 0;
  return {
    request(frame, link) {
      const isOfCase = isOp(frame, 'PRODUCE') && frame.payload.includes('minority-lost');
      if (!isOfCase || ++appends % 7 !== 0) return null;
      link.toClient(errorFrame(frame.op, frame.id, 'LEADERSHIP_LOST'));
      return Array.from({ length: copiesOf(appends / 7) }, () => {
        const id = 1_000_000 + hiddenIds.size;
        hiddenIds.add(id);
        return reframe(frame, { id });
      });
    },
    answer: (frame) => (hiddenIds.has(frame.id) && isOk(frame) ? [] : null),
  };
}

async function runBehind(mutation) {
  const cases = clusterCases.filter(({ id }) => id === 'cluster/minority-lost');
  const program = await buildTestServer(process.cwd());
  const report = await runOnCluster(mutation, cases, program, { scale: 2, seed: 1, jobs: 1 });
  return report.cases[0];
}

test('minority-lost accepts an append with an unknown outcome, whether or not it was stored', async () => {
  const { status, reason } = await runBehind(losingLeadership((n) => n % 2));
  assert.is(status, 'pass', reason);
});

test('minority-lost fails if an append with an unknown outcome was stored twice', async () => {
  const { status, reason } = await runBehind(losingLeadership(() => 2));
  assert.is(status, 'fail');
  assert.match(reason, 'stored more than once');
});

test.run();

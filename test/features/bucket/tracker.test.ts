// The tracker of changes, when a log is opened while its upload is in progress.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { BUCKET_LIMITS } from '../../../src/features/bucket/ports.ts';
import { Tracker } from '../../../src/features/bucket/write/tracker.ts';

const test = suite('features/bucket/tracker');
const uid = 'a'.repeat(32);

function open(tracker: Tracker, durableIndex: number, isEndUnknown: boolean): Promise<unknown> {
  return tracker.open(uid, { firstIndex: 1, durableIndex, isEndUnknown, sync: async () => {} });
}

test('an abandoned upload is not retried for a log whose end has become unknown', async () => {
  const ports = { clock: { monotonicMs: () => 0 } };
  const tracker = new Tracker(
    ports as never,
    { ack: 'disk', intervalMs: 0, limits: BUCKET_LIMITS },
    {} as never,
  );
  tracker.add([{ descriptor: { uid } as never, firstIndex: 1, endIndex: 10 }]);
  const abandoned = tracker.capture();
  await open(tracker, 4, true);
  tracker.giveBack(abandoned);
  const next = tracker.capture();
  assert.equal([...next.uids], []);
  tracker.shipped(next);

  await open(tracker, 10, false);
  assert.equal(
    tracker.capture().logs.map(({ endIndex }) => endIndex),
    [10],
  );
});

test.run();

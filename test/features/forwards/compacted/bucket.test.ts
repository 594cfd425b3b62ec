// Erasure in a single node's bucket, for the logs that feed a compacted log.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { ENGINE } from '../../../../src/features/forwards/engine.ts';
import { Forwards } from '../../../../src/features/forwards/forwards.ts';
import type { SidelogUpstream } from '../../../../src/features/forwards/upstream.ts';
import { NONE } from '../../../../src/wire/limits.ts';
import { DEFAULT_SETTINGS } from '../../../../src/wire/session/logs.ts';
import { NO_NOTE } from '../../../../src/wire/streams/stream.ts';
import { append, valuesOf } from '../../../sim/bucket/calls.ts';
import { Story } from '../../../sim/bucket/story.ts';
import { testSeed } from '../../../support/prng.ts';
import { changes, createSource, createTarget, feed, loadCompaction, RETAIN_MS } from './support.ts';

const test = suite('a forward into a compacted log, with a bucket');
const SEED = testSeed('forwards/compacted/bucket');
test.before(loadCompaction);

test('erased values leave a run that the source and the dead letters share with a large log', async () => {
  const story = new Story(SEED);
  story.limits = { ...story.limits, keepMs: 30_000, baseBytes: 100_000 };
  const life = await story.start();
  const { logs, node, service } = life;
  await story.finish(
    Promise.all([createSource(logs), createTarget(logs), logs.create('large', DEFAULT_SETTINGS)]),
  );
  const forward = feed();
  const upstream = forward.upstream as SidelogUpstream;
  const send = upstream.append.bind(upstream);
  upstream.append = (request) =>
    request.batch.includes('secret')
      ? Promise.resolve({ outcome: 'refused', reason: 'test' })
      : send(request);
  await story.finish(
    new Forwards({ node, service, forwards: [forward], engine: ENGINE, random: () => 0 }).begin(),
  );
  const batch = changes('ada=secret');
  await story.finish(logs.append({ log: 'orders' }, { batch, note: NO_NOTE, expectedOffset: NONE }));
  await story.stage.pass(2);
  assert.is((await story.finish(logs.state({ log: 'orders.dead' }))).nextOffset, 1);
  for (let i = 0; i < 4; i++) await story.finish(append(life, 'large', 'x'.repeat(50_000)));
  await story.stage.pass(2);
  const holders = (): string[] =>
    [...story.store.objects]
      .filter(([, { bytes }]) => Buffer.from(bytes).includes('secret'))
      .map(([key]) => key);
  assert.ok(holders().some((key) => key.includes('runs/')));
  await story.stage.pass((2 * RETAIN_MS) / 1000 + 90);
  assert.equal(holders(), []);
  const successor = await story.start();
  assert.is((await story.finish(valuesOf(successor, 'large'))).length, 4);
  assert.is(successor.node.directory.find('orders')?.here?.descriptor.feedsCompacted, true);
});

test.run();

import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { DEFAULT_SETTINGS } from '../../src/wire/session/logs.ts';
import { Story } from '../sim/bucket/story.ts';
import { testSeed } from '../support/prng.ts';

const test = suite('node/trash');

test('the trash removes more than one expired log per second', async () => {
  const story = new Story(testSeed('node/trash'));
  const { logs, node } = await story.start(story.newHost(), 'disk');
  const names = Array.from({ length: 30 }, (_, n) => `log-${n}`);
  await story.finish(Promise.all(names.map((log) => logs.create(log, DEFAULT_SETTINGS))));
  await story.finish(Promise.all(names.map((log) => logs.delete({ log }))));
  await story.stage.pass(1);
  assert.is(node.replicas.trash.size, 30);
  // This host keeps deleted logs for five seconds.
  await story.stage.pass(12);
  assert.is(node.replicas.trash.size, 0);
});

test.run();

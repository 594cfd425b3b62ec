// The TTL of a stream in a simulated cluster whose nodes all restart with the same wrong date.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { ensureKeyedLog } from '../../../src/wire/session/keyed-logs.ts';
import { restartWithClocksMoved, Story } from '../../sim/story.ts';
import { ADMIN } from '../forwards/edge.ts';
import { LOG } from '../key-index/support.ts';
import { appending, creation } from './requests.ts';
import { change, KEY } from './support.ts';

const test = suite('features/key-streams/wrong-date');
const DAY_MS = 86_400_000;

test('a stream that was created after a startup with a past date survives the correction', async () => {
  const story = await new Story(3).start();
  const logs = () => story.nodes[0].service.open(ADMIN);
  const send = (fields) => story.finish(change(logs(), fields));
  await story.finish(ensureKeyedLog(logs(), LOG));
  await restartWithClocksMoved(story, -2 * DAY_MS);
  assert.is(await send(creation({ ttlSeconds: DAY_MS / 1000 })), 'OK');
  await restartWithClocksMoved(story, 2 * DAY_MS);
  assert.is(await send(appending(KEY, ['a'])), 'OK');
  await restartWithClocksMoved(story, 2 * DAY_MS);
  assert.is(await send(appending(KEY, ['b'])), 'NOT_FOUND', 'its TTL has passed');
});

test.run();

// A new replicated log takes its first append promptly, and under its first leader. All times are simulated.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { RAFT_DEFAULTS } from '../../src/raft/settings.ts';
import { NONE } from '../../src/wire/limits.ts';
import {
  createLogRequest,
  createLogResponse,
  produceRequest,
  produceResponse,
} from '../../src/wire/messages.ts';
import { Op } from '../../src/wire/ops.ts';
import { records } from '../replica/support.ts';
import { Story } from '../sim/story.ts';
import { Prng } from '../support/prng.ts';

const test = suite('cluster/new-logs');

const SETTINGS = {
  durability: 1,
  replication: 0,
  intervalMs: 0,
  retainBytes: 0,
  retainMs: 0,
  segmentBytes: 0,
  compressions: 0,
};
const APPEND = { flags: 0, timeoutMs: 0, expectedOffset: NONE, fence: 0, batch: records('x') };

/** Each client creates logs one after the other, and appends to each. Resolves with one result per log. */
async function createLogs(story, clientCount, logsPerClient) {
  const links = [];
  for (let i = 0; i < clientCount; i++) links.push(await story.connect(story.nodes[i % 3]));
  const results = [];
  links.forEach(async (link, client) => {
    const call = (...request) => new Promise((done) => link.deliver(() => link.call(...request, done)));
    for (let i = 0; i < logsPerClient; i++) {
      const log = `log-${client}-${i}`;
      const beganUs = story.scheduler.nowUs;
      const created = await call(Op.CREATE_LOG, createLogRequest, { log, ...SETTINGS }, createLogResponse);
      const appended = await call(Op.PRODUCE, produceRequest, { log, ...APPEND }, produceResponse);
      const error = (created.error ?? appended.error)?.message;
      results.push({ log, error, term: appended.value?.term, ms: (story.scheduler.nowUs - beganUs) / 1000 });
    }
  });
  await story.until(() => results.length === clientCount * logsPerClient, 600);
  return results;
}

test('no step of a creation waits for a tick', async () => {
  const results = await createLogs(await new Story(3).start(), 1, 20);
  const times = results.map(({ ms }) => ms).sort((a, b) => a - b);
  assert.ok(times[times.length >> 1] < 0.8 * RAFT_DEFAULTS.tickMs, times.join());
});

test('syncs that take most of an election timeout fail no first append, and seldom repeat an election', async () => {
  const story = await new Story(3, { syncsMax: 14 }).start();
  const prng = new Prng(1);
  for (const node of story.nodes) {
    node.delayDisk = ({ call }, proceed) => {
      if (call.startsWith('sync')) node.process.later(prng.next(450_000), proceed);
      return call.startsWith('sync');
    };
  }
  const results = await createLogs(story, 16, 4);
  assert.equal(
    results.filter(({ error }) => error !== undefined),
    [],
  );
  const repeatedCount = results.filter(({ term }) => term > 2).length;
  assert.ok(repeatedCount < results.length / 8, `${repeatedCount} logs had several elections`);
});

test.run();

// Workers of a release and of this build take turns at one job, and continue each other's steps and output.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { endAll, memoryFolder, serve } from '../support/sidecar.ts';
import { finalOutput } from '../client/tasks/queues.ts';
import { current, testEachRelease } from './release.ts';

const test = suite('releases/journals');
test.after.each(endAll);

/** The number of the attempt that finishes the job. */
const ATTEMPTS = 5;

/** The second attempt adds nothing, and the third leaves a partial output and a stored nested step. */
async function handle(job, runs) {
  const say = (text) => job.step(text, () => job.emit(text).then(() => runs.push(text)));
  await Promise.all([say('a'), job.step('silent', () => runs.push('-'))]);
  if (job.attempt <= 2) throw new Error('after complete output');
  await job.step('outer', async () => {
    await say('b');
    await job.emit(job.attempt === 3 ? 'partial' : 'c');
    if (job.attempt === 3) throw new Error('inside a step');
  });
  if (job.attempt < ATTEMPTS) throw new Error('after complete output');
  await say('d');
}

/** Returns functions that use the queue with the library of one build. */
function appOf({ library }, address) {
  const queue = new library.Queue('shop', { connection: address, delayMs: 0 });
  let turn = null;
  const task = queue.task('t', (_, job) => {
    turn.stop.abort();
    return handle(job, turn.runs);
  });
  const runAttempt = (runs) => {
    turn = { runs, stop: new AbortController() };
    return queue.work({ signal: turn.stop.signal, onError() {} });
  };
  return { queue, task, runAttempt };
}

/** Each letter of an order names the build that runs an attempt: o for the old one, and n for the new one. */
async function checkOrders(release, { program }, orders) {
  const { address } = await serve({ program, dataDir: `${memoryFolder()}/data` });
  const apps = { o: appOf(release, address), n: appOf(current, address) };
  try {
    for (const order of orders) {
      const runs = [];
      const { id } = await apps[order[0]].task.enqueue();
      for (const letter of order) await apps[letter].runAttempt(runs);
      assert.is(runs.sort().join(''), '-abd', order);
      for (const { queue } of Object.values(apps))
        assert.is(await finalOutput(queue, id), 'abcd[done]', order);
    }
  } finally {
    await Promise.all(Object.values(apps).map(({ queue }) => queue.close()));
  }
}

const ALL_ORDERS = Array.from({ length: 2 ** ATTEMPTS }, (_, bits) =>
  Array.from({ length: ATTEMPTS }, (_, i) => 'on'[(bits >> i) & 1]).join(''),
);

testEachRelease(test, "workers continue each other's journals in every order", (release) =>
  checkOrders(release, current, ALL_ORDERS),
);

testEachRelease(test, "this build's workers also run on a server of the release", (release) =>
  checkOrders(release, release, ['nnnnn', 'nonon']),
);

test.run();

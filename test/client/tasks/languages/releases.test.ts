// Workers of releases 0.6 and 0.10 and of this build, in both languages, take turns on one job.
import { createRequire } from 'node:module';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import * as current from '../../../../src/client/client.ts';
import { buildRelease, hasHistory, NO_HISTORY, RELEASES } from '../../../releases/builds.mjs';
import { skipUnless } from '../../../support/skip.ts';
import { drain, finalOutput, start, stopAll } from '../queues.ts';
import { pythonPeer } from './both.ts';

const test = suite('client/tasks/languages/releases');
test.after.each(stopAll);

/** Runs the task `chain`, which peer.py also has. Each run adds one step. */
async function workInTypeScript({ Queue, JobError }, connection: string) {
  const queue = new Queue('shared', { connection, resultsMs: 600_000 });
  queue.task('chain', async (length, job) => {
    const added: string[] = [];
    for (let index = 0; index < length; index++) {
      await job.step(String(index), async () => {
        added.push(String(index));
        await job.step(`${index} inner`, () => job.emit(`${index}a`));
        await job.emit(`${index}b`);
      });
      if (added.length > 0 && index < length - 1)
        throw new JobError('the next worker continues', { action: 'dead' });
    }
    return added;
  });
  await drain(queue).finally(() => queue.close());
}

/** Checks the job's result and final output, and returns how many resets a reader gets. */
async function takeTurns(turns: string[]): Promise<number> {
  const { server, client, queue: open } = await start();
  const release = () => buildRelease(RELEASES.find(({ version }) => version === '0.6.0').commit);
  const oldLibrary = () => createRequire(import.meta.url)(`${release()}/dist/sidelog.cjs`);
  const workers = {
    py: () => pythonPeer(server.address)('work'),
    ts: () => workInTypeScript(current, server.address),
    oldPy: () => pythonPeer(server.address, release())('work'),
    oldTs: () => workInTypeScript(oldLibrary(), server.address),
  };
  const queue = open('shared');
  const { id } = await queue.task<number>('chain', () => undefined).enqueue(turns.length);
  for (const turn of turns) {
    await workers[turn]();
    await queue.status(id, { maxWaitMs: 60_000 });
    await client.groups.retryDead('shared', 'tasks');
  }
  assert.equal(await queue.result(id, { maxWaitMs: 0 }), [String(turns.length - 1)]);
  const events: unknown[] = [];
  for await (const event of queue.output(id)) events.push(event.value ?? event.type);
  const expected = turns.flatMap((_, index) => [`${index}a`, `${index}b`]);
  assert.equal(events.slice(events.lastIndexOf('reset') + 1), [...expected, 'end']);
  return events.filter((event) => event === 'reset').length;
}

test('each language keeps the complete output of the other', async () => {
  assert.is(await takeTurns(['py', 'ts', 'py', 'ts']), 0);
});

test('this build continues the steps and the output that workers of 0.6 have stored', async () => {
  if (!skipUnless(hasHistory(), NO_HISTORY)) return;
  await takeTurns(['oldPy', 'oldTs', 'py', 'ts']);
  await takeTurns(['oldTs', 'oldPy', 'ts', 'py']);
});

/** Runs the task `collect`, which peer.py also has. Its error lists what the run has seen. */
async function collectInTypeScript({ Queue, JobError }, connection: string) {
  const queue = new Queue('shared', { connection, resultsMs: 600_000 });
  queue.task('collect', async (_, job) => {
    const seen: unknown[] = [];
    const decline = () => Promise.reject(new Error(`declined ${seen.push('ran')}`));
    await job.step('quote', () => job.emit('quote').then(() => new Response()));
    await job.step('card', decline).then(
      () => seen.push('paid'),
      ({ message }) => seen.push(message),
    );
    await job.step('invoice', () => job.emit('invoice').then(() => seen.push('invoiced')));
    await job.emit('end');
    throw new JobError(`<${seen}>`, { action: 'dead' });
  });
  await drain(queue).finally(() => queue.close());
}

test('workers of 0.10 and of this build share a job, and 0.10 reads no failure as a success', async () => {
  if (!skipUnless(hasHistory(), NO_HISTORY)) return;
  const release = buildRelease(RELEASES.find(({ version }) => version === '0.10.0').commit);
  const oldLibrary = createRequire(import.meta.url)(`${release}/dist/sidelog.cjs`);
  const [first, again, replayed] = ['ran,declined 1,invoiced', 'ran,declined 1', 'declined 1'];
  for (const turns of [
    { ts: first, oldTs: again, oldPy: again, py: replayed },
    { py: first, oldTs: again, oldPy: again, ts: replayed },
    { oldTs: first, py: again, ts: replayed },
    { oldPy: first, ts: again, py: replayed },
  ]) {
    const { server, client, queue: open } = await start();
    const workers = {
      py: () => pythonPeer(server.address)('work'),
      ts: () => collectInTypeScript(current, server.address),
      oldPy: () => pythonPeer(server.address, release)('work'),
      oldTs: () => collectInTypeScript(oldLibrary, server.address),
    };
    const queue = open('shared');
    const { id } = await queue.task('collect', () => undefined).enqueue();
    for (const [turn, expected] of Object.entries(turns)) {
      await workers[turn]();
      const { error } = (await queue.status(id, { maxWaitMs: 60_000 }))!;
      assert.is(/<(.*?)>/.exec(error!)?.[1], expected, `${turn} in ${Object.keys(turns)}: ${error}`);
      assert.is(await finalOutput(queue, id), 'quoteinvoiceend[dead]');
      await client.groups.retryDead('shared', 'tasks');
    }
  }
});

test.run();

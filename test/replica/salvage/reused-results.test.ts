// The results of jobs whose offsets are reused after a lost end.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { acceptLossOf, findLogs } from '../../../src/node/offline.ts';
import { ResultKind } from '../../../src/wire/groups/job-outcomes.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { COMPLETE, JOB_STATUS } from '../../../src/wire/operations/outcomes.ts';
import { Operator } from '../../features/groups/operator.ts';
import { ok, replicaOf, Worker, withGroup } from '../../features/groups/support.ts';
import { cutEnd, removeFiles, startOn, storedLog } from './damage.ts';

const test = suite('replica/salvage/reused-results');

function call({ client }: Worker, { op, request, response }, fields: object) {
  return client.call(op, request, { log: 'jobs', group: 'mail', ...fields }, response);
}

async function complete(worker: Worker, result: string): Promise<void> {
  const [{ token }] = await worker.claim();
  const completions = [{ token, resultKind: ResultKind.BYTES, result: Buffer.from(result) }];
  ok(await call(worker, COMPLETE, { completions }));
}

/** Loses job 0, whose second claim has stored a result, and accepts that. */
async function withLostJob() {
  const { world, worker } = await withGroup();
  await new Operator(world).do('alter', { resultsMs: 3_600_000 });
  const { lastIndex } = replicaOf(world).log;
  await worker.produce('lost');
  await worker.claim();
  await world.advance(60_000);
  await complete(worker, 'of the lost job');
  await world.stop();
  const { entries, snapshots } = storedLog(world.disk, 'jobs');
  const lost = entries.filter(({ index }) => index > lastIndex);
  cutEnd(world.disk, lost);
  removeFiles(world.disk, snapshots);
  for (const found of await findLogs(world.disk))
    await acceptLossOf(found, world.disk, async () => {}, false);
  return world;
}

test('a trimmed job at a reused offset has its own result', async () => {
  const world = await withLostJob();
  const worker = await Worker.of(await startOn(world.disk, world));
  await worker.produce('new');
  await complete(worker, 'own');
  await worker.client.trim('jobs', 1);
  const status = ok(await call(worker, JOB_STATUS, { offset: 0, letterOffset: NONE, waitMs: 0 }));
  assert.is(String(status.result), 'own');
});

test.run();

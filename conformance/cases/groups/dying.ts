// Jobs whose dead letters cannot be written yet, or cannot hold their record.
import { area } from '../../engine/case.ts';
import type { Context } from '../../engine/context.ts';
import { batchOf } from '../../wire/batch.ts';
import { ALL_FEATURE_BITS, NONE } from '../../wire/layouts.ts';
import { Operator } from '../jobs/operator.ts';
import { expectChanged, expectFound, STATES } from '../jobs/searcher.ts';
import { poll } from '../observe.ts';
import { BUDGET_BYTES, fill } from '../schedules/full-log.ts';
import { ACTION, BY_KEY, OUTCOME, Worker } from '../worker.ts';
import { type DeadLetter, expectLetters, readLetters } from './checks.ts';

const define = area('lease', 'groups');
const defineJobs = area('job', 'jobs');
const LETTERS_BLOCKED = 3;
/** A server may back off before it tries to write a dead letter again. */
const WRITE_RETRY_MS = 10_000;
const NESTED_LETTERS_MAX = 8;

/** Job 0 is dying because the dead-letter log is full or fenced, and job 1 has the same key. */
async function withDyingJob(t: Context) {
  const { client, named } = await Worker.withLog(t, ['k:a', 'k:b']);
  const operator = new Operator(t, client, named.log);
  const log = await t.log(client, { log: operator.deadLog });
  await operator.create({ flags: BY_KEY });
  if (t.has('budget')) {
    await fill(client, log);
    await client.ok('SET_BUDGET', { log, budget_bytes: BUDGET_BYTES });
  }
  if (t.has('conditional')) await client.ok('FENCE', { log, token: 5n });
  const job = await operator.getsOne(0, 1);
  await operator.settles(job, ACTION.dead);
  const { dead } = await poll(
    t,
    'a dead letter, or a group that reports that it cannot write one',
    () => operator.describe(),
    (group) => group.dead > 0n || group.blocked === LETTERS_BLOCKED,
    WRITE_RETRY_MS,
  );
  if (dead > 0n) t.skip('limit:dead-letters', 'neither a budget nor a fence stops dead letters');
  const unblock = async (): Promise<void> => {
    // A fence cannot be removed, so the server has to create the log again.
    await client.ok('DELETE_LOG', { log });
    await poll(
      t,
      'one dead job',
      () => operator.describe(),
      (group) => group.dead === 1n,
      WRITE_RETRY_MS,
    );
  };
  return { operator, job, unblock };
}

const dying = define(
  'dying',
  'A dying job stays open and blocks its key, and gets one dead letter once that can be written.',
  'GROUP-16 GROUP-23 GROUP-27 GROUP-51',
  { slow: true, kills: ['srv:group-dying-job-frees-key'] },
  async (t) => {
    const { operator, job, unblock } = await withDyingJob(t);
    for (const action of [ACTION.again, ACTION.release, ACTION.dead, ACTION.done]) {
      await operator.settles(job, action, OUTCOME.alreadySettled);
    }
    await operator.shows({ dying: 1, held: 0, done: 0n, backlog: 2n, lowest_offset: 0n });
    await operator.getsAfter(1, unblock);
    await operator.shows({ dying: 0, blocked: 0, backlog: 1n });
    await expectLetters(t, operator, [0]);
  },
);

const dyingActions = defineJobs(
  'dying',
  'A dying job is listed, has no outcome, cannot be canceled or purged, and keeps dead_log from changing.',
  'JOB-10 JOB-12 JOB-14 JOB-104',
  {
    slow: true,
    kills: ['srv:group-dying-job-purged', 'srv:group-dead-log-changes-while-dying'],
  },
  async (t) => {
    const { operator, unblock } = await withDyingJob(t);
    const { client, named } = operator;
    await operator.expectJob(0, 'dying');
    await operator.expectListed('dying', [0]);
    await operator.expectListed('dead', []);
    await operator.expectWrongState(0, 'run', 'cancel', 'retry', 'discard');
    if (t.has('outcomes')) await operator.expectOutcome(0, 'none');
    if (t.has('job-search')) {
      const { selections } = await expectFound(t, operator, { states: STATES.dying }, [0]);
      await expectChanged(t, operator, 'cancel', selections, { changed: 0, skipped: 1 });
    }
    await client.refused('ALTER_GROUP', { ...named, dead_log: await t.log(client) }, 'WRONG_STATE');
    t.equal((await client.ok('PURGE_GROUP', named)).canceled, 1n, 'canceled');
    await unblock();
    await operator.expectListed('dead', [0]);
  },
);

/** Gives up the only job of a new group, with a long error, and returns its dead letter. */
async function letterOfOnlyJob(t: Context, worker: Worker, dead_log: string): Promise<DeadLetter> {
  await worker.create({ dead_log });
  const { token } = await worker.getsOne(0, 1);
  const settlements = [{ token, action: ACTION.dead, delay_ms: NONE, error: 'e'.repeat(1_000) }];
  await worker.client.ok('SETTLE', { ...worker.named, settlements });
  await worker.reaches('lowest_offset', 1n);
  return (await readLetters(worker, dead_log))[0] ?? t.fail('the dead letters', 'one', 'none');
}

const lostRecord = define(
  'lost-record',
  'A dead letter that cannot hold its record omits it, and RETRY_DEAD skips that dead letter.',
  'GROUP-46 GROUP-48',
  { kills: ['answer-zero:RETRY_DEAD.skipped', 'srv:group-lost-record-called-whole'] },
  async (t) => {
    const client = await t.ready({ hello: { minor: 1, features: ALL_FEATURE_BITS, max_frame: 64 << 20 } });
    const size = client.hello.max_batch - batchOf('').length;
    let worker = new Worker(t, client, await t.log(client), 'g');
    await worker.produce('x'.repeat(size));
    // A server may allow extra space for the headers. Dead letters of dead letters use up that space.
    for (let depth = 0; depth < NESTED_LETTERS_MAX; depth++) {
      const deadLog = t.name();
      const { added, value, headers } = await letterOfOnlyJob(t, worker, deadLog);
      if (added['dead-record'] === 'lost') {
        t.equal(
          [added['dead-log'], added['dead-offset']],
          [worker.named.log, '0'],
          'dead-log and dead-offset',
        );
        t.equal(
          [value?.length ?? 0, headers],
          [0, []],
          'the value size and the headers of an omitted record',
        );
        const { retried, skipped, left } = await client.ok('RETRY_DEAD', worker.named);
        t.equal([retried, skipped, left], [0, 1, 0n], 'retried, skipped and left');
        await worker.gets([]);
        return;
      }
      t.equal(value?.length, size, 'the size of the value');
      worker = new Worker(t, client, deadLog, 'g');
    }
    t.skip('limit:dead-letters', 'every record fit into its dead letter');
  },
);

export const dyingCases = [dying, dyingActions, lostRecord];

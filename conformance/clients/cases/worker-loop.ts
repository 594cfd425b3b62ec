// Workers over time: several jobs at once, and requests that fail.
import { Skip } from '../../engine/failure.ts';
import { clientArea } from '../case.ts';
import type { ClientContext } from '../context.ts';
import { LOG } from '../context.ts';
import type { Job } from '../server/group.ts';
import { refusal } from '../server/request.ts';
import { LARGE_OFFSETS } from './reading.ts';
import { actionsOf, begin, beginShortLease, finishAs, SHORT_LEASE_MS } from './work.ts';

const define = clientArea('work', 'groups');

const offsetsOf = (t: ClientContext, kind: string): number[] =>
  t.adapter.events.filter(({ event }) => event === kind).map(({ offset }) => offset);

const offer = (t: ClientContext, count: number): Job[] =>
  Array.from({ length: count }, (_, i) => t.server.group.offer(`job ${i}`));

async function startWorker(t: ClientContext, parallel: number): Promise<number> {
  await t.connect();
  return t.send('work', { log: LOG, group: 'mail', parallel });
}

/** Resolves once `count` handlers run at the same time. */
async function runTogether(t: ClientContext, count: number): Promise<Job[]> {
  const jobs = offer(t, count);
  await t.until('the event job', () => t.adapter.events[0], await startWorker(t, count));
  const areRunning = await t.journal.within(t.patienceMs, () => offsetsOf(t, 'job').length >= count);
  if (!areRunning) throw new Skip('parallel', 'the worker runs fewer jobs at a time');
  return jobs;
}

const severalJobsCases = [
  define(
    'several',
    'CLIENT-6 CLIENT-28',
    'Each job is settled with its own token and outcome.',
    async (t) => {
      t.server.group.firstOffset = LARGE_OFFSETS[1]!;
      const jobs = await runTogether(t, 3);
      const started = t.adapter.events.map(({ offset, value }) => `${offset} ${value}`).sort();
      t.equal(
        started,
        jobs.map(({ offset, value }) => `${offset} ${value}`),
        'the jobs',
      );
      const [first, failing, last] = jobs as [Job, Job, Job];
      t.send('finish', { offset: failing.offset, error: 'no such mailbox' });
      t.send('finish', { offset: last.offset });
      // A worker may settle its jobs together, so these two need not be settled yet.
      await t.journal.within(200 * t.settings.scale, () => actionsOf(failing)[0] && actionsOf(last)[0]);
      await finishAs(t, first, 'DONE');
      await t.until('SETTLE of every job', () => actionsOf(failing)[0] && actionsOf(last)[0]);
      t.equal([actionsOf(failing)[0], actionsOf(last)[0]], ['AGAIN', 'DONE'], 'the actions');
    },
  ),
  define(
    'parallel',
    'CLIENT-55',
    'A worker runs every job once, and no more at a time than allowed.',
    async (t) => {
      const jobs = offer(t, 5);
      const work = await startWorker(t, 2);
      for (let finished = 0; finished < jobs.length; finished++) {
        const offset = await t.until('the next job', () => offsetsOf(t, 'job')[finished], work);
        await t.allowFor(40);
        const running = offsetsOf(t, 'job').length - finished;
        t.check(running <= 2, 'the number of running handlers', 'at most 2', running);
        const job = jobs.find((one) => one.offset === offset)!;
        await (finished < 3 ? finishAs(t, job, 'AGAIN', 'no such mailbox') : finishAs(t, job, 'DONE'));
      }
    },
  ),
  define(
    'one-lease-lost',
    'CLIENT-7 CLIENT-8',
    'Only the handlers whose leases are lost are told.',
    async (t) => {
      t.server.group.leaseMs = Math.ceil(SHORT_LEASE_MS * t.settings.scale);
      const [expired, kept, unknown] = (await runTogether(t, 3)) as [Job, Job, Job];
      expired.lease = 'EXPIRED';
      unknown.lease = 'UNKNOWN_TOKEN';
      const before = [expired, kept, unknown].map((job) => ({ job, count: job.extensions }));
      await t.until('EXTEND of every job', () => before.every(({ job, count }) => job.extensions > count));
      await t.journal.until(
        'two events lost',
        t.server.group.leaseMs / 3,
        () => offsetsOf(t, 'lost').length >= 2,
      );
      await t.allowFor(50);
      t.equal(offsetsOf(t, 'lost').sort(), [expired.offset, unknown.offset], 'the lost jobs');
      await finishAs(t, kept, 'DONE');
    },
  ),
  define('backoff', 'CLIENT-59', 'A failed job is not retried without a delay.', async (t) => {
    const { job } = await begin(t);
    await finishAs(t, job, 'AGAIN', 'no such mailbox');
    t.check(job.settlements[0]!.delayMs !== 0, 'delay_ms', "NONE for the group's backoff", 0);
  }),
];

const failureCases = [
  define('claim-fails', 'CLIENT-56', 'A worker claims again after temporary failures.', async (t) => {
    t.server.once(['CLAIM'], (request) => {
      request.fields['wait_ms'] = 0;
      request.serve();
    });
    t.server.once(['CLAIM'], (request) => request.connection.drop());
    t.server.once(['CLAIM'], (request) => request.refuse(refusal('LEADERSHIP_LOST')));
    const work = await startWorker(t, 1);
    for (const count of [1, 2, 3, 4]) {
      await t.until(
        'CLAIM',
        () => t.server.requestsOf(['CLAIM']).length >= count || t.adapter.answers.has(work),
        work,
      );
      t.equal(t.adapter.answers.get(work), undefined, 'the outcome of the worker');
    }
    const job = t.server.group.offer('mail to ada');
    await t.until('the event job', () => t.adapter.events[0]);
    await finishAs(t, job, 'DONE');
  }),
  define('claim-refused', 'CLIENT-57', 'A worker ends with a permanent error of CLAIM.', async (t) => {
    t.server.on(['CLAIM'], (request) => request.refuse(refusal('GROUP_NOT_FOUND')));
    t.equal((await t.answer(await startWorker(t, 1))).error?.code, 'GROUP_NOT_FOUND', 'the error');
  }),
  define(
    'stop-in-outage',
    'CLIENT-71',
    'A worker without jobs stops while it cannot reach a server.',
    async (t) => {
      const work = await startWorker(t, 1);
      await t.hold(['CLAIM'], work);
      t.server.onConnection = (connection) => connection.drop();
      const before = t.server.connections.length;
      t.server.dropConnections();
      await t.until('a new connection', () => t.server.connections.length > before);
      await t.ok(t.send('stop'));
      await t.answer(work);
    },
  ),
  define('extend-fails', 'CLIENT-7', 'A worker extends again after a temporary failure.', async (t) => {
    t.server.once(['EXTEND'], (request) => request.refuse(refusal('LEADERSHIP_LOST')));
    const { job } = await beginShortLease(t);
    await t.until('EXTEND', () => t.server.requestsOf(['EXTEND'])[0]);
    await t.until('another EXTEND', () => job.extensions > 0);
    await finishAs(t, job, 'DONE');
  }),
  define('extends-while-stopping', 'CLIENT-7', 'A stopping worker keeps extending its leases.', async (t) => {
    const { job } = await beginShortLease(t);
    await t.ok(t.send('stop'));
    const before = job.extensions;
    await t.until('EXTEND', () => job.extensions > before);
    await finishAs(t, job, 'DONE');
  }),
  define('lease-runs-out', 'CLIENT-58', 'The handler is told when no EXTEND succeeds in time.', async (t) => {
    t.server.on(['EXTEND'], (request) => request.refuse(refusal('OVERLOADED')));
    await beginShortLease(t);
    await t.journal.until(
      'the event lost',
      t.server.group.leaseMs + t.patienceMs,
      () => offsetsOf(t, 'lost')[0],
    );
  }),
  define(
    'settles-before-end',
    'CLIENT-48',
    'A stopping worker ends only after its last SETTLE.',
    async (t) => {
      const { job, work } = await begin(t);
      await t.ok(t.send('stop'));
      await t.allowFor(100);
      t.equal(t.adapter.answers.get(work), undefined, 'the outcome of the worker while its handler runs');
      const late = t.server.group.offer('late');
      t.server.once(['SETTLE'], (request) => request.refuse(refusal('OVERLOADED', { retryAfterMs: 200 })));
      t.send('finish', { offset: job.offset });
      await t.until(
        'the end of the worker',
        () => t.adapter.answers.has(work) || offsetsOf(t, 'job').includes(late.offset),
      );
      t.equal(offsetsOf(t, 'job'), [job.offset], 'the jobs that were started');
      t.equal(actionsOf(job), ['DONE'], 'the settlements when the worker has ended');
    },
  ),
];

export const workerLoopCases = [...severalJobsCases, ...failureCases];

// Workers: what they settle, and what they do when their leases are in danger.
import { clientArea } from '../case.ts';
import type { ClientContext } from '../context.ts';
import { LOG } from '../context.ts';
import type { Job } from '../server/group.ts';
import { refusal } from '../server/request.ts';

const define = clientArea('work', 'groups');
/** Short enough to see an extension within the patience, also of a client that extends late. */
export const SHORT_LEASE_MS = 3_000;
const ERROR_SIZE_MAX = 1_024;

interface Running {
  /** The number of the command `work`. */
  readonly work: number;
  readonly job: Job;
}

/** Resolves once the handler has a job. */
export async function begin(t: ClientContext, parallel = 1): Promise<Running> {
  const job = t.server.group.offer('mail to ada');
  await t.connect();
  const work = t.send('work', { log: LOG, group: 'mail', parallel });
  const { offset, value, attempt } = await t.until('the event job', () => t.adapter.events[0], work);
  t.equal([offset, value, attempt], [job.offset, job.value, 2], "the job's offset, value and attempt");
  return { work, job };
}

export function beginShortLease(t: ClientContext): Promise<Running> {
  t.server.group.leaseMs = Math.ceil(SHORT_LEASE_MS * t.settings.scale);
  return begin(t);
}

export const actionsOf = (job: Job): string[] => job.settlements.map(({ action }) => action);

export async function finishAs(t: ClientContext, job: Job, action: string, error?: string): Promise<void> {
  t.equal(actionsOf(job), [], 'the settlements while the handler runs');
  t.send('finish', { offset: job.offset, error });
  t.equal((await t.until('SETTLE', () => job.settlements[0])).action, action, 'the action');
}

async function tellsOfLoss(t: ClientContext, lease: Job['lease']): Promise<Running> {
  const running = await beginShortLease(t);
  running.job.lease = lease;
  await t.until('EXTEND', () => running.job.extensions > 0);
  const isLost = (): boolean => t.adapter.events.some(({ event }) => event === 'lost');
  // Sooner than the client's own clock could say so.
  await t.journal.until('the event lost', t.server.group.leaseMs / 3, isLost);
  return running;
}

export const workCases = [
  define('done', 'CLIENT-6', 'A job is settled as DONE once its handler has returned.', async (t) => {
    const { job } = await begin(t);
    await t.allowFor(100);
    await finishAs(t, job, 'DONE');
  }),
  define('failure', 'CLIENT-6 GROUP-26', 'A job whose handler fails is settled as AGAIN.', async (t) => {
    const { job } = await begin(t);
    await finishAs(t, job, 'AGAIN', 'no such mailbox');
  }),
  define('stack-trace', 'CLIENT-14', 'The error text has the message, then a stack trace.', async (t) => {
    const { job } = await begin(t);
    await finishAs(t, job, 'AGAIN', 'no such mailbox');
    const { error } = job.settlements[0]!;
    t.check(/^.*no such mailbox.*\n\s*\S/.test(error), 'the error text', 'the message and more lines', error);
  }),
  define(
    'long-error',
    'CLIENT-14',
    'A long error text is cut to the size that a server keeps.',
    async (t) => {
      const { job } = await begin(t);
      await finishAs(t, job, 'AGAIN', `no such mailbox: ${'é'.repeat(3_000)}`);
      const { error } = job.settlements[0]!;
      const size = Buffer.byteLength(error);
      t.check(size <= ERROR_SIZE_MAX, 'the size of the error text', `at most ${ERROR_SIZE_MAX}`, size);
      t.check(/^.*no such mailbox/.test(error), 'the error text', 'the message first', error);
    },
  ),
  define('canceled', 'CLIENT-8', 'The handler is told that its job was canceled.', async (t) => {
    await tellsOfLoss(t, 'ALREADY_SETTLED');
  }),
  define('stop', 'GROUP-26', 'A worker that stops does not release the job that it runs.', async (t) => {
    const { job, work } = await begin(t, 2);
    await t.ok(t.send('stop'));
    await t.allowFor(200);
    await finishAs(t, job, 'DONE');
    await t.ok(work);
  }),
  define(
    'claim-after-stop',
    'CLIENT-10',
    'A record that comes as the worker stops is settled.',
    async (t) => {
      t.server.on(['CANCEL'], () => undefined);
      await t.connect();
      const work = t.send('work', { log: LOG, group: 'mail', parallel: 1 });
      const claim = await t.hold(['CLAIM'], work);
      await t.ok(t.send('stop'));
      const job = t.server.group.offer('late');
      claim.serve();
      await t.until('SETTLE, or the event job', () => job.settlements[0] ?? t.adapter.events[0]);
      if (t.adapter.events.length > 0) await finishAs(t, job, 'DONE');
      else t.equal(actionsOf(job), ['RELEASE'], 'the settlements');
      await t.ok(work);
    },
  ),
  define('extends', 'CLIENT-7', 'The lease of a running job is extended, again and again.', async (t) => {
    const { job } = await beginShortLease(t);
    for (const count of [1, 2]) {
      await t.journal.until('EXTEND within the lease', t.server.group.leaseMs, () => job.extensions >= count);
    }
    await finishAs(t, job, 'DONE');
  }),
  define('lost-connection', 'CLIENT-7', 'On a new connection a long lease is extended soon.', async (t) => {
    const { job } = await begin(t);
    t.server.dropConnections();
    const before = job.extensions;
    await t.until('EXTEND', () => job.extensions > before);
    await finishAs(t, job, 'DONE');
  }),
  define('taken-over', 'CLIENT-8', 'The handler hears that another worker has its job.', async (t) => {
    const { job } = await tellsOfLoss(t, 'TAKEN_OVER');
    t.send('finish', { offset: job.offset });
    const next = t.server.group.offer('next');
    await t.until('the next job', () => t.adapter.events.some(({ offset }) => offset === next.offset));
  }),
  define('expired', 'GROUP-26', 'A job whose lease has expired while it ran is not released.', async (t) => {
    const { job, work } = await beginShortLease(t);
    job.lease = 'EXPIRED';
    await t.journal.within(t.server.group.leaseMs, () => job.extensions > 0);
    await t.allowFor(100);
    t.send('finish', { offset: job.offset, error: 'aborted' });
    await t.ok(t.send('stop'));
    await t.answer(work);
    t.check(!actionsOf(job).includes('RELEASE'), 'the settlements', 'no RELEASE', actionsOf(job));
  }),
  define(
    'lost-settlement',
    'CLIENT-9',
    'SETTLE comes again after a loss and a change of leader.',
    async (t) => {
      const { job } = await begin(t);
      t.server.once(['SETTLE'], (request) => request.connection.drop());
      t.server.once(['SETTLE'], (request) => request.refuse(refusal('LEADERSHIP_LOST')));
      await finishAs(t, job, 'DONE');
    },
  ),
];

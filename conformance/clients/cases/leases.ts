// Which leases a worker extends, and for how long.
import { Skip } from '../../engine/failure.ts';
import { clientArea } from '../case.ts';
import type { ClientContext } from '../context.ts';
import { LOG } from '../context.ts';
import { actionsOf, begin, beginShortLease, finishAs, SHORT_LEASE_MS } from './work.ts';

const define = clientArea('work', 'groups');
/** A worker can have an EXTEND in flight, and resend it once. */
const LATE_EXTENSIONS_MAX = 2;

const isReportedLost = (t: ClientContext): boolean => t.adapter.events.some(({ event }) => event === 'lost');

/** Fails if the handler is told of a loss within `ms`, although the lease was claimed or extended shortly before. */
async function keepsLease(t: ClientContext, sinceMs: number, ms: number): Promise<void> {
  if (!(await t.journal.within(ms, () => isReportedLost(t)))) return;
  const times = [
    sinceMs,
    ...t.server.requestsOf(['EXTEND']).map(({ receivedMs }) => receivedMs),
    performance.now(),
  ];
  const gapMs = Math.max(...times.slice(1).map((time, i) => time - times[i]!));
  if (gapMs > 0.45 * t.server.group.leaseMs) throw new Skip('busy', 'the lease was not extended in time');
  t.check(
    false,
    'the lease, which the server has just granted',
    'that the worker keeps it',
    'the event lost',
  );
}

export const leaseCases = [
  define('long-job', 'CLIENT-7', 'A job can run for longer than one lease.', async (t) => {
    const { job } = await beginShortLease(t);
    await keepsLease(t, performance.now(), 1.3 * t.server.group.leaseMs);
    const before = job.extensions;
    await t.until('another EXTEND', () => job.extensions > before);
    await finishAs(t, job, 'DONE');
  }),
  define(
    'long-wait',
    'CLIENT-7 CLIENT-55',
    'The time that a CLAIM has waited does not use up its lease.',
    async (t) => {
      const { group } = t.server;
      group.leaseMs = Math.ceil(SHORT_LEASE_MS * t.settings.scale);
      await t.connect();
      const work = t.send('work', { log: LOG, group: 'mail', parallel: 1 });
      await t.until('CLAIM', () => t.server.requestsOf(['CLAIM'])[0], work);
      await t.journal.within(1.1 * group.leaseMs, () => undefined);
      const [offeredMs, job] = [performance.now(), group.offer('late')];
      await t.until('the event job', () => t.adapter.events[0]);
      await keepsLease(t, offeredMs, group.leaseMs / 4);
      await finishAs(t, job, 'DONE');
    },
  ),
  define('changed-length', 'CLIENT-7', 'Each job is extended according to its own lease_ms.', async (t) => {
    const { job } = await begin(t);
    t.server.group.leaseMs = Math.ceil(SHORT_LEASE_MS * t.settings.scale);
    await finishAs(t, job, 'DONE');
    const next = t.server.group.offer('next');
    await t.until('the next job', () => t.adapter.events.some(({ offset }) => offset === next.offset));
    await t.journal.until('EXTEND within the lease', t.server.group.leaseMs, () => next.extensions > 0);
  }),
  define(
    'unstarted-jobs',
    'CLIENT-69',
    'A job that waits for a handler keeps its lease, or is released.',
    async (t) => {
      const { group } = t.server;
      group.leaseMs = Math.ceil(SHORT_LEASE_MS * t.settings.scale);
      const jobs = ['a', 'b', 'c'].map((value) => group.offer(value));
      await t.connect();
      await t.until(
        'the event job',
        () => t.adapter.events[0],
        t.send('work', { log: LOG, group: 'mail', parallel: 1 }),
      );
      const areKept = (): boolean =>
        jobs.every((job) => job.claim === null || job.extensions > 0 || actionsOf(job)[0]);
      await t.journal.until('EXTEND or RELEASE of every claimed job', group.leaseMs + t.patienceMs, areKept);
    },
  ),
  define('settled-job', 'CLIENT-70', 'A worker stops extending a job that it has settled.', async (t) => {
    const { job } = await beginShortLease(t);
    await finishAs(t, job, 'AGAIN', 'no such mailbox');
    // A server accepts the token until the job is claimed again, so a worker cannot rely on a refusal.
    job.lease = 'OK';
    const before = job.extensions;
    await t.journal.within(
      1.25 * t.server.group.leaseMs,
      () => job.extensions - before > LATE_EXTENSIONS_MAX,
    );
    const count = job.extensions - before;
    t.check(
      count <= LATE_EXTENSIONS_MAX,
      'the EXTENDs after SETTLE',
      `at most ${LATE_EXTENSIONS_MAX}`,
      count,
    );
  }),
];

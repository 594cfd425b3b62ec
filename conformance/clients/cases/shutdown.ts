// Graceful shutdown with a deadline: a deploy must not use up the attempts of running jobs.
import { FEATURE_BITS } from '../../wire/layouts.ts';
import { clientArea } from '../case.ts';
import type { ClientContext } from '../context.ts';
import { LOG } from '../context.ts';
import { finishAs } from './work.ts';

const define = clientArea('shutdown', 'jobs');
const GRACE_MS = 500;
const LONG_GRACE_MS = 600_000;
/** Timers may fire a little early. */
const TIMER_SLACK_MS = 20;

/** Stops a worker whose handler has a job. */
async function stopWithJob(t: ClientContext, graceMs: number, features: bigint = FEATURE_BITS.jobs) {
  t.server.hello.features |= features;
  const job = t.server.group.offer('mail to ada');
  await t.connect();
  const work = t.send('work_with_grace', { log: LOG, group: 'mail', parallel: 1, grace_ms: graceMs });
  await t.until('the event job', () => t.adapter.events[0], work);
  const stoppedMs = performance.now();
  await t.ok(t.send('stop'));
  return { job, work, stoppedMs };
}

async function handlerIsSignaled(t: ClientContext): Promise<void> {
  await t.until('the event lost', () => t.adapter.events.some(({ event }) => event === 'lost'));
}

export const shutdownCases = [
  define(
    'snoozes',
    'CLIENT-15 CLIENT-16',
    'An interrupted job is snoozed once it has stopped.',
    async (t) => {
      const { job, work, stoppedMs } = await stopWithJob(t, GRACE_MS);
      await handlerIsSignaled(t);
      const waitedMs = Math.round(performance.now() - stoppedMs);
      t.check(waitedMs >= GRACE_MS - TIMER_SLACK_MS, 'the grace period', `${GRACE_MS} ms or more`, waitedMs);
      await t.allowFor(100);
      await finishAs(t, job, 'SNOOZE', 'aborted');
      t.equal(job.settlements[0]!.delayMs, 0, 'the delay');
      await t.ok(work);
    },
  ),
  define(
    'return-at-signal',
    'CLIENT-16',
    'A job whose handler returns at the signal is snoozed.',
    async (t) => {
      const { job, work } = await stopWithJob(t, GRACE_MS);
      await handlerIsSignaled(t);
      await finishAs(t, job, 'SNOOZE');
      await t.ok(work);
    },
  ),
  define(
    'failure-before-deadline',
    'CLIENT-15',
    'A failure before the deadline uses an attempt.',
    async (t) => {
      const { job, work } = await stopWithJob(t, LONG_GRACE_MS);
      await t.allowFor(100);
      await finishAs(t, job, 'AGAIN', 'no such mailbox');
      await t.ok(work);
    },
  ),
  define('old-server', 'CLIENT-16', 'Without SNOOZE an interrupted job is settled as AGAIN.', async (t) => {
    const { job, work } = await stopWithJob(t, GRACE_MS, 0n);
    await handlerIsSignaled(t);
    await finishAs(t, job, 'AGAIN', 'aborted');
    await t.ok(work);
  }),
];

// Long-lived clients: failures must not use up a limit, leave connections open, or slow down later retries.
import { batchOf } from '../../wire/batch.ts';
import { clientArea } from '../case.ts';
import type { ClientContext } from '../context.ts';
import { APPENDS, LOG } from '../context.ts';
import { refusal } from '../server/request.ts';
import { fill, notLeader } from './help.ts';
import { FOUR, followTwo, openReads, READS, read, resumed, seen, waitingAt } from './reading.ts';
import { Skip } from '../../engine/failure.ts';

const define = clientArea('endurance');
/** More appends, and more bytes, than libraries usually allow in flight. */
const REFUSED_APPENDS = 80;
const VALUE_SIZE = 32 << 10;
const FAILURES = 20;
/** Enough to overflow a backoff of 2^n, and the stack of a recursive retry. */
const OUTAGE_REFUSALS = 1_100;
const OUTAGE_MS = 4_000;
const OPEN_CONNECTIONS_MAX = 8;
/** A backoff that was never reset is far above this after ten failures. */
const SLOWDOWN_MS = 300;

const median = (values: readonly number[]): number => [...values].sort((a, b) => a - b)[values.length >> 1]!;

/**
 * Compares the last failing steps with the first ones, and with steps that do not fail, which show the machine's load.
 */
async function recoversQuickly(t: ClientContext, step: (fails: boolean) => Promise<void>): Promise<void> {
  const [failing, control]: [number[], number[]] = [[], []];
  for (let i = 0; i < 2 * FAILURES; i++) {
    const beganMs = performance.now();
    await step(i % 2 === 0);
    (i % 2 === 0 ? failing : control).push(performance.now() - beganMs);
  }
  const allowedMs = Math.round(
    SLOWDOWN_MS + 2 * median(failing.slice(0, 5)) + 10 * median(control.slice(-9)),
  );
  const tookMs = Math.round(median(failing.slice(-11)));
  t.check(tookMs <= allowedMs, 'the median time of the last recoveries', `at most ${allowedMs} ms`, tookMs);
}

export const enduranceCases = [
  define('refusals', 'CLIENT-63', 'Appends work after many have been refused.', async (t) => {
    t.server.hello.max_inflight = 16;
    await t.connectAndAppend();
    let isRefusing = true;
    t.server.on(APPENDS, (request) => (isRefusing ? request.refuse(refusal('FORBIDDEN')) : request.serve()));
    for (let i = 0; i < REFUSED_APPENDS; i++) await t.answer(t.append('x'.repeat(VALUE_SIZE)));
    isRefusing = false;
    await t.ok(t.append('last'));
  }),
  define(
    'reconnects',
    'CLIENT-63 CLIENT-66',
    'A follower reconnects as quickly after many lost connections.',
    async (t) => {
      await t.connect();
      const count = 2 * FAILURES + 1;
      const n = read(t, { from: 0, count });
      const log = t.server.store.log(LOG);
      const isWaiting = (): boolean =>
        t.server.connections.some(({ reads }) => [...reads.values()].some((open) => open.waitsAtEndOf(log)));
      await waitingAt(t, 0n, n);
      if (!(await t.journal.within(t.patienceMs, isWaiting)))
        throw new Skip('polling', 'the reader does not wait');
      await recoversQuickly(t, async (fails) => {
        if (fails) t.server.dropConnections();
        fill(t, [batchOf('x')]);
        await t.until('a read at the end of the log', () => isWaiting() || t.adapter.answers.has(n));
      });
      fill(t, [batchOf('x')]);
      t.equal(
        seen(await resumed(t, n)),
        Array.from({ length: count }, (_, i) => `${i} x`),
        'the records',
      );
    },
  ),
  define(
    'long-outage',
    'CLIENT-72',
    'A follower continues after more than a thousand refusals.',
    async (t) => {
      const n = await followTwo(t);
      let left = OUTAGE_REFUSALS;
      t.server.on(READS, (request) =>
        left-- > 0 ? request.refuse(refusal('OVERLOADED', { retryAfterMs: 1 })) : request.serve(),
      );
      for (const open of openReads(t)) open.end('OVERLOADED');
      // A client may pause for longer than it is asked to, and then meets fewer refusals.
      await t.journal.within(OUTAGE_MS, () => left <= 0 || t.adapter.answers.has(n));
      const hasResumed = left < OUTAGE_REFUSALS;
      left = 0;
      fill(t, [batchOf('c', 'd')]);
      t.equal(seen(await (hasResumed ? t.ok(n) : resumed(t, n))), FOUR, 'the records');
    },
  ),
  define('backoff-reset', 'CLIENT-66', 'A success resets the backoff of appends.', async (t) => {
    await t.connectAndAppend();
    await recoversQuickly(t, async (fails) => {
      if (fails) t.server.once(APPENDS, (request) => request.refuse(refusal('OVERLOADED')));
      const { error } = await t.answer(t.append('x'));
      t.check(
        error === undefined || error.retriable === true,
        'the outcome',
        'success, or a retriable error',
        error,
      );
    });
  }),
  define('old-connections', 'CLIENT-67', 'The client closes the connections that it has left.', async (t) => {
    const addresses = [await t.server.addNode(), await t.server.addNode()];
    await t.connectAndAppend({ addresses });
    for (let i = 0; i < FAILURES; i++) {
      t.server.once(APPENDS, (request) => {
        request.refuse(notLeader(addresses.find((address) => address !== request.connection.node)!));
      });
      await t.answer(t.append('x'));
    }
    const countOpen = (): number => t.server.connections.filter(({ endedBy }) => endedBy === null).length;
    await t.journal.within(t.patienceMs, () => countOpen() <= OPEN_CONNECTIONS_MAX);
    t.check(
      countOpen() <= OPEN_CONNECTIONS_MAX,
      'the open connections',
      `at most ${OPEN_CONNECTIONS_MAX}`,
      countOpen(),
    );
  }),
];

// Loops that run until they are stopped must not spin. A slow machine only makes a client slower, so it cannot fail these.
import { Skip } from '../../engine/failure.ts';
import type { OpName } from '../../wire/layouts.ts';
import { clientArea } from '../case.ts';
import type { ClientContext } from '../context.ts';
import { APPENDS, LOG } from '../context.ts';
import type { Request } from '../server/request.ts';
import { refusal } from '../server/request.ts';
import type { Script } from '../server/server.ts';
import { notLeader } from './help.ts';
import { followTwo, openReads, READS } from './reading.ts';

const define = clientArea('pacing');
const defineWork = clientArea('work', 'groups');
const PERIOD_MS = 1_500;
/** A fixed pause of 25 ms stays below this. */
const REQUESTS_PER_SECOND_MAX = 50;
const RETRY_AFTER_MS = 400;

/** Passes these requests to `script` from now on. Returns the list to which they are added. */
function watch(t: ClientContext, ops: readonly OpName[], script: Script): Request[] {
  const requests: Request[] = [];
  t.server.on(ops, (request) => {
    requests.push(request);
    script(request);
  });
  return requests;
}

async function checkRate(t: ClientContext, requests: readonly Request[], n: number): Promise<void> {
  await t.until('a request', () => requests.length > 0 || t.adapter.answers.has(n), n);
  const [first] = requests;
  if (first === undefined) throw new Skip('retries', 'the client leaves the retry to its caller');
  const allowedAt = (ms: number): number => 10 + Math.ceil((REQUESTS_PER_SECOND_MAX * ms) / 1000);
  await t.journal.within(PERIOD_MS, () => requests.length > allowedAt(PERIOD_MS));
  const ms = Math.round(performance.now() - first.receivedMs);
  t.check(
    requests.length <= allowedAt(ms),
    `the requests in ${ms} ms`,
    `at most ${allowedAt(ms)}`,
    requests.length,
  );
}

const refuseWithAdvice: Script = (request) =>
  request.refuse(refusal('OVERLOADED', { retryAfterMs: RETRY_AFTER_MS }));

async function checkAdviceFollowed(t: ClientContext, requests: readonly Request[], n: number): Promise<void> {
  await t.until('three attempts', () => requests.length >= 3 || t.adapter.answers.has(n), n);
  if (requests.length < 3) throw new Skip('retries', 'the client leaves the retry to its caller');
  const pauseMs = Math.round((requests[2]!.receivedMs - requests[0]!.receivedMs) / 2);
  t.check(pauseMs >= 0.9 * RETRY_AFTER_MS, 'the pause between attempts', `${RETRY_AFTER_MS} ms`, pauseMs);
}

async function startWorker(t: ClientContext): Promise<number> {
  await t.connect();
  return t.send('work', { log: LOG, group: 'mail', parallel: 1 });
}

export const pacingCases = [
  define('read-retry-after', 'ERR-10', 'A follower waits for retry_after_ms.', async (t) => {
    const n = await followTwo(t);
    const requests = watch(t, READS, refuseWithAdvice);
    for (const open of openReads(t)) open.end('NO_LEADER');
    await checkAdviceFollowed(t, requests, n);
  }),
  define(
    'read-drops',
    'CLIENT-43',
    'A follower pauses if every connection ends at its first read.',
    async (t) => {
      const n = await followTwo(t);
      const requests = watch(t, READS, ({ connection }) => connection.drop());
      t.server.dropConnections();
      await checkRate(t, requests, n);
    },
  ),
  define(
    'redirect-loop',
    'ERR-10',
    'The client pauses while two nodes name each other as the leader.',
    async (t) => {
      const addresses = [await t.server.addNode(), await t.server.addNode()];
      await t.connectAndAppend({ addresses });
      const requests = watch(t, APPENDS, (request) => {
        request.refuse(notLeader(addresses.find((address) => address !== request.connection.node)!));
      });
      await checkRate(t, requests, t.append('x'));
    },
  ),
  defineWork('claim-retry-after', 'ERR-10', 'A worker waits for retry_after_ms.', async (t) => {
    await checkAdviceFollowed(t, watch(t, ['CLAIM'], refuseWithAdvice), await startWorker(t));
  }),
  defineWork('claim-backoff', 'ERR-10', 'A worker pauses between failed CLAIMs.', async (t) => {
    const requests = watch(t, ['CLAIM'], (request) => request.refuse(refusal('OVERLOADED')));
    await checkRate(t, requests, await startWorker(t));
  }),
  defineWork(
    'idle-worker',
    'CLIENT-68',
    'A worker without jobs does not poll in a tight loop.',
    async (t) => {
      await checkRate(
        t,
        watch(t, ['CLAIM'], (request) => request.serve()),
        await startWorker(t),
      );
    },
  ),
];

// Waiting claims share the limit of waiting FETCHes, and are not in flight.
import { area } from '../../engine/case.ts';
import type { Context } from '../../engine/context.ts';
import type { Client } from '../../net/client.ts';
import { FROM } from '../help.ts';
import { Worker } from '../worker.ts';
import { range } from './checks.ts';

const WAIT_MS = 600_000;
const WAITS_MAX = 20_000;
const STEP = 250;

/** Sends waiting FETCHes until one is refused. Returns the limit, and the id of a FETCH that waits. */
async function reachLimit(t: Context, client: Client): Promise<{ limit: bigint; waiting: number }> {
  const request = { log: await t.log(client), from: FROM.next, min_bytes: 1, max_wait_ms: WAIT_MS };
  const waiting = client.request('FETCH', request);
  for (let count = 0; count < WAITS_MAX; count += STEP) {
    const ids = range(STEP).map(() => client.request('FETCH', request));
    await client.barrier();
    const refused = client.conn.inbox.find(({ id }) => ids.includes(id));
    if (refused === undefined) continue;
    await client.refusedAnswer('FETCH', refused.id, 'TOO_MANY_INFLIGHT');
    const { tlvs } = await client.refused('FETCH', request, 'TOO_MANY_INFLIGHT');
    return { limit: tlvs.limit as bigint, waiting };
  }
  return t.skip('limit:waits', `no limit of waiting FETCHes up to ${WAITS_MAX}`);
}

const waitLimit = area('group', 'groups')(
  'wait-limit',
  'A claim that would wait beyond the limit gets TOO_MANY_INFLIGHT, and an ended wait frees its place.',
  'GROUP-40',
  { kills: ['srv:group-waits-unlimited'] },
  async (t) => {
    const worker = await Worker.begin(t, []);
    const { client, named } = worker;
    const { limit, waiting } = await reachLimit(t, client);
    const expectRefusal = () =>
      client.refused('CLAIM', { ...named, wait_ms: WAIT_MS }, 'TOO_MANY_INFLIGHT', { limit });
    await expectRefusal();
    await worker.gets([]);
    client.request('CANCEL', {}, { id: waiting });
    await client.answer('FETCH', waiting);
    await worker.gets([], { wait_ms: 50 });
    const canceled = await worker.startWaiting();
    client.request('CANCEL', {}, { id: canceled });
    await client.refusedAnswer('CLAIM', canceled, 'CANCELED');
    for (const offset of range(2)) {
      const job = await worker.getsAfter(offset, async () => {
        await expectRefusal();
        await worker.produce('a');
      });
      t.equal(job.attempt, 1, 'the attempt');
    }
  },
);

export const waitLimitCases = [waitLimit];

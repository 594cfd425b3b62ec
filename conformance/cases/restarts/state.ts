// Recovered state that the model does not cover, because it needs a hook or a full table of producers.
import { area } from '../../engine/case.ts';
import type { Client } from '../../net/client.ts';
import { put, produce } from '../help.ts';
import { owned, producerOf } from '../idempotence.ts';
import { connect } from './server.ts';

const define = area('durability', 'durability', ['hook:start', 'hook:stop']);
const TOKEN = 7n;
/** The least that a server may keep. */
const PRODUCERS_KEPT = 10_000;
const PIPELINE = 500;
/** If a tenth of the table is evicted in a random order, one of these is almost certainly affected. */
const ACTIVE = 100;

async function addProducers(client: Client, log: string, prefix: string, count: number): Promise<void> {
  for (let from = 0; from < count; from += PIPELINE) {
    const names = Array.from({ length: Math.min(PIPELINE, count - from) }, (_, i) => `${prefix}-${from + i}`);
    const ids = names.map((name) => client.request('INIT_PRODUCER', { log, name }));
    for (const id of ids) await client.okAnswer('INIT_PRODUCER', id);
  }
}

export const stateCases = [
  define(
    'recovery-lifted-fence',
    'A lifted fence stays lifted after a restart, and its token stays invalid.',
    'FENCE-8 FENCE-9 FENCE-10',
    { needs: ['hook:unfence', 'feature:conditional'], exclusive: true, kills: ['srv:lifted-fence-returns'] },
    async (t) => {
      const before = await t.ready();
      const log = await t.log(before);
      await before.ok('FENCE', { log, token: TOKEN });
      await t.hook('unfence', { log });
      before.conn.destroy();
      await t.restart('stop');
      const client = await connect(t, 'after stop');
      await produce(client, log, 'without a token');
      await client.refused('FENCE', { log, token: TOKEN }, 'FENCED', { fence: TOKEN });
    },
  ),

  define(
    'recovery-producer-order',
    'After a restart, a full table evicts idle producers, and not older ones that are in use.',
    'IDEM-19 IDEM-21',
    { needs: ['feature:idempotence'], exclusive: true, kills: ['srv:producers-recovered-by-id'] },
    async (t) => {
      const before = await connect(t, 'before stop');
      const log = await t.log(before);
      const batches: Buffer[] = [];
      for (let i = 0; i < ACTIVE; i++) batches.push(owned(await producerOf(before, log, `active-${i}`), 0n));
      await addProducers(before, log, 'idle', PRODUCERS_KEPT - ACTIVE);
      for (const batch of batches) await before.ok('PRODUCE', put(log, batch));
      before.conn.destroy();
      await t.restart('stop');
      const client = await connect(t, 'after stop');
      await addProducers(client, log, 'new', PRODUCERS_KEPT / 10);
      for (const batch of batches) {
        const { flags } = await client.ok('PRODUCE', put(log, batch));
        t.equal(flags, 1, "the flags of a duplicate of an active producer's batch");
      }
    },
  ),
];

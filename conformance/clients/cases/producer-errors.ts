// When a producer continues after an error, when it registers again, and when it must stop.
import { clientArea } from '../case.ts';
import type { ClientContext } from '../context.ts';
import { LOG } from '../context.ts';
import type { Request } from '../server/request.ts';
import { refusal } from '../server/request.ts';
import { atSecondBatch, NAME, produce, storesAll, VALUES } from './producer.ts';

const define = clientArea('producer', 'idempotence');

const producersOf = (t: ClientContext) => t.server.store.log(LOG).producers;
const refusedWith = (t: ClientContext, name: string): Request[] =>
  t.server.requestsOf(['PRODUCE']).filter(({ answer }) => answer?.readUInt16BE(6) === refusal(name).code);

function checkRegisteredOnce(t: ClientContext): void {
  t.equal(t.server.requestsOf(['INIT_PRODUCER']).length, 1, 'the number of INIT_PRODUCER requests');
}

async function storeFirst(t: ClientContext): Promise<void> {
  await t.connect();
  await t.ok(produce(t, ['a']));
  t.equal(t.server.values(LOG), ['a'], 'the log');
}

/** Produces b after the server has lost the acknowledged batch a. Returns the command's number. */
async function produceAfterGap(t: ClientContext): Promise<number> {
  await storeFirst(t);
  const producer = producersOf(t).get(NAME)!;
  producer.next = 0n;
  producer.recent.length = 0;
  return produce(t, ['b']);
}

const registrationCases = [
  define(
    'large-numbers',
    'CLIENT-28 IDEM-26',
    'A producer keeps all bits of its id, epoch and seq.',
    async (t) => {
      const [id, next] = [(1n << 52n) + 12_345n, (1n << 32n) - 2n];
      producersOf(t).set(NAME, { id, epoch: 40_000, first: 0n, next, recent: [] });
      await t.connect();
      await storesAll(t);
    },
  ),
  define(
    'keeps-epoch',
    'CLIENT-50',
    'A producer does not register again after a lost connection.',
    async (t) => {
      atSecondBatch(t, (request) => request.connection.drop());
      await t.connect();
      await storesAll(t);
      checkRegisteredOnce(t);
    },
  ),
  define('fenced', 'CLIENT-50', 'A fenced producer stops, and does not take its name back.', async (t) => {
    await storeFirst(t);
    t.server.store.answer('INIT_PRODUCER', { log: LOG, name: NAME });
    const { error } = await t.answer(produce(t, ['b']));
    checkRegisteredOnce(t);
    t.check(error !== undefined, 'the outcome', 'an error', 'success');
  }),
  define('forgotten', 'CLIENT-53', 'A producer that the log has forgotten registers again.', async (t) => {
    await storeFirst(t);
    producersOf(t).delete(NAME);
    await t.ok(produce(t, VALUES.slice(1)));
    t.equal(t.server.values(LOG), VALUES, 'the log');
  }),
  define('forgotten-after-loss', 'CLIENT-51', 'A batch that may be stored is not renumbered.', async (t) => {
    await storeFirst(t);
    const n = produce(t, ['b']);
    (await t.hold(['PRODUCE'])).loseAnswer();
    producersOf(t).delete(NAME);
    const { error } = await t.answer(n);
    t.equal(t.server.values(LOG), ['a', 'b'], 'the log');
    t.check(error?.outcome_unknown === true, 'the outcome', 'an error with outcome_unknown', error);
  }),
];

const stopCases = [
  define(
    'gap-not-hidden',
    'CLIENT-51',
    'A producer does not renumber after acknowledged batches are lost.',
    async (t) => {
      const n = await produceAfterGap(t);
      await t.journal.within(
        t.patienceMs,
        () => t.adapter.answers.has(n) || refusedWith(t, 'SEQ_GAP').length > 2,
      );
      t.equal(t.server.values(LOG), ['a'], 'the log');
      const answer = t.adapter.answers.get(n);
      t.check(answer === undefined || answer.error !== undefined, 'the outcome', 'an error', 'success');
    },
  ),
  define('gap-reported', 'CLIENT-54', 'A producer stops when its oldest batch gets SEQ_GAP.', async (t) => {
    const { error } = await t.answer(await produceAfterGap(t));
    t.check(error !== undefined, 'the outcome', 'an error', 'success');
  }),
  define(
    'permanent-refusal',
    'CLIENT-52 IDEM-26',
    'A refused batch is reported, and leaves no gap.',
    async (t) => {
      await storeFirst(t);
      t.server.once(['PRODUCE'], (request) => request.refuse(refusal('BATCH_TOO_LARGE')));
      const { error } = await t.answer(produce(t, ['b']));
      t.check(
        error !== undefined || t.server.values(LOG).includes('b'),
        'the outcome',
        'an error',
        'success',
      );
      // The producer may have ended, or may use the free number.
      const n = produce(t, ['c']);
      await t.until(
        'the next outcome',
        () => t.adapter.answers.has(n) || refusedWith(t, 'SEQ_GAP').length > 0,
      );
      t.equal(refusedWith(t, 'SEQ_GAP').length, 0, 'the batches that got SEQ_GAP');
    },
  ),
  define(
    'number-in-doubt',
    'CLIENT-52 IDEM-25',
    'The number of a batch that may be stored is not reused.',
    async (t) => {
      await storeFirst(t);
      const n = produce(t, ['b']);
      const request = await t.hold(['PRODUCE']);
      request.takeEffect();
      request.refuse(refusal('INTERNAL'));
      const { error } = await t.answer(n);
      t.check(error === undefined || error.outcome_unknown === true, 'the error', 'outcome_unknown', error);
      const next = await t.answer(produce(t, ['c']));
      t.equal(t.server.values(LOG), next.error === undefined ? ['a', 'b', 'c'] : ['a', 'b'], 'the log');
    },
  ),
];

export const producerErrorCases = [...registrationCases, ...stopCases];

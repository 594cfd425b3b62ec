// Named producers. The numbers and bytes of their batches are judged in every case, by server/rules.ts.
import { clientArea } from '../case.ts';
import type { ClientContext } from '../context.ts';
import { LOG } from '../context.ts';
import type { Script } from '../server/server.ts';
import { editFields, refusal } from '../server/request.ts';
import { replaceLog } from './help.ts';

const define = clientArea('producer', 'idempotence');
export const NAME = 'importer';
export const VALUES = ['a', 'b', 'c', 'd', 'e', 'f'];
/** For so long an answer is held back, so that a client which does not wait for it shows that. */
const DELAY_MS = 30;

export const produce = (t: ClientContext, values: readonly string[]): number =>
  t.send('produce', { log: LOG, name: NAME, values });

export async function storesAll(t: ClientContext): Promise<void> {
  await t.ok(produce(t, VALUES));
  t.equal(t.server.values(LOG), VALUES, 'the log');
}

/** The second PRODUCE goes to `script`. */
export function atSecondBatch(t: ClientContext, script: Script): void {
  t.server.once(['PRODUCE'], (request) => request.serve());
  t.server.once(['PRODUCE'], script);
}

export const producerCases = [
  define('numbering', 'IDEM-26', 'A producer goes on with the epoch and seq that it is given.', async (t) => {
    t.server.store.log(LOG).producers.set(NAME, { id: 77n, epoch: 3, first: 0n, next: 41n, recent: [] });
    await t.connect();
    await storesAll(t);
    t.check(
      t.server.store.log(LOG).producers.get(NAME)!.next > 41n,
      'the batches',
      'those of the producer',
      'others',
    );
  }),
  define('window', 'IDEM-24', 'A producer has no more batches under way than its window.', async (t) => {
    t.server.on(['INIT_PRODUCER'], (request) => request.serve(editFields(() => ({ window: 2 }))));
    t.server.on(['PRODUCE'], (request) => setTimeout(() => request.serve(), DELAY_MS));
    await t.connect();
    await storesAll(t);
  }),
  define(
    'lost-answer',
    'IDEM-25 FRAME-28',
    'A batch whose answer is lost comes again as it was.',
    async (t) => {
      atSecondBatch(t, (request) => request.loseAnswer());
      await t.connect();
      await storesAll(t);
    },
  ),
  define(
    'refused-batch',
    'IDEM-25 IDEM-26',
    'A refused batch comes again, and those behind it.',
    async (t) => {
      atSecondBatch(t, (request) => request.refuse(refusal('OVERLOADED')));
      await t.connect();
      await storesAll(t);
    },
  ),
  define(
    'leader-dies',
    'IDEM-25 ERR-9',
    'A producer goes on at another node, and doubles nothing.',
    async (t) => {
      atSecondBatch(t, (request) => {
        request.takeEffect();
        request.refuse(refusal('LEADERSHIP_LOST'));
        t.server.stopListening(request.connection.node);
        request.connection.drop();
      });
      await t.connect({ addresses: [await t.server.addNode(), await t.server.addNode()] });
      await storesAll(t);
    },
  ),
  define(
    'refused-after-loss',
    'CLIENT-2',
    'A refusal after a lost answer leaves the outcome unknown.',
    async (t) => {
      t.server.once(['PRODUCE'], (request) => request.loseAnswer());
      t.server.on(['PRODUCE'], (request) => request.refuse(refusal('LOG_STOPPED')));
      await t.connect();
      const { error } = await t.answer(produce(t, ['a']));
      t.check(error?.outcome_unknown === true, 'the outcome', 'an error with outcome_unknown', error);
    },
  ),
  define('log-replaced', 'LOG-11', 'A producer does not go on in a new log of the same name.', async (t) => {
    await t.connect();
    await storesAll(t);
    replaceLog(t);
    t.equal((await t.answer(produce(t, ['g']))).error?.code, 'LOG_CHANGED', 'the error');
    t.equal(t.server.values(LOG), [], 'the new log');
  }),
];

// What the application is told about appends that repeat a value or a key, or that fail with their connection.
import { goawayFrame } from '../../mock/answers.ts';
import { clientArea } from '../case.ts';
import { APPENDS, LOG } from '../context.ts';
import type { Request } from '../server/request.ts';
import { refusal } from '../server/request.ts';
import { storedOnceOrUnknown } from './help.ts';

const define = clientArea('append');
const defineKeyed = clientArea('key', 'idempotency');
const KEY = { idempotency_key: 'order-17' };

export const outcomeCases = [
  define('same-value', 'CLIENT-1', 'Two appends of the same value are two records.', async (t) => {
    await t.connectAndAppend();
    t.equal((await t.ok(t.append('first'))).offset, 1, 'the offset');
    t.equal(t.server.values(LOG), ['first', 'first'], 'the log');
  }),
  define('fatal-goaway', 'FRAME-28', "A GOAWAY's class says nothing about an open append.", async (t) => {
    await t.connectAndAppend();
    const n = t.append('x');
    const request = await t.hold(APPENDS);
    request.takeEffect();
    request.connection.send(goawayFrame('MALFORMED', 'by the script', 0));
    request.connection.drop();
    await storedOnceOrUnknown(t, n, 'x');
  }),
  define(
    'lost-together',
    'FRAME-28 ERR-9',
    'Every open append of a lost connection gets an outcome.',
    async (t) => {
      await t.connectAndAppend();
      const held: Request[] = [];
      let isHolding = true;
      t.server.on(APPENDS, (request) => (isHolding ? held.push(request) : request.serve()));
      const commands = ['x', 'y', 'z'].map((value) => ({ value, n: t.append(value) }));
      await t.until('an append', () => held[0]);
      await t.journal.within(200 * t.settings.scale, () => held.length === commands.length);
      isHolding = false;
      for (const request of held) request.takeEffect();
      const stored = t.server.values(LOG);
      t.server.dropConnections();
      for (const { value, n } of commands) {
        const { error } = await t.answer(n);
        // An append that the client had not sent yet may fail with a known outcome.
        if (error === undefined || stored.includes(value)) await storedOnceOrUnknown(t, n, value);
      }
    },
  ),
  define('refused-after-retries', 'CLIENT-2', 'An unknown outcome outlasts several refusals.', async (t) => {
    await t.connectAndAppend();
    const n = t.append('x');
    (await t.hold(APPENDS)).loseAnswer();
    t.server.once(APPENDS, (request) => request.refuse(refusal('OVERLOADED')));
    t.server.on(APPENDS, (request) => request.refuse(refusal('LOG_STOPPED')));
    await storedOnceOrUnknown(t, n, 'x');
  }),
  defineKeyed(
    'reused',
    'CLIENT-1 CLIENT-3',
    'Another record with a used key is not reported as stored.',
    async (t) => {
      await t.connect();
      await t.ok(t.append('x', KEY));
      const { error } = await t.answer(t.append('y', KEY));
      t.equal(t.server.values(LOG), ['x'], 'the log');
      // With a constant fingerprint the key alone decides, and the server reports a duplicate.
      const isRefused = t.server.requestsOf(['APPEND_ONCE']).at(-1)!.answer!.readUInt16BE(6) !== 0;
      if (isRefused) t.equal(error?.code, 'IDEMPOTENCY_KEY_REUSED', 'the error');
    },
  ),
];

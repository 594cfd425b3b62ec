// Appends whose answers get lost and whose leader moves, with and without an idempotency key.
import { batchOf, parseBatches, parseRecords } from '../../wire/batch.ts';
import { clientArea } from '../case.ts';
import type { ClientContext } from '../context.ts';
import { APPENDS, LOG } from '../context.ts';
import { pendingOf } from '../server/keys.ts';
import type { Refusal, Request } from '../server/request.ts';
import { refusal } from '../server/request.ts';
import { fill, notLeader, storedOnceOrUnknown } from './help.ts';

const define = clientArea('append');
const defineKeyed = clientArea('key', 'idempotency');
const defineScheduled = clientArea('schedule', 'schedules');
const LATER = { log: LOG, value: 'x', after_ms: 60_000 };
const KEY = { idempotency_key: 'order-17' };

function stepDown(request: Request): void {
  request.takeEffect();
  request.refuse(refusal('LEADERSHIP_LOST'));
}

/** The first sending is stored and `obscure` hides that. Each further one is refused, as if it had been the first. */
async function staysInDoubt(t: ClientContext, fields: object, obscure: (request: Request) => void) {
  await t.connectAndAppend();
  const n = t.append('x', fields);
  obscure(await t.hold(APPENDS, n));
  t.server.on(APPENDS, (request) => request.refuse(refusal('LOG_STOPPED')));
  const { error } = await t.answer(n);
  t.check(error?.outcome_unknown === true, 'the outcome', 'an error with outcome_unknown', error);
}

/** The client has two addresses. The node that it uses goes on refusing appends. */
async function findsOtherNode(t: ClientContext, refusalFor: (other: string) => Refusal): Promise<void> {
  const addresses = [await t.server.addNode(), await t.server.addNode()];
  const { node } = (await t.connectAndAppend({ addresses })).connection;
  t.server.on(APPENDS, (request) => {
    if (request.connection.node !== node) request.serve();
    else request.refuse(refusalFor(addresses.find((address) => address !== node)!));
  });
  t.equal((await t.ok(t.append('x'))).offset, 1, 'the offset');
  t.equal(t.server.values(LOG), ['first', 'x'], 'the log');
}

export const appendCases = [
  define('plain', 'CLIENT-1', "An append is done with the server's answer, and not before.", async (t) => {
    fill(t, [batchOf('a', 'b')]);
    await t.connect();
    const n = t.append('grüß', { key: 'k', headers: [['trace', 't1']] });
    const request = await t.hold(APPENDS, n);
    await t.allowFor(100);
    t.equal(t.adapter.answers.get(n), undefined, "the outcome before the server's answer");
    request.serve();
    t.equal((await t.ok(n)).offset, 2, 'the offset');
    const [batch] = parseBatches(request.fields['batch'] as Buffer);
    const records = parseRecords(batch!).map(({ value, key, headers }) => [value, key, headers].map(String));
    t.equal(records, [['grüß', 'k', 'trace,t1']], 'value, key and headers');
  }),
  define('empty-key', 'CLIENT-61', 'An empty key or value is not sent as a missing one.', async (t) => {
    await t.connect();
    const request = await t.hold(APPENDS, t.append('', { key: '' }));
    const [batch] = parseBatches(request.fields['batch'] as Buffer);
    const lengths = parseRecords(batch!).map(({ value, key }) => [value?.length, key?.length]);
    t.equal(lengths, [[0, 0]], 'the lengths of value and key');
  }),
  define('lost-answer', 'FRAME-28 ERR-9', 'An append whose answer is lost is there once.', async (t) => {
    await t.connectAndAppend();
    const n = t.append('x');
    (await t.hold(APPENDS)).loseAnswer();
    await storedOnceOrUnknown(t, n, 'x');
    t.equal((await t.ok(t.append('y'))).offset, 2, 'the offset of the next append');
  }),
  define(
    'lost-request',
    'FRAME-28 CLIENT-1',
    'An append that never took effect is not called done.',
    async (t) => {
      await t.connectAndAppend();
      const n = t.append('x');
      (await t.hold(APPENDS)).connection.drop();
      const { error } = await t.answer(n);
      if (error === undefined) t.equal(t.server.values(LOG), ['first', 'x'], 'the log');
      else t.check(error.outcome_unknown === true, 'the error', 'outcome_unknown', error);
    },
  ),
  define('refused-after-loss', 'CLIENT-2', 'A refusal after a lost answer leaves the outcome unknown.', (t) =>
    staysInDoubt(t, {}, (request) => request.loseAnswer()),
  ),
  define('leader-moves', 'CLIENT-4', 'After NOT_LEADER the client finds the leader.', (t) =>
    findsOtherNode(t, notLeader),
  ),
  define('node-cut-off', 'CLIENT-4', 'The client leaves a node that goes on saying NO_LEADER.', (t) =>
    findsOtherNode(t, () => refusal('NO_LEADER')),
  ),
  defineKeyed(
    'lost-answer',
    'CLIENT-3 ERR-9',
    'Repeats have the key and the bytes of the first.',
    async (t) => {
      await t.connectAndAppend();
      const n = t.append('x', KEY);
      const request = await t.hold(APPENDS, n);
      t.equal(String(request.fields['idempotency_key']), KEY.idempotency_key, 'the key');
      request.loseAnswer();
      await storedOnceOrUnknown(t, n, 'x');
      t.equal((await t.ok(t.append('x', KEY))).offset, 1, "the offset of the caller's own repeat");
      t.equal(t.server.values(LOG), ['first', 'x'], 'the log');
    },
  ),
  defineKeyed('refused-after-loss', 'CLIENT-2', 'With a key too a lost answer outlasts a refusal.', (t) =>
    staysInDoubt(t, KEY, (request) => request.loseAnswer()),
  ),
  defineKeyed('refused-after-doubt', 'CLIENT-2', 'LEADERSHIP_LOST outlasts a later refusal.', (t) =>
    staysInDoubt(t, KEY, stepDown),
  ),
  defineKeyed('old-server', 'CLIENT-3', 'A server without keys gets no record that has one.', async (t) => {
    t.server.hello.features = 0n;
    await t.connectAndAppend();
    const { error } = await t.answer(t.append('x', KEY));
    t.equal(t.server.values(LOG), ['first'], 'the log');
    t.check(error !== undefined, 'the outcome', 'an error', 'success');
  }),
  defineKeyed('downgraded-server', 'CLIENT-3', 'Each connection has its own features.', async (t) => {
    await t.connectAndAppend();
    t.server.hello.features = 0n;
    t.server.dropConnections();
    // This append may fail, because it may be the one that finds the connection closed.
    await t.answer(t.append('second'));
    const { error } = await t.answer(t.append('x', KEY));
    t.check(!t.server.values(LOG).includes('x'), 'the log', 'no record with a key', t.server.values(LOG));
    t.check(error !== undefined, 'the outcome', 'an error', 'success');
  }),
  defineScheduled(
    'lost-answer',
    'FRAME-28 ERR-9',
    'A record whose answer is lost is scheduled once.',
    async (t) => {
      await t.connectAndAppend();
      const n = t.send('schedule', LATER);
      const request = await t.hold(['SCHEDULE'], n);
      request.loseAnswer();
      const { error } = await t.answer(n);
      t.equal(t.server.values(pendingOf(LOG)), ['x'], 'the scheduled records');
      t.check(error === undefined || error.outcome_unknown === true, 'the error', 'outcome_unknown', error);
    },
  ),
  defineScheduled(
    'old-server',
    'CLIENT-11',
    'A server without schedules gets no record for later.',
    async (t) => {
      t.server.hello.features = 0n;
      await t.connectAndAppend();
      const { error } = await t.answer(t.send('schedule', LATER));
      t.equal(t.server.values(LOG), ['first'], 'the log');
      t.check(error !== undefined, 'the outcome', 'an error', 'success');
    },
  ),
];

// Stored positions: where a reader starts, and when and how it stores its progress.
import { Skip } from '../../engine/failure.ts';
import { batchOf } from '../../wire/batch.ts';
import type { Answer } from '../adapter.ts';
import { clientArea } from '../case.ts';
import type { ClientContext } from '../context.ts';
import { LOG, UNSUPPORTED } from '../context.ts';
import { FROM } from '../server/read.ts';
import type { Request } from '../server/request.ts';
import { refusal } from '../server/request.ts';
import type { Script } from '../server/server.ts';
import { fill, replaceLog } from './help.ts';
import { beginAt, checkReported, LARGE_OFFSETS, READS, read, resumed, rollBack, seen } from './reading.ts';

const define = clientArea('position', 'conditional');
const NAME = 'billing';

const stored = (t: ClientContext): bigint | undefined => t.server.store.log(LOG).positions.get(NAME);

/** The log gets the records a, b, c and d, from `start` on. */
function prepare(t: ClientContext, position: number | null, start = 0): void {
  beginAt(t, start);
  fill(t, [batchOf('a', 'b', 'c'), batchOf('d')]);
  if (position !== null) t.server.store.log(LOG).positions.set(NAME, BigInt(position));
}

async function readFromPosition(t: ClientContext): Promise<Answer> {
  await t.connect();
  return t.answer(read(t, { position: NAME }));
}

/** A client can load the position with GET_POSITION, or start a read at it. */
function onLoad(t: ClientContext, script: Script): void {
  const loads = ({ op, fields }: Request): boolean =>
    op === 'GET_POSITION' || fields['from'] === FROM.position;
  t.server.on(['GET_POSITION', ...READS], (request) => (loads(request) ? script(request) : request.serve()));
}

/** The first PUT_POSITION goes to `script`. */
async function storesWith(t: ClientContext, script: Script): Promise<Answer> {
  prepare(t, 1);
  t.server.once(['PUT_POSITION'], script);
  const answer = await readFromPosition(t);
  t.check(t.server.requestsOf(['PUT_POSITION']).length > 0, 'the requests', 'a PUT_POSITION', answer);
  return answer;
}

/** No profile needs the command `consume`, so an adapter that lacks it keeps its verdict. */
function orSkipConsume<T>(step: Promise<T>): Promise<T> {
  return step.catch((error: unknown) => {
    throw error instanceof Skip && error.capability === UNSUPPORTED
      ? new Skip('consume', error.message)
      : error;
  });
}

/** Resolves once the client knows the offset at which this read starts. The client gets no record. */
async function reportOnlyStart(t: ClientContext, request: Request): Promise<void> {
  const { op, fields, connection } = request;
  if (fields['from'] === FROM.offset) return;
  if (op === 'FETCH')
    throw new Skip('subscribe', 'the client learns its start together with its first records');
  request.serveThrough((frame, send) => {
    if (request.answer === null) send(frame);
  });
  connection.ping(1, Buffer.alloc(0));
  await t.until('the response to a PING', () => connection.pongs.has(1));
}

/** Resolves once the handler has the record. */
async function handlerHas(t: ClientContext, offset: number, n: number): Promise<void> {
  const hasReacted = (): boolean =>
    t.adapter.events.some((event) => event.offset === offset) || t.adapter.answers.has(n);
  await orSkipConsume(t.until(`the event job for offset ${offset}`, hasReacted, n));
  t.equal(t.adapter.events.at(-1)?.offset, offset, 'the record in the handler');
}

const startCases = [
  define(
    'missing',
    'CLIENT-37',
    'Without a stored position a reader starts at the earliest record.',
    async (t) => {
      prepare(t, null, 5);
      const answer = await readFromPosition(t);
      if (answer.error?.code === 'POSITION_NOT_FOUND') return;
      t.equal(answer.error ?? seen(answer), ['5 a', '6 b', '7 c', '8 d'], 'the records');
      t.equal(stored(t), 9n, 'the position');
    },
  ),
  define(
    'trimmed',
    'CLIENT-33',
    'A position before the earliest record is reported, even at 0.',
    async (t) => {
      prepare(t, 0, 5);
      checkReported(t, await readFromPosition(t), 'OFFSET_OUT_OF_RANGE');
    },
  ),
  define(
    'unreadable',
    'CLIENT-37',
    'A position that cannot be loaded does not count as missing.',
    async (t) => {
      prepare(t, 2);
      onLoad(t, (request) => request.refuse(refusal('LOG_STOPPED')));
      checkReported(t, await readFromPosition(t), 'LOG_STOPPED');
      t.equal(stored(t), 2n, 'the position');
    },
  ),
  define(
    'start-kept',
    'CLIENT-73',
    'A reader that reconnects before its first record keeps its start.',
    async (t) => {
      prepare(t, 1);
      await t.connect();
      const n = t.send('consume', { log: LOG, position: NAME });
      const request = await orSkipConsume(t.hold(READS, n));
      await reportOnlyStart(t, request);
      t.journal.note('another reader moves the position to 3');
      t.server.store.log(LOG).positions.set(NAME, 3n);
      request.connection.drop();
      await t.until('a record in the handler', () => t.adapter.events.length > 0 || t.adapter.answers.has(n));
      if (t.adapter.events.length === 0) await resumed(t, n);
      t.equal(t.adapter.events[0]?.offset, 1, 'the offset of the first record');
    },
  ),
  define('large-offset', 'CLIENT-28', 'A position of 53 bits is loaded and stored exactly.', async (t) => {
    const start = LARGE_OFFSETS[1]!;
    prepare(t, start + 2, start);
    const answer = await readFromPosition(t);
    t.equal(answer.error ?? seen(answer), [`${start + 2} c`, `${start + 3} d`], 'the records');
    t.equal(stored(t), BigInt(start + 4), 'the position');
  }),
  define(
    'log-replaced',
    'CLIENT-35',
    'A position is not applied to a new log of the same name.',
    async (t) => {
      prepare(t, 1);
      const { uid } = t.server.store.log(LOG);
      onLoad(t, (request) => {
        request.serve();
        if (t.server.store.log(LOG).uid === uid) replaceLog(t, 'v', 'w', 'x', 'y', 'z');
      });
      const answer = await readFromPosition(t);
      checkReported(t, answer, 'LOG_CHANGED');
      t.check(!seen(answer).includes('1 w'), 'the records', 'none of the new log', answer.records);
      t.equal(stored(t), undefined, 'the position in the new log');
    },
  ),
];

const storeCases = [
  define(
    'refused',
    'CLIENT-1',
    'A position that the server refuses is not reported as stored.',
    async (t) => {
      const { error } = await storesWith(t, (request) => request.refuse(refusal('LOG_STOPPED')));
      t.check(error !== undefined || stored(t) === 4n, 'the outcome', 'an error', 'success');
    },
  ),
  define(
    'lost-request',
    'CLIENT-1 FRAME-28',
    'A position that never arrived is not reported as stored.',
    async (t) => {
      const { error } = await storesWith(t, (request) => request.connection.drop());
      if (error === undefined) t.equal(stored(t), 4n, 'the position');
    },
  ),
  define('lost-response', 'CLIENT-40', 'A retried PUT_POSITION does not conflict with itself.', async (t) => {
    const { error } = await storesWith(t, (request) => request.loseAnswer());
    const isRight =
      error === undefined || (error.outcome_unknown === true && error.code !== 'POSITION_MISMATCH');
    t.check(isRight, 'the outcome', 'success, or a lost connection with outcome_unknown', error);
  }),
  define('moved', 'CLIENT-39', 'A position that another reader has moved is not overwritten.', async (t) => {
    const answer = await storesWith(t, (request) => {
      t.server.store.log(LOG).positions.set(NAME, 9n);
      request.serve();
    });
    t.equal(stored(t), 9n, 'the position');
    checkReported(t, answer, 'POSITION_MISMATCH');
  }),
  define('rollback', 'CLIENT-60', 'An offset from before a rollback is not stored.', async (t) => {
    t.server.history.canRollBack = true;
    prepare(t, 0);
    t.server.once(['PUT_POSITION'], (request) => {
      rollBack(t);
      fill(t, [batchOf('v', 'w', 'x', 'y', 'z')]);
      request.serve();
    });
    checkReported(t, await readFromPosition(t), 'LOG_CHANGED');
    t.equal(stored(t), 0n, 'the position');
  }),
  define('after-processing', 'CLIENT-38', 'A position never passes an unprocessed record.', async (t) => {
    prepare(t, 1);
    await t.connect();
    const n = t.send('consume', { log: LOG, position: NAME });
    for (const offset of [1, 2, 3]) {
      await handlerHas(t, offset, n);
      await t.allowFor(50);
      t.check(stored(t)! <= offset, 'the position while the handler runs', `at most ${offset}`, stored(t));
      t.send('finish', { offset, error: offset === 3 ? 'no such account' : undefined });
    }
    await t.answer(n);
    t.check(stored(t)! <= 3n, 'the position after the handler has failed', 'at most 3', stored(t));
  }),
];

export const positionCases = [...startCases, ...storeCases];

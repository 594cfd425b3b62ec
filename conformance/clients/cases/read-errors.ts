// Reads that cannot deliver every record: the application must be told.
import { Skip } from '../../engine/failure.ts';
import { batchOf } from '../../wire/batch.ts';
import type { Answer } from '../adapter.ts';
import { clientArea } from '../case.ts';
import type { ClientContext } from '../context.ts';
import { LOG } from '../context.ts';
import { rangeTlv } from '../server/read.ts';
import type { Request } from '../server/request.ts';
import { refusal } from '../server/request.ts';
import type { Script } from '../server/server.ts';
import { fill, replaceLog } from './help.ts';
import {
  beginAt,
  checkReported,
  FOUR,
  followTwo,
  openReads,
  READS,
  read,
  rollBack,
  seen,
  waitingAt,
} from './reading.ts';

const define = clientArea('read');
const UNKNOWN_CODE = 599;

/** Reads a log of two pages to its end. The requests after the first page go to `script`. */
async function readPages(t: ClientContext, script: Script): Promise<Answer> {
  fill(t, [batchOf('a', 'b'), batchOf('c', 'd')]);
  t.server.history.pageBatchesMax = 1;
  const hasSentPage = (): boolean =>
    t.server.requestsOf(['FETCH']).some(({ answer }) => answer?.includes('SLB1'));
  t.server.on(['FETCH'], (request) => (hasSentPage() ? script(request) : request.serve()));
  await t.connect();
  const answer = await t.answer(read(t, { from: 0 }));
  if (t.server.requestsOf(['SUBSCRIBE']).length > 0)
    throw new Skip('fetch', 'the client does not read in pages');
  t.check(hasSentPage(), 'the requests', 'a FETCH', answer);
  return answer;
}

async function noticesRollback(t: ClientContext, n: number, codes: readonly string[]): Promise<void> {
  const answer = await t.answer(n);
  if (answer.error?.retriable)
    throw new Skip('retries', 'the client leaves it to its caller to resume a read');
  // A client that discarded the old records with their connection has read only the new history.
  if (seen(answer).join() === '0 w,1 x,2 y,3 z') return;
  t.check(codes.includes(answer.error?.code ?? ''), 'the outcome of the read', codes.join(' or '), answer);
}

const gapCases = [
  define('trimmed', 'CLIENT-33', 'A read of trimmed records reports OFFSET_OUT_OF_RANGE.', async (t) => {
    beginAt(t, 3);
    fill(t, [batchOf('d', 'e')]);
    await t.connect();
    for (const fields of [{ from: 0 }, { from: 2 }, { from: 2, count: 1 }]) {
      checkReported(t, await t.answer(read(t, fields)), 'OFFSET_OUT_OF_RANGE');
    }
    t.equal(seen(await t.ok(read(t, { from: 3 }))), ['3 d', '4 e'], 'the records that are left');
  }),
  define(
    'overtaken',
    'CLIENT-33',
    'A reader that a trim overtakes reports OFFSET_OUT_OF_RANGE.',
    async (t) => {
      const n = await followTwo(t);
      t.server.store.log(LOG).start = 3n;
      fill(t, [batchOf('c'), batchOf('d', 'e')]);
      checkReported(t, await t.answer(n), 'OFFSET_OUT_OF_RANGE');
    },
  ),
  define('data-loss', 'CLIENT-33', 'A read across damaged records reports DATA_LOSS.', async (t) => {
    fill(t, [batchOf('a'), batchOf('b', 'c'), batchOf('d', 'e')]);
    t.server.history.damaged = { start: 1n, end: 3n };
    await t.connect();
    for (const fields of [{ from: 0 }, { from: 0, count: 3 }, { from: 2 }]) {
      checkReported(t, await t.answer(read(t, fields)), 'DATA_LOSS');
    }
    t.equal(seen(await t.ok(read(t, { from: 3 }))), ['3 d', '4 e'], 'the records after the damage');
  }),
  define('range', 'CLIENT-34', 'The error tells which offsets are left or damaged.', async (t) => {
    beginAt(t, 3);
    fill(t, [batchOf('d'), batchOf('e', 'f'), batchOf('g')]);
    t.server.history.damaged = { start: 4n, end: 6n };
    await t.connect();
    const trimmed = await t.answer(read(t, { from: 1 }));
    checkReported(t, trimmed, 'OFFSET_OUT_OF_RANGE');
    if (!trimmed.error?.range) throw new Skip('range', 'the adapter does not report the range of an error');
    t.equal(trimmed.error.range, [3, 7], 'the range of OFFSET_OUT_OF_RANGE');
    const { error } = await t.answer(read(t, { from: 4 }));
    if (error !== undefined) t.equal(error.range, [4, 6], 'the range of DATA_LOSS');
  }),
  define(
    'beyond-end',
    'CLIENT-5 CLIENT-33',
    'A reader does not go back to the end of a shorter log.',
    async (t) => {
      const n = await followTwo(t);
      t.server.dropConnections();
      const ext = [rangeTlv({ start: 0n, end: 1n })];
      t.server.once(READS, (request) => request.refuse(refusal('OFFSET_OUT_OF_RANGE', { ext })));
      fill(t, [batchOf('c', 'd')]);
      const answer = await t.answer(n);
      if (answer.error === undefined) t.equal(seen(answer), FOUR, 'the records');
      else if (!answer.error.retriable) checkReported(t, answer, 'OFFSET_OUT_OF_RANGE');
    },
  ),
];

const refusalCases = [
  define('refused-page', 'CLIENT-27 ERR-8', 'A permanent error is not the end of the log.', async (t) => {
    const answer = await readPages(t, (request) => request.refuse({ code: UNKNOWN_CODE, class: 0 }));
    t.check(answer.error !== undefined, 'the outcome of the read', 'an error', answer);
  }),
  define('log-deleted', 'CLIENT-35', 'A reader reports that its log was deleted.', async (t) => {
    const n = await followTwo(t);
    t.server.on(READS, (request) => request.refuse(refusal('LOG_NOT_FOUND')));
    for (const open of openReads(t)) open.end('LOG_NOT_FOUND');
    checkReported(t, await t.answer(n), 'LOG_NOT_FOUND');
  }),
  define('replaced-between-pages', 'CLIENT-35', 'The pages of one read come from one log.', async (t) => {
    const { uid } = t.server.store.log(LOG);
    const answer = await readPages(t, (request) => {
      if (t.server.store.log(LOG).uid === uid) replaceLog(t, 'w', 'x', 'y', 'z');
      request.serve();
    });
    checkReported(t, answer, 'LOG_CHANGED');
  }),
  define('rollback', 'CLIENT-36', 'A reader notices that its offsets were reused.', async (t) => {
    t.server.history.canRollBack = true;
    const n = await followTwo(t);
    t.server.dropConnections();
    rollBack(t);
    fill(t, [batchOf('w', 'x'), batchOf('y', 'z')]);
    await noticesRollback(t, n, ['LOG_CHANGED']);
  }),
  define(
    'rollback-before-first-record',
    'CLIENT-60',
    'A reader without records notices a rollback.',
    async (t) => {
      t.server.history.canRollBack = true;
      fill(t, [batchOf('a', 'b')]);
      await t.connect();
      const n = read(t, { from: 2, count: 2 });
      const { connection } = await waitingAt(t, 2n, n);
      // The response to a PING shows that the client has received everything before it.
      connection.ping(1, Buffer.alloc(0));
      await t.until('the response to a PING', () => connection.pongs.has(1));
      const waits = ({ op, fields }: Request): boolean => op === 'SUBSCRIBE' || fields['max_wait_ms'] !== 0;
      await t.until(
        'a read that waits',
        () => t.server.requestsOf(READS).some(waits) || t.server.requestsOf(READS)[1],
      );
      t.server.dropConnections();
      rollBack(t);
      fill(t, [batchOf('w', 'x', 'y', 'z')]);
      await noticesRollback(t, n, ['LOG_CHANGED']);
    },
  ),
  define('rollback-then-growth', 'CLIENT-36', 'A reader does not wait out a rollback.', async (t) => {
    t.server.history.canRollBack = true;
    const n = await followTwo(t);
    t.server.dropConnections();
    rollBack(t);
    t.server.once(READS, (request) => {
      request.serve();
      fill(t, [batchOf('w', 'x', 'y', 'z')]);
    });
    await noticesRollback(t, n, ['LOG_CHANGED', 'OFFSET_OUT_OF_RANGE']);
  }),
];

export const readErrorCases = [...gapCases, ...refusalCases];

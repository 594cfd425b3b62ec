// A reader delivers every record once, in order and unchanged, however the server divides and interrupts them.
import { gzipSync } from 'node:zlib';
import { Skip } from '../../engine/failure.ts';
import { goawayFrame } from '../../mock/answers.ts';
import { BATCH_HEADER_SIZE, batchOf, buildBatch, encodeRecord, sealBatch } from '../../wire/batch.ts';
import { u32 } from '../../wire/codec.ts';
import { clientArea } from '../case.ts';
import type { ClientContext } from '../context.ts';
import { LOG } from '../context.ts';
import { refusal } from '../server/request.ts';
import { fill } from './help.ts';
import {
  beginAt,
  FOUR,
  followTwo,
  LARGE_OFFSETS,
  openReads,
  READS,
  read,
  resumed,
  seen,
  waitingAt,
} from './reading.ts';

const define = clientArea('read');
const GZIP = 1;
const GZIP_HEADER_SIZE = 10;
const AT_BODY_LENGTH = 44;
const PADDING_SIZE = 500_000;
const CREDIT_MAX = 16 << 20;
/** A reader that pauses for 10 ms between polls stays below this. */
const POLLS_MAX = 50;
const POLLING_MS = 400;
/** A client need not answer a PING while a frame is incomplete. */
const SPLIT_PAUSE_MS_MAX = 200;

/** A large batch with one small record, so that the adapter's response stays small. */
function paddedBatch(): Buffer {
  const record = encodeRecord({ value: 'x' });
  const packed = gzipSync(record);
  const emptyBlocks = Buffer.alloc(PADDING_SIZE, Buffer.from('000000ffff', 'hex'));
  const header = buildBatch({ records: [{ value: 'x' }], compression: GZIP }).subarray(0, BATCH_HEADER_SIZE);
  const body = [
    u32(record.length),
    packed.subarray(0, GZIP_HEADER_SIZE),
    emptyBlocks,
    packed.subarray(GZIP_HEADER_SIZE),
  ];
  const batch = Buffer.concat([header, ...body]);
  batch.writeUInt32BE(batch.length - BATCH_HEADER_SIZE, AT_BODY_LENGTH);
  return sealBatch(batch);
}

/** With and without waiting, since a library may use another op for each. */
async function readsAll(t: ClientContext, log: string, from: number, values: string): Promise<void> {
  const expected = [...values].map((value, i) => `${from + i} ${value}`);
  for (const count of [undefined, expected.length]) {
    t.equal(seen(await t.ok(read(t, { log, from, count }))), expected, 'the records');
  }
}

/** Splits each response to a read, so that the client must assemble it from two socket reads. */
function splitResponses(t: ClientContext): void {
  let [queue, pingId] = [Promise.resolve(), 0];
  t.server.on(READS, (request) => {
    const { connection } = request;
    request.serveThrough((frame, send) => {
      const id = ++pingId;
      const isRead = (): boolean => connection.pongs.has(id) || connection.endedBy !== null;
      const pause = (): Promise<unknown> => t.journal.within(SPLIT_PAUSE_MS_MAX, isRead);
      queue = queue
        .then(() => connection.splitAfterPing(id, frame.length >> 1, () => send(frame), pause))
        .catch((error: Error) => t.journal.fail(error));
    });
  });
}

const pageCases = [
  define('split-frames', 'CLIENT-27', 'A later frame does not overwrite earlier records.', async (t) => {
    // The frames have the same size, so each fits into a buffer that the previous one has used.
    for (const value of 'abcdef') fill(t, [batchOf(value)]);
    t.server.history.pageBatchesMax = 1;
    splitResponses(t);
    await t.connect();
    await readsAll(t, LOG, 0, 'abcdef');
  }),
  define('short-pages', 'CLIENT-27', 'A short response is not the end of the log.', async (t) => {
    const packed = buildBatch({ records: [{ value: 'e' }, { value: 'f' }], compression: GZIP });
    fill(t, [batchOf('a', 'b', 'c'), batchOf('d'), packed, batchOf('g', 'h'), batchOf('i')]);
    await t.connect();
    for (const pageBatchesMax of [1, 2]) {
      t.server.history.pageBatchesMax = pageBatchesMax;
      await readsAll(t, LOG, 1, 'bcdefghi');
    }
    await readsAll(t, LOG, 5, 'fghi');
    t.equal(seen(await t.ok(read(t, { from: 9 }))), [], 'the records at the end of the log');
  }),
  define(
    'large-offsets',
    'CLIENT-28',
    'Offsets of up to 53 bits are read and reported exactly.',
    async (t) => {
      t.server.history.pageBatchesMax = 1;
      await t.connect();
      for (const [i, start] of LARGE_OFFSETS.entries()) {
        const log = `large-${i}`;
        beginAt(t, start, log);
        fill(t, [batchOf('a', 'b', 'c'), batchOf('d', 'e')], log);
        t.equal((await t.ok(t.append('f', { log }))).offset, start + 5, 'the offset of an append');
        await readsAll(t, log, start + 1, 'bcdef');
      }
    },
  ),
  define(
    'record-fields',
    'CLIENT-30',
    'Empty values, long keys and repeated headers are kept.',
    async (t) => {
      const long = 'k'.repeat(40_000);
      const headers = [
        ['z', '1'],
        ['a', long],
        ['z', ''],
      ] as const;
      fill(t, [
        buildBatch({
          records: [{ value: '', key: long, headers }, { value: null, key: 'k' }, { value: 'ü' }],
        }),
      ]);
      await t.connect();
      const answer = await t.ok(read(t, { from: 0 }));
      t.equal(seen(answer), ['0 ', '1 null', '2 ü'], 'the records');
      t.equal(
        answer.records!.map(({ key }) => key || null),
        [long, 'k', null],
        'the keys',
      );
      t.equal(
        answer.records!.map((record) => record.headers ?? []),
        [headers, [], []],
        'the headers',
      );
    },
  ),
];

const waitCases = [
  define(
    'empty-response',
    'CLIENT-27',
    'A wait that ends without records does not end the read.',
    async (t) => {
      const n = await followTwo(t);
      const before = t.server.requestsOf(READS);
      for (const open of openReads(t)) open.step(true);
      if (before.at(-1)!.op === 'FETCH') {
        const hasReacted = (): boolean =>
          t.server.requestsOf(READS).length > before.length || t.adapter.answers.has(n);
        await t.until('the next FETCH', hasReacted);
      }
      fill(t, [batchOf('c'), batchOf('d')]);
      t.equal(seen(await t.ok(n)), FOUR, 'the records');
    },
  ),
  define(
    'no-busy-polling',
    'CLIENT-31',
    'A reader at the end of the log waits instead of polling.',
    async (t) => {
      const n = await followTwo(t);
      const beganMs = performance.now();
      await t.allowFor(POLLING_MS);
      const allowed = Math.ceil((POLLS_MAX * (performance.now() - beganMs)) / POLLING_MS);
      const { length } = t.server.requestsOf(READS);
      t.check(length <= allowed, 'the number of reads', `at most ${allowed}`, length);
      fill(t, [batchOf('c', 'd')]);
      await t.ok(n);
    },
  ),
  define('credit', 'CLIENT-27', 'A subscription continues beyond its first credit.', async (t) => {
    const first = await followTwo(t);
    fill(t, [batchOf('c', 'd')]);
    await t.ok(first);
    const credit = t.server.requestsOf(['SUBSCRIBE'])[0]?.fields['credit_bytes'] as number | undefined;
    if (credit === undefined) throw new Skip('subscribe', 'the client does not subscribe');
    if (credit > CREDIT_MAX) throw new Skip('credit', 'the client grants more credit than the case can use');
    const count = Math.ceil((2 * credit) / PADDING_SIZE) + 2;
    fill(t, new Array<Buffer>(count).fill(paddedBatch()), 'large');
    const { records } = await t.ok(read(t, { log: 'large', from: 0, count }));
    t.equal(records?.length, count, 'the number of records');
  }),
];

const interruptionCases = [
  define(
    'cut-response',
    'CLIENT-5',
    'A read survives a connection that ends inside a response.',
    async (t) => {
      fill(t, [batchOf('a', 'b', 'c'), batchOf('d', 'e'), batchOf('f')]);
      t.server.history.pageBatchesMax = 1;
      let isCut = false;
      t.server.on(READS, (request) =>
        request.serve((frame) => {
          if (isCut || !frame.includes(encodeRecord({ value: 'd' }))) return frame;
          isCut = true;
          request.connection.send(frame.subarray(0, -1));
          request.connection.drop();
          return frame;
        }),
      );
      await t.connect();
      const answer = await resumed(t, read(t, { from: 1, count: 5 }));
      t.equal(seen(answer), ['1 b', '2 c', '3 d', '4 e', '5 f'], 'the records');
    },
  ),
  define(
    'temporary-error',
    'CLIENT-27 ERR-8',
    'A retriable error does not end a read silently.',
    async (t) => {
      const n = await followTwo(t);
      for (const open of openReads(t)) open.end('NOT_LEADER');
      t.server.once(READS, (request) => request.refuse(refusal('OVERLOADED')));
      t.server.once(READS, (request) => request.refuse(refusal('TIMEOUT')));
      fill(t, [batchOf('c'), batchOf('d')]);
      // The client may pause after each of the three errors.
      await t.journal.within(2 * t.patienceMs, () => t.adapter.answers.get(n));
      t.equal(seen(await resumed(t, n)), FOUR, 'the records');
    },
  ),
  define('new-leader', 'CLIENT-5', 'A read continues at another node and in a new term.', async (t) => {
    const addresses = [await t.server.addNode(), await t.server.addNode()];
    fill(t, [batchOf('a', 'b')]);
    t.server.history.beginTerm(2n);
    fill(t, [batchOf('c')]);
    await t.connect({ addresses });
    const n = read(t, { from: 1, count: 4 });
    const { connection } = await waitingAt(t, 3n, n);
    t.server.stopListening(connection.node);
    connection.send(goawayFrame('SHUTTING_DOWN', 'by the script', 1_000));
    for (const open of openReads(t)) open.end('SHUTTING_DOWN');
    connection.drop();
    t.server.history.beginTerm(3n);
    t.server.history.pageBatchesMax = 1;
    fill(t, [batchOf('d'), batchOf('e')]);
    t.equal(seen(await resumed(t, n)), ['1 b', '2 c', '3 d', '4 e'], 'the records');
  }),
  define(
    'own-writes',
    'CLIENT-32',
    "A read at a lagging node includes the client's own append.",
    async (t) => {
      fill(t, [batchOf('a')]);
      await t.connect();
      await t.ok(t.append('b'));
      t.server.history.laggingEnd = 1n;
      t.equal(seen(await t.ok(read(t, { from: 0 }))), ['0 a', '1 b'], 'the records');
    },
  ),
];

export const deliveryCases = [...pageCases, ...waitCases, ...interruptionCases];

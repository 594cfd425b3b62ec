// Reading: where it begins and goes on, and batches that are damaged.
import { constants, deflateRawSync, gzipSync } from 'node:zlib';
import { Skip } from '../../engine/failure.ts';
import { okFrame } from '../../mock/answers.ts';
import type { RecordInput } from '../../wire/batch.ts';
import {
  BATCH_HEADER_SIZE,
  batchOf,
  buildBatch,
  editBatch,
  encodeRecord,
  sealBatch,
} from '../../wire/batch.ts';
import { u32 } from '../../wire/codec.ts';
import { TLV_NUMBER } from '../../wire/errors.ts';
import { clientArea } from '../case.ts';
import type { ClientContext } from '../context.ts';
import { LOG } from '../context.ts';
import { peakMemory } from '../memory.ts';
import { fill, replaceLog } from './help.ts';
import { followTwo, read, seen } from './reading.ts';

const define = clientArea('read');
const definePosition = clientArea('position', 'conditional');
const [AT_HEADER_CRC, AT_BODY_LENGTH, AT_ATTRIBUTES] = [4, 44, 52];
/** Where the first record of a batch has what follows its length, flags and time. */
const AT_RECORD_FIELDS = BATCH_HEADER_SIZE + 13;
const AT_GZIP_TIME = BATCH_HEADER_SIZE + 8;
const GZIP = 1;
const RESERVED_COMPRESSION = 9;
const BOMB_MIB = 256;

/** A change of a stored batch. */
type Damage = (batch: Buffer) => Buffer;

/** Puts a batch of one record into the log for each damage, between two sound ones. */
function fillDamaged(t: ClientContext, damages: readonly Damage[]): void {
  fill(t, [batchOf('before'), ...damages.map(() => batchOf('damaged')), batchOf('after')]);
  const { batches } = t.server.store.log(LOG);
  for (const [i, damage] of damages.entries()) {
    batches[i + 1] = { ...batches[i + 1]!, bytes: damage(Buffer.from(batches[i + 1]!.bytes)) };
  }
}

/** With and without waiting, since a library may use another op for each. */
async function readsPast(t: ClientContext, code: string, damages: readonly Damage[]): Promise<void> {
  fillDamaged(t, damages);
  await t.connect();
  for (const fields of [{ from: 0 }, { from: 0, count: 2 }]) {
    const answer = await t.ok(read(t, fields));
    t.equal(seen(answer), ['0 before', `${damages.length + 1} after`], 'the records');
    t.equal(answer.damage, new Array(damages.length).fill(code), 'what was reported');
  }
}

const flip =
  (at: number): Damage =>
  (batch) =>
    batch.fill(batch[at]! ^ 1, at, at + 1);

/** Another body, under checksums that fit it. */
const withBody =
  (body: Buffer, compression = 0): Damage =>
  (batch) => {
    batch.writeUInt32BE(body.length, AT_BODY_LENGTH);
    batch.writeUInt16BE(compression, AT_ATTRIBUTES);
    return sealBatch(Buffer.concat([batch.subarray(0, BATCH_HEADER_SIZE), body]));
  };
const withRecord = (record: RecordInput): Damage => withBody(encodeRecord(record));
const withGzip = (rawSize: number, packed: Buffer): Damage =>
  withBody(Buffer.concat([u32(rawSize), packed]), GZIP);

/** A record with the flags `flags`, in whose first field a length says 65,535. */
const withOverrun =
  (flags: number): Damage =>
  (batch) =>
    editBatch(withRecord({ value: 'damaged', flags })(batch), (copy) =>
      copy.writeUInt16BE(0xffff, AT_RECORD_FIELDS),
    );

/** A gzip stream of zeros. It lacks its end, to which no reader should come. */
function bomb(): Buffer {
  const mebibyte = deflateRawSync(Buffer.alloc(1 << 20), { finishFlush: constants.Z_FULL_FLUSH });
  return Buffer.concat([gzipSync('').subarray(0, 10), ...new Array<Buffer>(BOMB_MIB).fill(mebibyte)]);
}

const RECORD = encodeRecord({ value: 'damaged' });

const damageCases = [
  define('body-crc', 'BATCH-27', 'A batch with a wrong body_crc is reported, and passed.', (t) =>
    readsPast(t, 'CORRUPT_BATCH', [flip(AT_RECORD_FIELDS)]),
  ),
  define('body-crc-gzip', 'BATCH-27', 'The body_crc of a compressed batch is checked too.', (t) =>
    // gzip's own checksum does not cover the time in its header.
    readsPast(t, 'CORRUPT_BATCH', [
      (batch) => flip(AT_GZIP_TIME)(withGzip(RECORD.length, gzipSync(RECORD))(batch)),
    ]),
  ),
  define('corrupt-page', 'BATCH-28', 'A read continues after all records of a corrupt batch.', async (t) => {
    fill(t, [batchOf('a'), batchOf('b', 'c', 'd'), batchOf('e')]);
    const { batches } = t.server.store.log(LOG);
    batches[1] = { ...batches[1]!, bytes: withBody(RECORD)(Buffer.from(batches[1]!.bytes)) };
    t.server.history.pageBatchesMax = 1;
    // A reader that sends prev_term must take it from the corrupt batch too.
    t.server.history.beginTerm(1n);
    await t.connect();
    for (const fields of [{ from: 0 }, { from: 0, count: 2 }, { from: 2 }]) {
      const answer = await t.ok(read(t, fields));
      t.equal(seen(answer), fields.from === 0 ? ['0 a', '4 e'] : ['4 e'], 'the records');
      t.equal(answer.damage, ['CORRUPT_BATCH'], 'what was reported');
    }
  }),
  define('header-crc', 'BATCH-27 BATCH-31', 'A batch with a wrong header_crc is reported.', async (t) => {
    fillDamaged(t, [flip(AT_HEADER_CRC)]);
    await t.connect();
    // Its length cannot be believed, so the read may end there.
    const answer = await t.answer(read(t, { from: 0 }));
    t.check(!seen(answer).includes('1 damaged'), 'the records', 'none of that batch', answer.records);
    t.equal(answer.error?.code ?? answer.damage?.[0], 'CORRUPT_BATCH', 'what was reported');
  }),
  define('wrong-sizes', 'BATCH-28', 'A batch that is not what it says is reported, and passed.', (t) =>
    readsPast(t, 'CORRUPT_BATCH', [
      withBody(Buffer.concat([RECORD, RECORD])),
      withBody(RECORD.subarray(0, -1)),
      withBody(Buffer.alloc(0)),
      withGzip(RECORD.length + 1, gzipSync(RECORD)),
      withGzip(RECORD.length, RECORD),
    ]),
  ),
  define('unknown-compression', 'BATCH-29', 'An unknown compression is reported, and passed.', (t) =>
    readsPast(t, 'UNSUPPORTED_COMPRESSION', [
      withBody(Buffer.concat([u32(RECORD.length), RECORD]), RESERVED_COMPRESSION),
    ]),
  ),
  define('bad-records', 'REC-7', 'A batch with an impossible record is reported, and passed.', (t) =>
    readsPast(t, 'CORRUPT_BATCH', [
      withRecord({ value: 'unknown flag', flags: 8 }),
      withOverrun(1),
      withOverrun(2),
      withRecord({ value: 'bytes after NULL_VALUE', flags: 4 }),
      withRecord({ value: 'late', time: 1n << 53n }),
    ]),
  ),
  define('gzip-bomb', 'BATCH-30', 'A batch is not decompressed beyond its raw_len.', async (t) => {
    fillDamaged(t, [withGzip(RECORD.length, bomb())]);
    await t.connect();
    const before = peakMemory(t.adapter.pid);
    if (before === null) throw new Skip('pid', "this system does not tell a process's peak memory");
    t.equal((await t.ok(read(t, { from: 0 }))).damage, ['CORRUPT_BATCH'], 'what was reported');
    const grownMib = Math.round(((peakMemory(t.adapter.pid) ?? before) - before) / (1 << 20));
    t.check(
      grownMib < BOMB_MIB / 2,
      'the growth of its memory, in MiB',
      `less than ${BOMB_MIB / 2}`,
      grownMib,
    );
  }),
];

export const readCases = [
  define(
    'within-batch',
    'READ-30',
    'A read that begins within a batch gets no earlier record.',
    async (t) => {
      const last = { value: 'e', key: 'k', headers: [['trace', 't1']] } as const;
      fill(t, [batchOf('a', 'b', 'c'), buildBatch({ records: [{ value: null }, last], compression: GZIP })]);
      await t.connect();
      t.equal(seen(await t.ok(read(t, { from: 2 }))), ['2 c', '3 null', '4 e'], 'the records from 2');
      const { offset, value, key, headers } = (await t.ok(read(t, { from: 4, count: 1 }))).records?.[0] ?? {};
      t.equal({ offset, value, key, headers }, { offset: 4, ...last }, 'the first record from 4');
    },
  ),
  ...damageCases,
  define('lost-connection', 'CLIENT-5', 'On a new connection a read goes on where it was.', async (t) => {
    const n = await followTwo(t);
    t.server.dropConnections();
    fill(t, [batchOf('c'), batchOf('d')]);
    const answer = await t.answer(n);
    if (answer.error?.retriable) throw new Skip('retries', 'the client leaves it to its caller to read on');
    t.equal(seen(answer), ['0 a', '1 b', '2 c', '3 d'], 'the records');
  }),
  define('log-replaced', 'LOG-11', 'A read does not go on in a new log of the same name.', async (t) => {
    const n = await followTwo(t);
    t.server.dropConnections();
    replaceLog(t, 'w', 'x', 'y', 'z');
    const answer = await t.answer(n);
    if (answer.error?.retriable) throw new Skip('retries', 'the client leaves it to its caller to read on');
    t.check(answer.error?.code === 'LOG_CHANGED', 'the outcome', 'LOG_CHANGED', answer);
  }),
  define('empty-deliver', 'SUB-19', 'A DELIVER without a batch does not end a subscription.', async (t) => {
    const n = await followTwo(t);
    const [subscribe] = t.server.requestsOf(['SUBSCRIBE']);
    if (subscribe === undefined) throw new Skip('subscribe', 'the client does not subscribe');
    subscribe.connection.send(okFrame('DELIVER', subscribe.id, { committed_end: 2n }, true));
    fill(t, [batchOf('c', 'd')]);
    t.equal(seen(await t.ok(n)), ['0 a', '1 b', '2 c', '3 d'], 'the records');
    t.equal(t.server.requestsOf(['SUBSCRIBE']).length, 1, 'the number of subscriptions');
  }),
  definePosition('log-uid', 'LOG-11', 'A position is stored for the log that was read.', async (t) => {
    fill(t, [batchOf('a', 'b', 'c')]);
    const { positions, uid } = t.server.store.log(LOG);
    positions.set('billing', 1n);
    await t.connect();
    t.equal(seen(await t.ok(read(t, { position: 'billing' }))), ['1 b', '2 c'], 'the records');
    t.equal(positions.get('billing'), 3n, 'the position');
    for (const put of t.server.requestsOf(['PUT_POSITION'])) {
      t.equal(put.tlv(TLV_NUMBER.log_uid), uid, 'the log_uid of PUT_POSITION');
    }
  }),
];

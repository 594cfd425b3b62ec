// docs/protocol/keys.md: FETCH_KEY.
import { area } from '../../engine/case.ts';
import { demandError } from '../../net/client.ts';
import { buildBatch, encodeRecord, type RecordInput } from '../../wire/batch.ts';
import { tlv, u64 } from '../../wire/codec.ts';
import { ALL_FEATURE_BITS, type InputOf, NONE } from '../../wire/layouts.ts';
import { READ_FLAGS } from '../../wire/names.ts';
import { logUidIn } from '../appends/checks.ts';
import { featured } from '../featured.ts';
import { describe, logUid, put } from '../help.ts';
import {
  appendIf,
  byKey,
  indexedLog,
  type KeyedRecord,
  keyedBatch,
  offsetsOfKey,
  readKey,
} from './indexed-log.ts';

const define = area('keys', 'keys');
const { last: LAST, linearizable: LINEARIZABLE } = READ_FLAGS;
const RECORD_FLAGS = { key: 1, headers: 2, nullValue: 4 };
const AFTER_TLV = 1;

const readAfter = (log: string, offset: bigint): InputOf<'FETCH_KEY'> =>
  byKey(log, 'a', { ext: [tlv(AFTER_TLV, u64(offset))] });

const reads = define(
  'reads',
  'A read returns the records of its key from any offset, with any page size.',
  'INDEX-3 INDEX-4 INDEX-5',
  {
    kills: [
      'answer:FETCH_KEY.next_offset',
      'request-zero:FETCH_KEY.from',
      'request-zero:FETCH_KEY.max_records',
      'key-page-skips-rest',
    ],
  },
  async (t) => {
    const { client, log } = await indexedLog(t, 'a', 'b', 'a');
    await client.ok('PRODUCE', put(log, keyedBatch('ab', 'a', 'a', null, 'a', '')));
    for (let from = 0; from <= 9; from++) {
      for (const max_records of [0, 1, 2, 0xffff]) {
        const offsets = await offsetsOfKey(t, client, byKey(log, 'a', { from: BigInt(from), max_records }));
        t.equal(
          offsets,
          [0, 2, 4, 5, 7].filter((offset) => offset >= from),
          `the offsets from ${from}, with max_records ${max_records}`,
        );
      }
    }
    t.equal(
      await offsetsOfKey(t, client, byKey(log, 'a', { flags: LINEARIZABLE })),
      [0, 2, 4, 5, 7],
      'the whole history',
    );
    t.equal(await offsetsOfKey(t, client, byKey(log, 'c')), [], 'the offsets of an absent key');
  },
);

const last = define(
  'last',
  'LAST returns the newest record at or after from, and the end of the log.',
  'INDEX-6 INDEX-24',
  { kills: ['request-zero:FETCH_KEY.flags', 'request-zero:FETCH_KEY.from', 'key-page-ends-at-record'] },
  async (t) => {
    const { client, log } = await indexedLog(t, 'a');
    await client.ok('PRODUCE', put(log, keyedBatch('a', 'a', 'b')));
    for (const from of [NONE, 0n, 2n, 3n, 4n]) {
      for (const more of [{ flags: LAST }, { flags: LAST | LINEARIZABLE, max_records: 1, max_bytes: 1 }]) {
        const page = await client.ok('FETCH_KEY', byKey(log, 'a', { from, ...more }));
        t.equal(
          page.records.map(({ offset }) => offset),
          from === NONE || from <= 2n ? [2n] : [],
          'the offsets with LAST',
        );
        t.equal(page.next_offset, 4n, 'next_offset with LAST');
      }
    }
    t.equal(
      await offsetsOfKey(t, client, byKey(log, 'c', { flags: LAST })),
      [],
      'the offsets of an absent key',
    );
  },
);

const limits = define(
  'page-limits',
  "A page respects max_bytes, the default limits and the client's max_frame.",
  'INDEX-5 INDEX-22 FRAME-19',
  {
    kills: [
      'request-zero:FETCH_KEY.max_bytes',
      'key-page-without-default',
      'srv:key-page-empty',
      'srv:key-page-omits-length',
      'srv:key-page-default-one-more',
    ],
  },
  async (t) => {
    const { client, log } = await indexedLog(t);
    // 17 records of 61,681 bytes exceed the default max_bytes of 1 MiB by one byte.
    const record = {
      key: 'large',
      value: Buffer.alloc(61_681 - encodeRecord({ key: 'large', value: '' }).length),
    };
    const large = buildBatch({ records: [record] });
    await Promise.all(Array.from({ length: 20 }, () => client.ok('PRODUCE', put(log, large))));
    await client.ok('PRODUCE', put(log, keyedBatch(...Array<string>(1_001).fill('small'))));
    t.equal((await readKey(t, client, byKey(log, 'small'))).length, 1_001, 'the number of small records');
    const reader = await t.ready({
      hello: { minor: 1, features: ALL_FEATURE_BITS, max_frame: client.hello.max_batch + 8_192 },
    });
    for (const max_bytes of [0, 1, 3 * encodeRecord(record).length - 1]) {
      const records = await readKey(t, client, byKey(log, 'large', { max_bytes }));
      t.equal(records.length, 20, `the number of large records, with max_bytes ${max_bytes}`);
    }
    const { frame } = await reader.okAnswer(
      'FETCH_KEY',
      reader.request('FETCH_KEY', byKey(log, 'large', { max_bytes: 0xffff_ffff })),
    );
    t.ok(frame.length <= client.hello.max_batch + 8_192, "a page fits the client's max_frame", frame.length);
  },
);

const content = define(
  'content',
  "A page has each record's bytes, time and term, and the log's range and uid.",
  'INDEX-23 INDEX-24',
  {
    kills: [
      'keyed-record-time',
      'keyed-record-term',
      'keyed-record-bytes',
      'answer:FETCH_KEY.log_start',
      'no-uid-in-answers',
    ],
  },
  async (t) => {
    const { client, log } = await indexedLog(t, 'b');
    await client.ok('TRIM', { log, offset: 1n });
    const records: RecordInput[] = [
      {
        key: 'a',
        time: 1_234n,
        headers: [
          ['h', '1'],
          ['h', '2'],
        ],
        value: Buffer.of(0, 0xff),
      },
      { key: 'a', value: '' },
      { key: 'a', value: null },
    ];
    const expected: KeyedRecord[] = [];
    for (const record of records) {
      const { base_offset, append_time, term } = await client.ok(
        'PRODUCE',
        put(log, buildBatch({ records: [record] })),
      );
      expected.push({ offset: base_offset, append_time, term, record: encodeRecord(record) });
      await t.pause(2); // so that the append times differ
    }
    t.equal(await readKey(t, client, byKey(log, 'a', { from: 1n })), expected, 'the records');
    t.equal(
      await readKey(t, client, byKey(log, 'a', { flags: LAST })),
      expected.slice(-1),
      'a last record with a null value',
    );
    await client.refused('APPEND_IF', appendIf(log, { a: 3 }), 'KEY_CHANGED');
    const { log_uid } = await describe(client, log);
    const request = byKey(log, 'a', { from: 2n, max_records: 1 });
    const { log_start, committed_end, ext } = await client.ok('FETCH_KEY', request);
    t.equal({ log_start, committed_end }, { log_start: 1n, committed_end: 4n }, "the log's range");
    t.equal(logUidIn(ext), log_uid, 'the TLV log_uid');
    const pinned = await client.ok('FETCH_KEY', { ...request, ext: [logUid(log_uid)] });
    t.equal(logUidIn(pinned.ext), undefined, 'the TLV log_uid, if the request has it');
  },
);

const bytes = define(
  'key-bytes',
  'Similar keys are distinct, and a keyless or malformed record matches no key.',
  'INDEX-15',
  { kills: ['key-lowercased', 'key-truncated', 'srv:index-keeps-malformed-key'] },
  async (t) => {
    const { client, log } = await indexedLog(t);
    const keyTooLong = { flags: RECORD_FLAGS.key, value: Buffer.of(0, 9, 0x61) };
    const headersTooLong = {
      flags: RECORD_FLAGS.key | RECORD_FLAGS.headers,
      key: 'a',
      value: Buffer.of(0, 9),
    };
    const keyless = [
      { value: 'a' },
      keyTooLong,
      headersTooLong,
      { flags: RECORD_FLAGS.key | RECORD_FLAGS.nullValue, key: 'a', value: 'bytes after a null value' },
      { key: 'a', time: 2n ** 53n },
    ];
    await client.ok('PRODUCE', put(log, buildBatch({ records: keyless })));
    const long = 'k'.repeat(4_000);
    // "plumless" and "buckeroo" have the same CRC-32.
    const texts = ['', 'a', 'A', 'a ', 'a\0', '\xfe', '\xff', 'plumless', 'buckeroo', `${long}1`, `${long}2`];
    const keys = texts.map((text) => Buffer.from(text, 'latin1'));
    for (const key of keys) {
      const request = { log, conditions: [{ key, since: 0n }], batch: keyedBatch(key) };
      await client.ok('APPEND_IF', request);
      await client.refused('APPEND_IF', request, 'KEY_CHANGED');
    }
    for (const [i, key] of keys.entries()) {
      t.equal(
        await offsetsOfKey(t, client, byKey(log, key)),
        [keyless.length + i],
        `the offsets of the key 0x${key.toString('hex', 0, 16)}`,
      );
    }
    await client.ok('FETCH_KEY', byKey(log, Buffer.alloc(65_535)));
    await client.refused('FETCH_KEY', byKey(log, Buffer.alloc(65_536)), 'INVALID_ARGUMENT', { field: 'key' });
  },
);

const trimmed = define(
  'trimmed',
  'Offsets outside the log are out of range, so a trimmed key is never mistaken for a new one.',
  'INDEX-7 INDEX-8 INDEX-12',
  { kills: ['accept:OFFSET_OUT_OF_RANGE', 'srv:trimmed-key-is-absent', 'srv:only-first-since-checked'] },
  async (t) => {
    const { client, log } = await indexedLog(t, 'a', 'b', 'b');
    await client.ok('TRIM', { log, offset: 2n });
    const range = { range: { log_start: 2n, committed_end: 3n } };
    await client.refused('FETCH_KEY', byKey(log, 'a', { flags: LAST }), 'OFFSET_OUT_OF_RANGE', range);
    for (const more of [
      {},
      { from: 0n },
      { from: 1n },
      { from: 4n },
      { flags: LAST, from: 1n },
      { flags: LAST, from: 4n },
    ]) {
      for (const key of ['a', 'b', 'c'])
        await client.refused('FETCH_KEY', byKey(log, key, more), 'OFFSET_OUT_OF_RANGE', range);
    }
    for (const a of [0, 1, 4]) {
      await client.refused('APPEND_IF', appendIf(log, { a }), 'OFFSET_OUT_OF_RANGE', range);
      await client.refused('APPEND_IF', appendIf(log, { b: 2, a }), 'OFFSET_OUT_OF_RANGE', range);
    }
    t.equal(await offsetsOfKey(t, client, byKey(log, 'b', { flags: LAST })), [2], 'the last offset');
    t.equal(await offsetsOfKey(t, client, byKey(log, 'b', { from: 2n })), [2], 'the offsets from log_start');
    t.equal(
      await offsetsOfKey(t, client, byKey(log, 'a', { from: 2n, flags: LAST })),
      [],
      'the offsets of a trimmed key',
    );
    await client.refused('APPEND_IF', appendIf(log, { b: 2 }), 'KEY_CHANGED');
    await client.ok('APPEND_IF', appendIf(log, { a: 2 }));
  },
);

const after = define(
  'after',
  'A read is never served from a log that ends before after.',
  'INDEX-26',
  { kills: ['drop-tlv:FETCH_KEY.1'] },
  async (t) => {
    const { client, log } = await indexedLog(t, 'a');
    t.equal(
      await offsetsOfKey(t, client, readAfter(log, 1n)),
      [0],
      'the offsets if after equals committed_end',
    );
    const id = client.request('FETCH_KEY', readAfter(log, 3n));
    const writer = await featured(t);
    for (const key of ['a', 'b']) await writer.ok('PRODUCE', put(log, keyedBatch(key)));
    const response = await client.answer('FETCH_KEY', id);
    if (response.error === null) t.equal(response.fields.committed_end, 3n, 'committed_end');
    else demandError(response, 'FETCH_KEY', 'BEHIND');
  },
);

const afterWait = define(
  'after-wait',
  'A read waits between 1 and 5 s for after, and then fails with BEHIND.',
  'INDEX-27',
  { slow: true, kills: ['srv:key-read-never-waits'] },
  async (t) => {
    const { client, log } = await indexedLog(t);
    const startedMs = performance.now();
    await client.refusedAnswer(
      'FETCH_KEY',
      client.request('FETCH_KEY', readAfter(log, 1n)),
      'BEHIND',
      {},
      5_000 + t.ms(2_000),
    );
    const waitedMs = Math.round(performance.now() - startedMs);
    t.ok(waitedMs >= 900, 'the server waits for at least 1 s', `${waitedMs} ms`);
  },
);

export const readCases = [reads, last, limits, content, bytes, trimmed, after, afterWait];

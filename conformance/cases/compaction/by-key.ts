// FETCH_KEY and APPEND_IF after a pass. Reads and conditions share one case, and so one wait.
import type { Context } from '../../engine/context.ts';
import { demandError } from '../../net/client.ts';
import { buildBatch } from '../../wire/batch.ts';
import { RETRIABLE } from '../../wire/errors.ts';
import { FEATURE_BITS, type InputOf, NONE } from '../../wire/layouts.ts';
import { READ_FLAGS } from '../../wire/names.ts';
import { following } from '../keys/follow.ts';
import { appendIf, byKey } from '../keys/indexed-log.ts';
import { define, hasMarker, LONG_RETENTION_MS, Requests } from './requests.ts';
import { type Retained, SHORT_RETENTION_MS, type Snapshot, Table, tombstone } from './table.ts';

const FIRST_IS_COPY_TLV = 3;
const KEYS = ['copied', 'updated', 'deleted', 'deleted later', 'new'];

function recordsOfKey({ records }: Snapshot, key: string): Retained[] {
  return records.filter((record) => record.key?.toString() === key);
}

function isBitActive({ client }: Requests): boolean {
  return (client.hello.features & FEATURE_BITS.compaction) !== 0n;
}

/** Reads all pages, and compares them with the records that FETCH has returned. */
async function expectRead(
  t: Context,
  requests: Requests,
  request: InputOf<'FETCH_KEY'>,
  expected: readonly Retained[],
): Promise<void> {
  const flags = (request.flags ?? 0) | READ_FLAGS.linearizable;
  const start = request.from === NONE ? 'NONE' : request.from;
  const what = `the key "${request.key}" from ${start}${flags & READ_FLAGS.last ? ' with LAST' : ''}`;
  const hasBit = isBitActive(requests);
  const found: object[] = [];
  for (let from = request.from; ;) {
    const page = await requests.ok('FETCH_KEY', { ...request, flags, from });
    const isMarked = hasMarker(t, page.ext, FIRST_IS_COPY_TLV);
    t.ok(!isMarked || page.records.length > 0, `an empty page of ${what} has no TLV first_is_copy`);
    for (const [i, { offset, record }] of page.records.entries())
      found.push({ offset, record, isMarked: isMarked && i === 0 });
    if (page.next_offset === page.committed_end || page.records.length === 0) break;
    from = page.next_offset;
  }
  t.equal(
    found,
    expected.map(({ offset, encoded, isCopy }) => ({ offset, record: encoded, isMarked: isCopy && hasBit })),
    `the records of ${what}`,
  );
}

async function expectReads(t: Context, requests: Requests, log: string, snapshot: Snapshot): Promise<void> {
  for (const key of KEYS) {
    const all = recordsOfKey(snapshot, key);
    const originals = all.filter(({ isCopy }) => !isCopy);
    const fromZero = all.filter(({ isCopy }, i) => i === 0 || !isCopy);
    await expectRead(t, requests, byKey(log, key, { from: 0n }), fromZero);
    await expectRead(t, requests, byKey(log, key, { from: 0n, max_records: 1 }), fromZero);
    // Without the bit, SL-COMPACT-22 lets the server choose whether this read returns a copy.
    if (isBitActive(requests))
      await expectRead(t, requests, byKey(log, key, { from: snapshot.start }), originals);
    for (const from of [NONE, 0n, snapshot.start])
      await expectRead(t, requests, byKey(log, key, { from, flags: READ_FLAGS.last }), all.slice(-1));
    if (t.has('follow-key') && all.length > 0)
      await expectRead(t, requests, following(log, key, 0n, 1), fromZero);
  }
  for (const from of [NONE, 1n]) {
    const answer = await requests.call('FETCH_KEY', byKey(log, 'copied', { from }));
    demandError(answer, 'FETCH_KEY', 'OFFSET_OUT_OF_RANGE');
  }
}

/** Sends only conditions that must fail, so the log does not change. */
async function expectConflicts({ log, requests }: Table, snapshot: Snapshot): Promise<void> {
  for (const key of KEYS) {
    const all = recordsOfKey(snapshot, key);
    const conflicts = [
      [0n, all[0]],
      [snapshot.start, all.find(({ isCopy }) => !isCopy)],
    ] as const;
    for (const [since, record] of conflicts) {
      if (record === undefined) continue;
      const answer = await requests.call('APPEND_IF', appendIf(log, { [key]: Number(since) }));
      demandError(answer, 'APPEND_IF', 'KEY_CHANGED', { conflict: { condition: 0, offset: record.offset } });
    }
  }
  demandError(
    await requests.call('APPEND_IF', appendIf(log, { new: 1 })),
    'APPEND_IF',
    'OFFSET_OUT_OF_RANGE',
  );
}

async function appendIfUnchanged(table: Table, key: string, since: bigint): Promise<void> {
  const records = [{ key, value: 'conditional' }];
  const request = { ...appendIf(table.log, { [key]: Number(since) }, 7), batch: buildBatch({ records }) };
  table.noteAppended(records, await table.requests.ok('APPEND_IF', request));
}

/** The request may end without records after a trim or a change of leader, but a copy must not end it. */
async function expectNoCopy(t: Context, table: Table, id: number): Promise<void> {
  const answer = await table.requests.response('FETCH_KEY', id);
  if (answer.status === 'OFFSET_OUT_OF_RANGE' || ((answer.error?.class ?? 0) & RETRIABLE) !== 0) {
    t.note(`the following request ended with ${answer.status}, so it does not show whether it omits copies`);
    return;
  }
  for (const { record } of table.requests.fieldsOf('FETCH_KEY', answer).records)
    t.ok(record.includes('conditional'), 'a following request returns only the new value', record);
}

const readsAndConditions = define(
  'by-key',
  'Reads by key return a copy only in place of trimmed records, and a copy does not count as a change.',
  'COMPACT-16 COMPACT-17 COMPACT-18 COMPACT-19 COMPACT-20 COMPACT-21',
  {
    slow: true,
    kills: [
      'srv:key-read-from-0-is-trimmed',
      'srv:key-read-returns-copies',
      'srv:key-read-omits-copies',
      'srv:key-read-unmarked-copy',
      'srv:key-read-mark-without-bit',
      'srv:deleted-key-is-unknown',
      'srv:copy-changes-key',
      'srv:copied-key-is-new',
      'srv:since-0-is-trimmed',
    ],
  },
  async (t) => {
    const table = await Table.create(t);
    const { log, requests } = table;
    const features = FEATURE_BITS.keys | FEATURE_BITS['follow-key'];
    const older = new Requests(t, await t.ready({ hello: { minor: 1, features } }));
    await table.append(
      ['copied', 'updated', 'deleted', 'deleted later'].map((key) => ({ key, value: 'old' })),
    );
    await table.append([tombstone('deleted')]);
    const { end } = await table.verify();
    await table.compact(SHORT_RETENTION_MS);
    const request = following(log, 'updated', end);
    const waiting = t.has('follow-key') ? requests.client.request('FETCH_KEY', request) : null;
    await table.awaitPass();
    await table.compact(LONG_RETENTION_MS);

    await table.append([tombstone('deleted later')]);
    await table.withSnapshot(({ start }) => appendIfUnchanged(table, 'updated', start));
    if (waiting !== null) await expectNoCopy(t, table, waiting);
    await table.withSnapshot(async (snapshot) => {
      for (const reader of [requests, older]) await expectReads(t, reader, log, snapshot);
      await expectConflicts(table, snapshot);
    });
    for (const key of ['deleted', 'new']) await appendIfUnchanged(table, key, 0n);
    await table.verify();
  },
);

export const byKeyCases = [readsAndConditions];

// Writing and retrying dead letters.
import { area } from '../../engine/case.ts';
import type { Context } from '../../engine/context.ts';
import { batchOf, buildBatch, encodeRecord, type RecordInput } from '../../wire/batch.ts';
import { CLAIM_FLAGS } from '../../wire/names.ts';
import { committedEnd, FROM } from '../help.ts';
import { ACTION, HOUR_MS, RETRIED, Worker } from '../worker.ts';
import { expectLetters, giveUp, range, readLetters, retriesAll, SHORT_LEASE } from './checks.ts';

const define = area('lease', 'groups');
const BINARY = Buffer.of(0, 0xff, 0xfe);
const RECORDS: readonly RecordInput[] = [
  {
    key: BINARY,
    value: BINARY,
    time: 77n,
    headers: [
      ['z', BINARY],
      ['a', ''],
      ['z', 'repeated'],
    ],
  },
  { key: '', value: null },
  { value: '' },
  {
    value: 'a former dead letter',
    headers: [
      ['dead-offset', '99'],
      ['dead-record', 'lost'],
      ['own', 'header'],
    ],
  },
];
/** Above 9, so that `dead-offset` in another base differs. */
const FIRST_OFFSET = 10;

/** Returns a group in which all of RECORDS are dead. */
async function withDeadRecords(t: Context): Promise<Worker> {
  const worker = await Worker.begin(t, range(FIRST_OFFSET).map(String), { from: FROM.next });
  await worker.client.ok('PRODUCE', {
    log: worker.named.log,
    batch: buildBatch({ records: RECORDS, compression: 1 }),
  });
  await giveUp(worker, ...(await worker.gets(range(RECORDS.length, FIRST_OFFSET))));
  return worker;
}

const deadLetters = define(
  'dead-letters',
  'DEAD, a failed last attempt and an expired last attempt each append one dead letter to dead_log.',
  'GROUP-27',
  {
    kills: [
      'settle-as:1',
      'srv:group-one-attempt-too-many',
      'srv:group-one-attempt-too-few',
      'srv:group-expiry-never-kills',
    ],
  },
  async (t) => {
    const dead_log = t.name();
    const worker = await Worker.begin(t, ['a', 'b', 'c', 'd'], {
      max_attempts: 2,
      delay_ms: HOUR_MS,
      dead_log,
    });
    const [a, b, c, d] = await worker.gets([0, 1, 2, 3]);
    await giveUp(worker, a!);
    await worker.fails(b!, 0);
    await worker.settles(await worker.getsOne(1, 2), ACTION.again);
    await worker.fails(c!, 0);
    await worker.fails(await worker.getsOne(2, 2), HOUR_MS);
    await worker.fails(d!, 0);
    await worker.getsOne(3, 2, SHORT_LEASE);
    await worker.reaches('dead', 4n);
    await worker.gets([]);
    await worker.shows({ backlog: 0n, done: 0n, lost: 0n, dying: 0, expired_leases: 1n, lowest_offset: 4n });
    await expectLetters(t, worker, [0, 1, 2, 3], dead_log);
  },
);

const letterContent = define(
  'letter-content',
  'A dead letter has the added headers, followed by the unchanged record.',
  'GROUP-46',
  {
    kills: [
      'srv:group-letter-drops-headers',
      'srv:group-letter-headers-last',
      'srv:group-letter-drops-key',
      'srv:group-letter-drops-time',
    ],
  },
  async (t) => {
    const worker = await withDeadRecords(t);
    const letters = await readLetters(worker);
    t.equal(letters.length, RECORDS.length, 'the number of dead letters');
    for (const [i, { added, ...letter }] of letters.entries()) {
      const wanted = { ...worker.named, offset: String(FIRST_OFFSET + i), record: 'whole' };
      for (const [name, text] of Object.entries(wanted))
        t.equal(added[`dead-${name}`], text, `the header dead-${name}`);
      const { key, value, time = 0n, headers = [] } = RECORDS[i]!;
      const ownHeaders = headers.map(([name, content]) => [name, Buffer.from(content)]);
      t.equal(letter.headers, ownHeaders, 'the headers after dead-record');
      t.equal(letter.key, key === undefined ? null : Buffer.from(key), 'the key of the dead letter');
      t.equal(letter.value, value === null ? null : Buffer.from(value!), 'the value of the dead letter');
      t.equal(letter.time, time, 'the client time of the dead letter');
    }
  },
);

const letterCause = define(
  'letter-cause',
  'A dead letter has the number of attempts, the last error and a reason.',
  'GROUP-47',
  { kills: ['srv:group-letter-drops-error'] },
  async (t) => {
    const worker = await Worker.begin(t, ['a']);
    await worker.fails(await worker.getsOne(0, 1), 0);
    await giveUp(worker, await worker.getsOne(0, 2));
    const added = (await readLetters(worker))[0]?.added ?? {};
    t.equal(added['dead-attempts'], '2', 'the header dead-attempts');
    t.equal(added['dead-error'], 'it failed', 'the header dead-error');
    t.ok('dead-reason' in added, 'the header dead-reason', Object.keys(added));
  },
);

const largeLetter = define(
  'large-letter',
  'A record that fills a batch gets a dead letter, which is either complete or skipped by RETRY_DEAD.',
  'GROUP-27 GROUP-46 GROUP-48',
  { kills: ['answer:RETRY_DEAD.skipped'] },
  async (t) => {
    const worker = await Worker.begin(t, []);
    const { client, named } = worker;
    const size = client.hello.max_batch - batchOf('').length;
    await worker.produce('x'.repeat(size));
    await worker.settles(await worker.getsOne(0, 1), ACTION.dead);
    await worker.reaches('lowest_offset', 1n);
    const letter = (await readLetters(worker))[0] ?? t.fail('the dead letters', 'one', 'none');
    const isLost = letter.added['dead-record'] === 'lost';
    if (!isLost) t.equal(letter.value?.length, size, 'the size of the value');
    const { retried, skipped } = await client.ok('RETRY_DEAD', named);
    t.equal([retried, skipped], isLost ? [0, 1] : [1, 0], 'retried and skipped');
    await worker.gets(isLost ? [] : [0]);
  },
);

const deadLogRecreated = define(
  'dead-log-recreated',
  'A deleted dead-letter log is created again for the next dead letter.',
  'GROUP-27',
  { kills: ['srv:group-dead-log-not-recreated'] },
  async (t) => {
    const worker = await Worker.begin(t, ['a', 'b']);
    const [a, b] = await worker.gets([0, 1]);
    await giveUp(worker, a!);
    await worker.client.ok('DELETE_LOG', { log: worker.deadLog });
    await giveUp(worker, b!);
    await expectLetters(t, worker, [1]);
  },
);

const retryDead = define(
  'retry-dead',
  'RETRY_DEAD redelivers each original record once, even after a trim, and appends nothing.',
  'GROUP-28 GROUP-38',
  {
    kills: [
      'swallow:RETRY_DEAD',
      'claimed:flags',
      'claimed:term',
      'srv:group-retry-keeps-added-headers',
      'srv:group-retry-drops-own-headers',
    ],
  },
  async (t) => {
    const worker = await withDeadRecords(t);
    const { log } = worker.named;
    const end = await committedEnd(worker.client, log);
    await worker.client.ok('TRIM', { log, offset: end });
    await retriesAll(t, worker, RECORDS.length);
    await retriesAll(t, worker, 0);
    await worker.shows({ backlog: 4n, retried: 4n, dead: 4n, lost: 0n });
    const jobs = await worker.getsInAnyOrder(range(RECORDS.length, FIRST_OFFSET));
    for (const [i, { record, flags, attempt, term }] of jobs.entries()) {
      const withHeaders = encodeRecord({ headers: [], ...RECORDS[i] });
      if (!record.equals(withHeaders)) t.equal(record, encodeRecord(RECORDS[i]!), 'the retried record');
      t.equalFlags(CLAIM_FLAGS, flags, RETRIED, 'the flags of a retried job');
      t.equal([attempt, term], [1, 0n], 'the attempt and term of a retried job');
    }
    await worker.settlesAll(jobs, ACTION.done);
    await retriesAll(t, worker, 0);
    await worker.gets([]);
    t.equal(await committedEnd(worker.client, log), end, 'committed_end of the log');
  },
);

const retryLimit = define(
  'retry-limit',
  'RETRY_DEAD stops at max_records, and the next request continues from there.',
  'GROUP-48',
  {
    kills: [
      'request-zero:RETRY_DEAD.max_records',
      'answer:RETRY_DEAD.retried',
      'srv:group-retry-leaves-none',
    ],
  },
  async (t) => {
    const worker = await withDeadRecords(t);
    const { retried, left } = await worker.client.ok('RETRY_DEAD', { ...worker.named, max_records: 1 });
    t.equal([retried, left], [1, 3n], 'retried and left');
    await worker.shows({ backlog: 1n, retried: 1n });
    await retriesAll(t, worker, 3);
    await worker.getsInAnyOrder(range(RECORDS.length, FIRST_OFFSET));
  },
);

const secondDeath = define(
  'second-death',
  'A retried job has all of its attempts, and can die and be retried again.',
  'GROUP-27 GROUP-28',
  { kills: ['srv:group-retried-flag-once'] },
  async (t) => {
    const worker = await Worker.begin(t, ['a'], { max_attempts: 2 });
    await giveUp(worker, await worker.getsOne(0, 1));
    for (const deaths of [2n, 3n]) {
      await worker.fails(await worker.getsAfter(0, () => retriesAll(t, worker, 1)), 0);
      const last = await worker.getsOne(0, 2);
      t.equalFlags(CLAIM_FLAGS, last.flags, RETRIED, 'the flags of the second attempt');
      await worker.fails(last, 0);
      await worker.reaches('dead', deaths);
    }
    const ownHeaders = (await readLetters(worker)).map(({ headers }) => headers);
    t.equal(ownHeaders, [[], [], []], 'the headers after dead-record in each dead letter');
  },
);

const retryOwnLetters = define(
  'retry-own-letters',
  'Two groups with the same dead-letter log each retry only their own dead letters.',
  'GROUP-28 GROUP-12',
  { kills: ['srv:group-retry-takes-any-letter'] },
  async (t) => {
    const dead_log = t.name();
    const first = await Worker.begin(t, ['a', 'b'], { dead_log });
    const workers = [first, await first.sibling('other', { dead_log })];
    for (const [offset, worker] of workers.entries()) {
      const jobs = await worker.gets([0, 1]);
      await worker.settles(jobs[1 - offset]!, ACTION.done);
      await giveUp(worker, jobs[offset]!);
    }
    for (const [offset, worker] of workers.entries()) {
      await worker.getsAfter(offset, () => retriesAll(t, worker, 1));
    }
  },
);

export const deadLetterCases = [
  deadLetters,
  letterContent,
  letterCause,
  largeLetter,
  deadLogRecreated,
  retryDead,
  retryLimit,
  secondDeath,
  retryOwnLetters,
];

// docs/protocol-groups.md: leases, settlements and dead letters.
import { area } from '../engine/case.ts';
import { parseRecords } from '../wire/batch.ts';
import { committedEnd, readAll } from './help.ts';
import { ACTION, ALONE, HOUR_MS, OUTCOME, RETRIED, Worker } from './worker.ts';

const define = area('lease', 'groups');
const SHORT = { lease_ms: 100 };

const expires = define(
  'expires',
  'Records whose lease is over come again, each alone, and their old tokens are taken over.',
  'GROUP-18 GROUP-19 GROUP-23',
  { kills: ['request-zero:CLAIM.lease_ms', 'claimed:flags', 'claimed:attempt'] },
  async (t) => {
    const worker = await Worker.begin(t, ['a', 'b'], { delay_ms: 1 });
    const [old] = await worker.gets([0, 1], SHORT);
    await worker.reaches('expired_leases', 2n);
    const again = [];
    for (let i = 0; i < 2; i++) {
      const { records } = await worker.client.ok('CLAIM', {
        ...worker.named,
        max_records: 9,
        wait_ms: 600_000,
      });
      t.equal(
        records.map(({ attempt, flags }) => [attempt, flags]),
        [[2, ALONE]],
        'attempt and flags',
      );
      again.push(records[0]!);
    }
    t.equal(again.map(({ offset }) => offset).sort(), [0n, 1n], 'the offsets that came again');
    await worker.extends(old!, OUTCOME.takenOver);
    await worker.settles(old!, ACTION.done, OUTCOME.takenOver);
    await worker.shows({ held: 2, done: 0n });
  },
);

const late = define(
  'late',
  'After its lease a record cannot be extended, but still be settled.',
  'GROUP-21 GROUP-22',
  { kills: ['answer:EXTEND.outcomes', 'settle-as:3'] },
  async (t) => {
    const worker = await Worker.begin(t, ['a'], { delay_ms: 1 });
    const record = await worker.getsOne(0, 1, SHORT);
    await worker.reaches('expired_leases', 1n);
    await worker.extends(record, OUTCOME.expired);
    await worker.settles(record, ACTION.done);
    await worker.gets([], { wait_ms: 100 });
    await worker.shows({ done: 1n, backlog: 0n });
  },
);

const extended = define(
  'extended',
  'EXTEND starts the lease anew, and the record does not come back before that is over.',
  'GROUP-20 GROUP-11',
  { slow: true, kills: ['extend-ignored'] },
  async (t) => {
    const lease_ms = 3000;
    const worker = await Worker.begin(t, ['a'], { delay_ms: 1 });
    const record = await worker.getsOne(0, 1, { lease_ms });
    await t.pause(500);
    const extendedMs = performance.now();
    await worker.extends(record, OUTCOME.ok);
    const id = worker.client.request('CLAIM', { ...worker.named, wait_ms: 600_000 });
    const { records } = (await worker.client.okAnswer('CLAIM', id, lease_ms + t.ms(5000))).fields;
    const heldMs = performance.now() - extendedMs;
    t.equal(records.length, 1, 'records after the lease');
    t.ok(heldMs >= lease_ms - 10, `a lease of ${lease_ms} ms from the EXTEND on`, `${Math.round(heldMs)} ms`);
  },
);

const tokens = define(
  'tokens',
  'A repeated, foreign or damaged token changes nothing; each token of a request has its own outcome.',
  'GROUP-22 GROUP-23',
  { modes: true, kills: ['answer:SETTLE.outcomes', 'swallow:SETTLE'] },
  async (t) => {
    const worker = await Worker.begin(t, ['a', 'b']);
    const [a, b] = await worker.gets([0, 1]);
    const [ofSibling] = await (await worker.sibling('other')).gets([0, 1]);
    const [ofOtherLog] = await (await Worker.begin(t, ['a'])).gets([0]);
    const wrong = [ofSibling!.token, ofOtherLog!.token, Buffer.alloc(40), Buffer.alloc(40, 0xff)];
    const all = [...wrong, b!.token, b!.token];
    const settlements = all.map((token) => ({ token, action: ACTION.done, delay_ms: 0n, error: '' }));
    const { outcomes } = await worker.client.ok('SETTLE', { ...worker.named, settlements });
    t.equal(
      outcomes,
      [...wrong.map(() => OUTCOME.unknownToken), OUTCOME.ok, OUTCOME.alreadySettled],
      'the outcomes',
    );
    await worker.settles(b!, ACTION.release, OUTCOME.alreadySettled);
    await worker.extends(b!, OUTCOME.alreadySettled);
    await worker.extends(a!, OUTCOME.ok);
    await worker.shows({ held: 1, done: 1n, backlog: 1n });
  },
);

const again = define(
  'again',
  'After AGAIN a record comes with the next attempt once its delay is over; after RELEASE at once, uncounted.',
  'GROUP-24 GROUP-25',
  { kills: ['settle-as:2', 'settle-as:3', 'claimed:attempt'] },
  async (t) => {
    const worker = await Worker.begin(t, ['a'], { delay_ms: 100 });
    await worker.settles(await worker.getsOne(0, 1), ACTION.release);
    let record = await worker.getsOne(0, 1, { wait_ms: 0 });
    // The group's delay, the same doubled, and one that the worker names.
    for (const [attempt, delayMs, named] of [
      [2, 100],
      [3, 200],
      [4, 150, 150n],
    ] as const) {
      const settledMs = performance.now();
      await worker.settles(record, ACTION.again, OUTCOME.ok, named);
      record = await worker.getsOne(0, attempt);
      const waitedMs = performance.now() - settledMs;
      t.ok(waitedMs >= delayMs - 10, `a delay of ${delayMs} ms`, `${Math.round(waitedMs)} ms`);
    }
  },
);

const dead = define(
  'dead-letters',
  'DEAD, a last attempt that fails and one that expires each make one dead letter.',
  'GROUP-27',
  { kills: ['settle-as:1', 'request-zero:CREATE_GROUP.max_attempts'] },
  async (t) => {
    const worker = await Worker.begin(t, ['k:a', 'b', 'c'], { max_attempts: 1, delay_ms: 1 });
    const [a, b] = await worker.gets([0, 1], { max_records: 2 });
    await worker.settles(a!, ACTION.dead);
    await worker.settles(b!, ACTION.again);
    await worker.gets([2], SHORT);
    await worker.reaches('dead', 3n);
    await worker.gets([]);
    const letters = (await readAll(worker.client, worker.deadLog))
      .flatMap(parseRecords)
      .map(({ key, headers, value }) => {
        const header = (name: string): string => String(headers.find(([own]) => own === `dead-${name}`)?.[1]);
        return [String(key), String(value), ...['log', 'group', 'offset', 'record'].map(header)];
      });
    const wanted = [
      ['k', 'k:a'],
      ['null', 'b'],
      ['null', 'c'],
    ];
    t.equal(
      letters,
      wanted.map((own, i) => [...own, worker.named.log, 'g', `${i}`, 'whole']),
      'the dead letters',
    );
  },
);

const retried = define(
  'retry-dead',
  'RETRY_DEAD brings each dead letter back once, and appends nothing.',
  'GROUP-28',
  { kills: ['swallow:RETRY_DEAD', 'answer:RETRY_DEAD.retried', 'claimed:flags'] },
  async (t) => {
    const worker = await Worker.begin(t, ['k:a']);
    const first = await worker.getsOne(0, 1);
    await worker.settles(first, ACTION.dead);
    await worker.reaches('dead', 1n);
    for (const wanted of [1, 0]) {
      const answer = await worker.client.ok('RETRY_DEAD', worker.named);
      t.equal([answer.retried, answer.skipped, answer.left], [wanted, 0, 0n], 'retried, skipped and left');
    }
    const second = await worker.getsOne(0, 1);
    t.equal([second.flags, second.record], [RETRIED, first.record], 'flags and record');
    await worker.settles(second, ACTION.done);
    await worker.gets([]);
    t.equal(await committedEnd(worker.client, worker.named.log), 1n, 'committed_end of the log');
  },
);

const killed = define(
  'killed',
  'After a kill what was done stays done, tokens hold, and attempts go on.',
  'GROUP-3',
  { exclusive: true, needs: ['hook:kill', 'hook:start'], kills: ['settle-as:3', 'claimed:attempt'] },
  async (t) => {
    const before = await Worker.begin(t, ['a', 'b', 'c'], { delay_ms: HOUR_MS });
    const [a, b, c] = await before.gets([0, 1, 2]);
    await before.settles(a!, ACTION.done);
    await before.settles(b!, ACTION.again, OUTCOME.ok, 0n);
    await t.restart('kill');
    const after = await before.colleague();
    await after.settles(c!, ACTION.done);
    await after.getsOne(1, 2);
    await after.shows({ done: 2n, backlog: 1n });
  },
);

export const leaseCases = [expires, late, extended, tokens, again, dead, retried, killed];

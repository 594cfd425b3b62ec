// docs/protocol/jobs.md: JOB_STATUS.
import { area } from '../../engine/case.ts';
import { NONE } from '../../wire/layouts.ts';
import { JOB_ACTION, JOB_OUTCOME, JOB_STATE } from '../../wire/names.ts';
import { featured } from '../featured.ts';
import { FROM } from '../help.ts';
import { expectFields } from '../observe.ts';
import { playFeatureRows } from '../vectors.ts';
import { ACTION, HOUR_MS, OUTCOME } from '../worker.ts';
import { Operator } from './operator.ts';

const define = area('outcome', 'outcomes');
const LONG_WAIT_MS = 600_000;

const endings = define(
  'endings',
  'Each way to end a job has its own outcome, which a later trim or purge does not change.',
  'OUTCOME-1 OUTCOME-6 JOB-1',
  {
    kills: [
      'request-zero:JOB_STATUS.offset',
      'srv:outcome-lost-is-done',
      'srv:outcome-canceled-is-done',
      'srv:outcome-trim-overwrites',
      'answer:JOB_STATUS.error',
    ],
  },
  async (t) => {
    const operator = await Operator.begin(t, ['done', 'dead', 'discarded', 'delayed', 'canceled', 'unread']);
    const { client, named } = operator;
    const [done, dead, discarded, delayed] = await operator.gets([0, 1, 2, 3], { max_records: 4 });
    await operator.settles(done!, ACTION.done);
    for (const job of [dead!, discarded!]) await operator.deadLetter(job);
    await operator.settles(delayed!, ACTION.again, OUTCOME.ok, BigInt(HOUR_MS));
    await operator.change(2, 'discard');
    await operator.change(4, 'cancel');
    for (const [offset, state, outcome] of [
      [1, 'dead', 'dead'],
      [3, 'delayed', 'none'],
      [4, 'finished', 'canceled'],
    ] as const) {
      const { attempts, error, reason, letter_offset } = await operator.expectJob(offset, state);
      const status = await operator.expectOutcome(offset, outcome);
      t.equalNamed(JOB_STATE, status.state, JOB_STATE[state], 'the state in JOB_STATUS');
      expectFields(
        t,
        status,
        { offset: BigInt(offset), attempts, error, reason, letter_offset },
        'JOB_STATUS',
      );
    }
    await operator.produce('purged');
    await client.ok('TRIM', { log: named.log, offset: 6n });
    await client.ok('PURGE_GROUP', named);
    await operator.produce('waiting');
    const outcomes = ['done', 'dead', 'discarded', 'lost', 'canceled', 'lost', 'canceled', 'none'] as const;
    for (const [offset, outcome] of outcomes.entries()) await operator.expectOutcome(offset, outcome);
    await client.refused('JOB_STATUS', { ...named, offset: 8n }, 'OFFSET_OUT_OF_RANGE');
    await client.refused('JOB_STATUS', { ...named, group: 'none' }, 'GROUP_NOT_FOUND');
    await playFeatureRows(t, client, 'outcomes');
  },
);

const retried = define(
  'retried',
  'A dead job has no outcome once it is retried, and stays DEAD if its dead letter is trimmed.',
  'OUTCOME-1',
  {
    kills: [
      'srv:outcome-dead-forever',
      'srv:outcome-discarded-is-dead',
      'srv:outcome-trimmed-letter-is-done',
    ],
  },
  async (t) => {
    const operator = await Operator.withDead(t, ['a', 'b']);
    await operator.change(0, 'retry');
    await operator.expectOutcome(0, 'none');
    await operator.handleAllDead('DISCARD_DEAD');
    await operator.settles(await operator.getsOne(0, 1), ACTION.done);
    await operator.expectOutcome(0, 'done');
    await operator.expectOutcome(1, 'discarded');
    await operator.produce('c');
    await operator.deadLetter(await operator.getsOne(2, 1));
    await operator.handleAllDead('RETRY_DEAD');
    await operator.expectOutcome(2, 'none');
    await operator.deadLetter(await operator.getsOne(2, 1));
    await operator.client.ok('TRIM', { log: operator.deadLog, offset: 4n });
    const { state } = await operator.expectOutcome(2, 'dead');
    t.equalNamed(JOB_STATE, state, JOB_STATE.finished, 'the state after the dead letter was trimmed');
  },
);

const canceledHeld = define(
  'canceled-held',
  'A job that was canceled while held is DONE only if that attempt succeeds.',
  'OUTCOME-1',
  { kills: ['srv:outcome-canceled-is-done'] },
  async (t) => {
    const operator = await Operator.begin(t, ['a', 'b']);
    const [succeeds, fails] = await operator.gets([0, 1]);
    for (const offset of [0, 1]) await operator.change(offset, 'cancel');
    const isSettled = (await operator.trySettle(succeeds!, ACTION.done)) === OUTCOME.ok;
    await operator.trySettle(fails!, ACTION.again);
    await operator.expectOutcome(0, isSettled ? 'done' : 'canceled');
    await operator.expectOutcome(1, 'canceled');
  },
);

const unknown = define(
  'unknown',
  "A job below the group's start is UNKNOWN, and a new group inherits no outcomes.",
  'OUTCOME-1',
  { kills: ['srv:outcome-unknown-is-done'] },
  async (t) => {
    const operator = await Operator.begin(t, ['a', 'b']);
    for (const offset of [0, 1]) await operator.change(offset, 'cancel');
    await operator.client.ok('DELETE_GROUP', operator.named);
    await operator.create({ from: FROM.offset, value: 1n });
    await operator.expectOutcome(0, 'unknown', LONG_WAIT_MS);
    await operator.expectOutcome(1, 'none');
    await operator.settles(await operator.getsOne(1, 1), ACTION.done);
    await operator.expectOutcome(1, 'done');
  },
);

const many = define(
  'many',
  'A group remembers over 1,000 separate outcomes, and counts a large purge as one range.',
  'OUTCOME-6',
  { slow: true, kills: ['srv:outcome-few-ranges'] },
  async (t) => {
    const operator = await Operator.begin(t, []);
    const { client, named } = operator;
    for (let i = 0; i < 7; i++) await operator.produce(...Array.from({ length: 2000 }, () => ''));
    for (let from = 0; from < 2200; from += 200) {
      const even = Array.from({ length: 100 }, (_, i) => from + 2 * i);
      const ids = even.map((offset) =>
        client.request('CHANGE_JOB', { ...named, offset: BigInt(offset + 1), action: JOB_ACTION.cancel }),
      );
      for (const id of ids) await client.okAnswer('CHANGE_JOB', id);
      const jobs = await operator.gets(even, { max_records: even.length });
      const settlements = jobs.map(({ token }) => ({
        token,
        action: ACTION.done,
        delay_ms: NONE,
        error: '',
      }));
      await client.ok('SETTLE', { ...named, settlements });
    }
    t.equal((await client.ok('PURGE_GROUP', named)).canceled, 11_800n, 'canceled');
    for (const offset of [0, 2198]) await operator.expectOutcome(offset, 'done');
    for (const offset of [1, 2199, 13_999]) await operator.expectOutcome(offset, 'canceled');
  },
);

const waiting = define(
  'waiting',
  'Every waiting request gets a response when its job is done, dead, canceled, lost or purged.',
  'OUTCOME-2',
  { slow: true, kills: ['srv:status-never-wakes', 'srv:status-wakes-only-at-settle'] },
  async (t) => {
    const operator = await Operator.begin(t, ['done', 'dead', 'canceled', 'lost']);
    const { client, named } = operator;
    const [done, dead] = await operator.gets([0, 1], { max_records: 2 });
    await operator.produce('purged');
    const watchers = [client, await featured(t)];
    const steps = [
      ['done', () => operator.settles(done!, ACTION.done)],
      ['dead', () => operator.deadLetter(dead!)],
      ['canceled', () => operator.change(2, 'cancel')],
      ['lost', () => client.ok('TRIM', { log: named.log, offset: 4n })],
      ['canceled', () => client.ok('PURGE_GROUP', named)],
    ] as const;
    for (const [offset, [outcome, finish]] of steps.entries()) {
      const request = { ...named, offset: BigInt(offset), wait_ms: LONG_WAIT_MS };
      const ids = watchers.map((watcher) => watcher.request('JOB_STATUS', request));
      await t.pause(50);
      await finish();
      for (const [i, watcher] of watchers.entries()) {
        const { fields } = await watcher.okAnswer('JOB_STATUS', ids[i]!, 500 + t.ms(1500));
        // The server may have ended the wait early.
        t.oneOfNamed(
          JOB_OUTCOME,
          fields.outcome,
          [JOB_OUTCOME[outcome], JOB_OUTCOME.none],
          'the outcome after a wait',
        );
      }
      await operator.expectOutcome(offset, outcome, LONG_WAIT_MS);
    }
  },
);

const waitEnds = define(
  'wait-ends',
  'A wait ends after wait_ms or at its CANCEL, and never with the outcome of another job.',
  'OUTCOME-5',
  { kills: ['srv:status-ignores-wait-ms', 'deaf:CANCEL'] },
  async (t) => {
    const operator = await Operator.begin(t, ['a', 'b']);
    const { client, named } = operator;
    const [, other] = await operator.gets([0, 1]);
    const timed = client.request('JOB_STATUS', { ...named, wait_ms: 200 });
    await operator.settles(other!, ACTION.done);
    const { fields } = await client.okAnswer('JOB_STATUS', timed, 500 + t.ms(1500));
    t.equalNamed(JOB_OUTCOME, fields.outcome, JOB_OUTCOME.none, 'the outcome after wait_ms');
    const id = client.request('JOB_STATUS', { ...named, wait_ms: LONG_WAIT_MS });
    await operator.expectOutcome(0, 'none');
    client.request('CANCEL', {}, { id });
    const { status } = await client.answer('JOB_STATUS', id, 500 + t.ms(1500));
    t.ok(status === 'CANCELED' || status === 'OK', 'CANCELED, or OK if the wait had ended', status);
  },
);

const waits = define(
  'waits',
  'A request for an unfinished job waits, even if an attempt fails meanwhile.',
  'OUTCOME-16',
  { slow: true, kills: ['request-zero:JOB_STATUS.wait_ms'] },
  async (t) => {
    const operator = await Operator.begin(t, ['a']);
    const job = await operator.getsOne(0, 1);
    const startMs = performance.now();
    const id = operator.client.request('JOB_STATUS', { ...operator.named, wait_ms: 1000 });
    await operator.settles(job, ACTION.again);
    await operator.client.okAnswer('JOB_STATUS', id, 1000 + t.ms(4000));
    const tookMs = performance.now() - startMs;
    t.ok(tookMs >= 900, 'a wait of 1 s', `${Math.round(tookMs)} ms`);
  },
);

export const outcomeCases = [endings, retried, canceledHeld, unknown, many, waiting, waitEnds, waits];

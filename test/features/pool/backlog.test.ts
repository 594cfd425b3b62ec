// When a node counts as drained.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { addedSince, backlogOf, type LogExtent, measureRunning } from '../../../src/features/pool/backlog.ts';

const test = suite('features/pool/backlog');

const log = (name: string, start: number, end: number, failure = ''): LogExtent => {
  return { name, uid: name, start, end, failure };
};
const IDLE = { state: 'idle', behind: 0, resending: 0, dead: 0, lost: 0, deadWaiting: 0 } as const;
const HOOKS = { ...IDLE, name: 'hooks', log: 'hooks', deadLetterLog: 'hooks.dead' };
const LOGS = [log('hooks', 0, 9), log('default', 4, 4)];
const WITH_LETTER = [...LOGS, log('hooks.dead', 0, 1)];
const NOTHING = { unsent: 0, obstacles: [] };

test('nothing is left when all is sent or settled, and other logs are empty', () => {
  assert.equal(backlogOf(LOGS, [HOOKS]), NOTHING);
  assert.equal(backlogOf(WITH_LETTER, [{ ...HOOKS, dead: 1 }]), NOTHING);
  assert.equal(backlogOf(LOGS, [{ ...HOOKS, state: 'unconfigured' }]), NOTHING);
});

test('records, queued letters and a lag that is not known are unsent', () => {
  assert.is(backlogOf(LOGS, [{ ...HOOKS, behind: 3, resending: 2 }]).unsent, 5);
  assert.is(backlogOf(LOGS, [{ ...HOOKS, state: 'unknown', behind: Number.NaN }]).unsent, 1);
});

test('what no forward will send is an obstacle', () => {
  const cases: [Parameters<typeof backlogOf>, string][] = [
    [[WITH_LETTER, [{ ...HOOKS, dead: 1, deadWaiting: 1 }]], 'hooks has 1 dead letter'],
    [[WITH_LETTER, [HOOKS]], 'hooks.dead has records and no forward'],
    [[LOGS, [{ ...HOOKS, state: 'unconfigured', behind: 1 }]], 'is not in the settings'],
    [[[log('other', Number.NaN, Number.NaN)], []], 'other has records'],
    [[[log('hooks', 0, 0, 'damaged')], [{ ...HOOKS, behind: Number.NaN }]], 'cannot be read'],
  ];
  for (const [given, expected] of cases) {
    const { unsent, obstacles } = backlogOf(...given);
    assert.equal([unsent, obstacles.length], [0, 1], expected);
    assert.match(obstacles[0]!, expected);
  }
});

test('dead letters that a forward of their own has delivered are none', () => {
  const letters = { ...IDLE, name: 'letters', log: 'hooks.dead', deadLetterLog: 'letters.dead' };
  assert.equal(backlogOf(WITH_LETTER, [{ ...HOOKS, dead: 1, deadWaiting: 1 }, letters]), NOTHING);
});

test('records that came during a stop are counted, also in a new log', () => {
  assert.is(addedSince(LOGS, [log('hooks', 9, 11), log('new', 0, 3)]), 5);
  assert.ok(Number.isNaN(addedSince(LOGS, [log('hooks', Number.NaN, Number.NaN)])));
});

test('a dead letter that is appended while the forwards report is unsent', async () => {
  const slots = [0, 1].map((n) => ({
    name: `log${n}`,
    uid: n,
    figures: { logStart: 0, committedEnd: 0 },
    failure: '',
  }));
  const node = {
    replicas: { slots: () => slots.map((slot) => ({ ...slot, replica: null })), opener: { makeKnown() {} } },
  };
  const list = async () => {
    slots[1].figures = { logStart: 0, committedEnd: 1 };
    const first = { ...IDLE, name: 'first', log: 'log0', deadLetterLog: 'log1', dead: 1, deadWaiting: 1 };
    return [first, { ...IDLE, name: 'letters', log: 'log1', deadLetterLog: 'letters.dead' }];
  };
  assert.equal(await measureRunning(node, { list }), { unsent: 1, obstacles: [] });
});

test.run();

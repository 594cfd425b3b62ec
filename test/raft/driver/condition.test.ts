// What a log may serve, from what is known of it: the whole table.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { condition } from '../../../src/replica/group/condition.ts';
import type { Facts } from '../../../src/replica/group/condition.ts';
import { ErrorCode } from '../../../src/wire/errors.ts';

const test = suite('raft/driver/condition');

const LEADING: Facts = {
  office: 'leading', accepts: true, isLedElsewhere: false, isSoleVoter: true, stopped: '', wasFull: false, stateLags: false, ended: 0, seal: 'none',
};
const { LOG_NOT_FOUND, LOG_STOPPED, NO_LEADER, NOT_LEADER, STORAGE_FULL } = ErrorCode;

/** Facts that differ from those of a lone leader; the codes for writes, reads and reads of the state. */
const TABLE: readonly [Partial<Facts>, number, number, number][] = [
  [{}, 0, 0, 0],
  [{ accepts: false }, NO_LEADER, 0, 0],
  [{ office: 'elected' }, NO_LEADER, 0, 0],
  [{ office: 'leaving' }, NO_LEADER, 0, 0],
  [{ office: 'none', isLedElsewhere: true, isSoleVoter: false }, NOT_LEADER, 0, 0],
  [{ office: 'none', wasFull: true }, STORAGE_FULL, 0, 0],
  [{ office: 'none', wasFull: true, isSoleVoter: false }, NO_LEADER, 0, 0],
  [{ office: 'none', wasFull: true, stopped: 'the disk failed' }, LOG_STOPPED, 0, 0],
  [{ office: 'none', stopped: 'the disk failed', isSoleVoter: false }, NO_LEADER, 0, 0],
  [{ office: 'none', stopped: 'damage', stateLags: true }, LOG_STOPPED, 0, LOG_STOPPED],
  [{ ended: LOG_NOT_FOUND }, NO_LEADER, LOG_NOT_FOUND, LOG_NOT_FOUND],
  [{ seal: 'proposed' }, NO_LEADER, 0, 0],
  [{ seal: 'proposed', office: 'none', isLedElsewhere: true }, NOT_LEADER, 0, 0],
  [{ seal: 'committed' }, LOG_NOT_FOUND, 0, 0],
  [{ seal: 'committed', office: 'none', isLedElsewhere: true }, LOG_NOT_FOUND, 0, 0],
  [{ office: 'none', stopped: 'damage', stateLags: true, ended: LOG_NOT_FOUND }, LOG_STOPPED, LOG_NOT_FOUND, LOG_NOT_FOUND],
];

test('each refusal has its facts', () => {
  for (const [facts, writes, reads, stateReads] of TABLE) {
    const found = condition({ ...LEADING, ...facts });
    assert.equal([found.writes, found.reads, found.stateReads], [writes, reads, stateReads], JSON.stringify(facts));
    assert.is(found.message === '', writes === 0, 'a refusal says why');
  }
});

test('a stopped log gives its own reason', () => {
  assert.is(condition({ ...LEADING, office: 'none', stopped: 'the disk failed' }).message, 'the disk failed');
});

test.run();

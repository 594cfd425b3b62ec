// Who gives way when two histories meet, and what proves a removal.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { judgeCall, provesRemoval } from '../../src/catalog/meeting.ts';

const test = suite('catalog/meeting');

const expected = { nodeId: 'old', name: 'n1', address: 'a:1', start: 's2' };
const call = { kind: 'call', clusterId: 'X', address: 'a:2', hasLeader: true, expected };
const wiped = {
  clusterId: 'Y',
  nodeId: 'new',
  name: 'n1',
  address: 'a:1',
  starts: ['t1'],
  formerNodeIds: [],
  isOnlyVoter: true,
};

test('an only voter gives way to a cluster with a leader that calls it by its name and address', () => {
  assert.is(judgeCall(call, wiped), 'give-way');
});

test('an only voter suspends writes if such a caller has no leader', () => {
  assert.is(judgeCall({ ...call, hasLeader: false }, wiped), 'suspend-writes');
});

test('every other meeting of two clusters is only reported', () => {
  for (const other of [{ isOnlyVoter: false }, { name: 'n9' }, { address: 'b:1' }]) {
    assert.is(judgeCall(call, { ...wiped, ...other }), 'report', JSON.stringify(other));
    assert.is(judgeCall({ ...call, hasLeader: false }, { ...wiped, ...other }), 'report');
  }
});

test('those who call a recovered node by its former id give way, and nobody else', () => {
  assert.is(judgeCall(call, { ...wiped, formerNodeIds: ['old'] }), 'recovered');
  assert.is(judgeCall({ ...call, hasLeader: false }, { ...wiped, formerNodeIds: ['old'] }), 'recovered');
  assert.is(judgeCall(call, { ...wiped, formerNodeIds: ['other'] }), 'give-way');
});

test('a node of the same cluster is another history only if it lacks a start that was seen', () => {
  const same = { ...wiped, clusterId: 'X', nodeId: 'old' };
  assert.is(judgeCall(call, { ...same, starts: ['s1', 's2', 's3'] }), 'same-history');
  assert.is(judgeCall(call, { ...same, starts: ['s1', 't1'] }), 'give-way');
  assert.is(judgeCall(call, { ...same, starts: ['s1', 't1'], isOnlyVoter: false }), 'report');
  assert.is(judgeCall(call, { ...same, nodeId: 'its successor' }), 'same-history');
});

test('a removal is proved by a catalog of the same history that is newer than the joining', () => {
  const lonely = { ...call, hasLeader: false };
  const says = (entry, clusterId = 'X') => ({
    kind: 'member',
    clusterId,
    entry: { standing: 'unknown', index: 20, starts: ['s2'], ...entry },
  });
  assert.ok(provesRemoval(lonely, says({}), 10));
  assert.ok(provesRemoval(call, says({ standing: 'removed' }), null));
  assert.not(provesRemoval(lonely, says({ standing: 'member' }), 10));
  assert.not(provesRemoval(lonely, says({ index: 9 }), 10), 'it has not heard of the joining');
  assert.not(provesRemoval(lonely, says({}), null));
  assert.not(provesRemoval(call, says({}), 10), 'a leader still takes the caller for a member');
  assert.not(provesRemoval(lonely, says({ standing: 'removed', starts: ['s1'] }), 10), 'it was set back');
  assert.not(provesRemoval(lonely, says({}, 'Y'), 10));
  assert.not(provesRemoval(lonely, { kind: 'member', clusterId: 'X' }, 10), 'an older build');
});

test.run();

// Each safety check must reject the step that violates it. A planted bug shows only the first property that it breaks.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { Histories, type History } from './history.ts';
import { Partition } from './partition.ts';
import type { ReplicaState, Step } from './replica-graph.ts';
import { checkDurability, type Property, Violation } from './safety.ts';

const test = suite('raft/exhaustive, safety checks');

const [NOOP, PROPOSAL, CONFIG] = ['noop t1 by 1', 'proposal t1 by 1', 'config t1 by 1'];
const FOLLOWER = {
  replicaId: 2,
  role: 'follower',
  term: 1,
  lastTerm: 1,
  commitIndex: 0,
  log: [NOOP],
} as const;
const LEADER = { ...FOLLOWER, replicaId: 1, role: 'leader', commitIndex: 2, log: [NOOP, PROPOSAL] } as const;

type Fields = Partial<ReplicaState>;

function stepOf(from: Fields, to: Fields): Step {
  return { from, to, sent: [], failure: null } as unknown as Step;
}

/** Applies the step after replica 1 has won term 1 and committed a proposal. */
function historyAfter(from: Fields, to: Fields): History {
  const bounds = { terms: 2, proposals: 1, crashes: [], fullDisks: [], campaigns: [], leaderTicks: false };
  const histories = new Histories(bounds);
  return histories.after(histories.after(histories.empty, stepOf(FOLLOWER, LEADER)), stepOf(from, to));
}

function assertViolates(property: Property, check: () => unknown): void {
  assert.throws(check, (error: unknown) => error instanceof Violation && error.property === property);
}

test('a term must not be won twice, even by the same replica', () => {
  assertViolates('election safety', () => historyAfter(FOLLOWER, { ...LEADER, replicaId: 2 }));
  assertViolates('election safety', () => historyAfter({ ...FOLLOWER, replicaId: 1 }, LEADER));
});

test('a leader may only add to its log', () => {
  assert.is(historyAfter(LEADER, { ...LEADER, log: [NOOP, PROPOSAL, CONFIG] }).leaderLogs[1]!.length, 3);
  assertViolates('leader append-only', () => historyAfter(LEADER, { ...LEADER, log: [NOOP, CONFIG] }));
});

test('a log must match the leader of its last term', () => {
  assertViolates('log matching', () => historyAfter(FOLLOWER, { ...FOLLOWER, log: [NOOP, CONFIG] }));
});

test('a later leader must have every committed entry', () => {
  const next = { ...LEADER, replicaId: 2, term: 2, lastTerm: 2, commitIndex: 0 };
  assert.is(historyAfter(FOLLOWER, { ...next, log: [NOOP, PROPOSAL, 'noop t2 by 2'] }).leaderLogs.length, 3);
  assertViolates('leader completeness', () =>
    historyAfter(FOLLOWER, { ...next, log: [NOOP, 'noop t2 by 2'] }),
  );
});

test('no other entry may be committed at a committed index', () => {
  const follower = { ...FOLLOWER, term: 2, lastTerm: 2, log: [NOOP, 'noop t2 by 3'] };
  assertViolates('state machine safety', () => historyAfter(follower, { ...follower, commitIndex: 2 }));
});

test('every combination of a partition must have each committed entry on a disk', () => {
  const history = historyAfter(FOLLOWER, FOLLOWER);
  const partition = new Partition(history);
  const addState = (replicaId: number, disk: string[]): void =>
    partition.addResultOf(stepOf({}, { replicaId, disk }));
  const check = (): void => checkDurability(history.commits, (at, entry) => partition.isOnDisk(at, entry));
  addState(1, [NOOP, PROPOSAL]);
  addState(2, [NOOP]);
  addState(3, [NOOP]);
  assert.not.throws(check);
  addState(1, [NOOP]);
  assertViolates('durability', check);
});

test.run();

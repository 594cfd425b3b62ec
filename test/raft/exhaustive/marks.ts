// The situations that a search must reach to say anything about the change from one voter to three.
import type { History } from './history.ts';
import { CRASH, FULL_DISK, LEADER_TICK } from './inputs.ts';
import type { ReplicaState, Step } from './replica-graph.ts';

type Test = (step: Step, history: History) => boolean;

const hasGrowth = ({ growthIndex }: ReplicaState): boolean => growthIndex > 0;
const hasSyncedGrowth = (state: ReplicaState): boolean =>
  hasGrowth(state) && state.disk[state.growthIndex - 1] === state.log[state.growthIndex - 1];
const losesGrowth = ({ from, to }: Step): boolean => hasGrowth(from) && !hasGrowth(to);
const wins = ({ from, to }: Step): boolean => from.role !== 'leader' && to.role === 'leader';
const commits = ({ from, to }: Step): boolean =>
  from.role === 'leader' && to.role === 'leader' && to.commitIndex > from.commitIndex;
const commitsGrowth = (step: Step): boolean =>
  commits(step) && step.from.commitIndex < step.to.growthIndex && step.to.commitIndex >= step.to.growthIndex;

export const MARKS = {
  'the leader crashes before it syncs the entry': (step) =>
    step.input === CRASH && step.from.replicaId === 1 && step.from.role === 'leader' && losesGrowth(step),
  'the leader crashes between the sync and the commit of the entry': ({ input, from }, history) =>
    input === CRASH &&
    from.role === 'leader' &&
    hasSyncedGrowth(from) &&
    history.commits.length < from.growthIndex,
  'a full disk truncates the entry on the leader': (step) =>
    step.input === FULL_DISK && step.from.replicaId === 1 && losesGrowth(step),
  'a new voter loses the entry in a crash': (step) =>
    step.input === CRASH && step.from.replicaId !== 1 && losesGrowth(step),
  'a full disk truncates the entry on a new voter': (step) =>
    step.input === FULL_DISK && step.from.replicaId !== 1 && losesGrowth(step),
  'the entry is committed': commitsGrowth,
  'a second attempt is committed after the first was lost': (step, { leaderLogs }) =>
    commitsGrowth(step) &&
    step.to.log[step.to.growthIndex - 1]!.startsWith('config t2') &&
    leaderLogs[1]!.some((entry) => entry.startsWith('config')),
  'the leader commits alone while the entry is unsynced': (step) =>
    commits(step) && hasGrowth(step.to) && !hasSyncedGrowth(step.to),
  'the new voters commit an entry that the leader has not synced': (step) =>
    commits(step) && step.to.replicaId === 1 && step.to.commitIndex > step.to.disk.length,
  'the former sole voter is elected by three voters': (step) =>
    wins(step) && step.to.replicaId === 1 && hasGrowth(step.to),
  'a new voter is elected before it has synced the entry': (step) =>
    wins(step) && step.to.replicaId !== 1 && !hasSyncedGrowth(step.to),
  'a replica votes while it regards itself as a learner': ({ to, sent }) =>
    to.replicaId !== 1 && !hasGrowth(to) && sent.some(({ text }) => / VoteReply .* yes$/.test(text)),
  'a new voter commits the entry as the leader': (step, history) =>
    commitsGrowth(step) && step.to.replicaId !== 1 && history.commits.length < step.to.growthIndex,
  'a later leader overwrites an entry': ({ from, input, to }) =>
    'message' in input && from.log.some((entry, i) => entry !== to.log[i]),
  'a leader steps down without a quorum': ({ input, to }) => input === LEADER_TICK && to.role !== 'leader',
  'a third term has a leader of three voters': (step, { leaderLogs }) =>
    wins(step) && step.to.term === 3 && hasGrowth(step.to) && leaderLogs[2] !== undefined,
} as const satisfies Record<string, Test>;

export type Mark = keyof typeof MARKS;

// Describes a replica as a string. The search merges two replicas that have the same string.
//
// Every field of RaftState and Progress is included unless this file names it, so a new one cannot be forgotten.
// Sequences and times are included as differences. random-runs.ts checks that merged replicas behave alike.
import type { RaftNode } from '../../../src/raft/node.ts';
import type { Progress } from '../../../src/raft/progress.ts';
import type { RaftState } from '../../../src/raft/state.ts';
import type { Entry, Replica } from '../support/replica.ts';
import { SETTINGS } from './inputs.ts';

const fieldsOfState = fieldsExcept<RaftState>([
  // Constants, statistics and scratch space.
  'identity',
  'settings',
  'random',
  'counters',
  'scratch',
  // The flush after each input resets these.
  'out',
  'toldRole',
  // An election timeout is one input, which runs the timer to its end.
  'electionTimeoutMs',
  // Only reads use it.
  'incarnation',
  // These are included in another form.
  'log',
  'peers',
  'held',
  'granted',
  'refused',
  'hardSequence',
  'hardDurableSequence',
  'clockMs',
]);

const fieldsOfPeer = fieldsExcept<Progress>([
  // The window never fills.
  'inflight',
  // Only pacing, waiting readers and idle groups use these.
  'backlogTo',
  'commitSent',
  'commitIndex',
  // These are included in another form.
  'member',
  'heardAtMs',
  'exchangedAtMs',
  'roundTarget',
  'roundStartedMs',
  'roundWasShort',
]);

/** planted/model-checker-build.ts adds the accessor. */
export function stateOf(node: RaftNode): RaftState {
  return (node as RaftNode & { readonly exposedState: RaftState }).exposedState;
}

/** An entry's id is the replica that created it. */
export function nameOf({ kind, term, id }: Entry): string {
  return `${kind} t${term} by ${id}`;
}

export function fingerprintOf(replica: Replica): string {
  const state = stateOf(replica.running());
  return [
    fieldsOfState(state),
    state.granted.toSorted(),
    state.refused.toSorted(),
    logOf(state),
    state.peers.map((peer) => peerOf(state, peer)),
    state.hardSequence - state.hardDurableSequence,
    storageOf(replica, state),
    heldOf(state),
  ].join('|');
}

/** Returns a function that joins the values of all fields but the skipped ones. */
function fieldsExcept<T extends object>(skipped: readonly (keyof T)[]): (object: T) => string {
  let names: (keyof T)[] | null = null;
  return (object) => {
    names ??= (Object.keys(object) as (keyof T)[]).filter((name) => !skipped.includes(name));
    return names.map((name) => textOf(object[name])).join(';');
  };
}

function textOf(value: unknown): unknown {
  return typeof value === 'object' ? JSON.stringify(value) : value;
}

/** The network duplicates and reorders messages anyway, and the core drops those of an earlier term. */
function heldOf({ held, term, hardSequence }: RaftState): string[] {
  const current = held.filter(({ message }) => message.term === term);
  const texts = current.map(
    ({ sequence, message }) => `${hardSequence - sequence} ${JSON.stringify(message)}`,
  );
  return [...new Set(texts)].sort();
}

function logOf({ log }: RaftState): string {
  const terms = Array.from({ length: log.lastIndex }, (_, i) => log.termAt(i + 1));
  const configs = log.configs.all().map(({ index, config }) => `${index}:${config.voters.length}`);
  return `${terms} ${configs} ${log.durableIndex} ${log.configs.growthIndex}`;
}

/** An age is capped at the longest interval with which the core compares it. */
function peerOf({ clockMs }: RaftState, peer: Progress): string {
  const heard = Math.min(clockMs - peer.heardAtMs, SETTINGS.electionMinMs);
  const exchanged = Math.min(clockMs - peer.exchangedAtMs, SETTINGS.heartbeatMs);
  const roundAge = Math.min(clockMs - peer.roundStartedMs, SETTINGS.electionMinMs + 1);
  const round = `${peer.roundTarget} ${peer.roundWasShort} ${roundAge}`;
  // Rounds decide only whether a learner may be promoted.
  return `${fieldsOfPeer(peer)} ${heard} ${exchanged} ${peer.voter ? '' : round}`;
}

function storageOf({ disk, entries, pendingHards, writes }: Replica, state: RaftState): string {
  const hardStates = pendingHards.map(({ term, vote }) => `${term} ${vote}`);
  const operations = writes.map((write) =>
    write.op.kind === 'truncate'
      ? `truncate ${write.op.afterIndex}`
      : `${write.op.from} ${write.op.generation === state.log.generation} ${write.entries.map(nameOf)}`,
  );
  const onDisk = `${disk.hard.term} ${disk.hard.vote} ${disk.commitMark} ${disk.entries.map(nameOf)}`;
  return [onDisk, entries.map(nameOf), hardStates, operations].join('|');
}

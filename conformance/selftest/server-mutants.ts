// The named faults of our server, for the test build alone: each is a change of one place in its
// sources, switched on by name. A place that no longer fits fails the test build, which says so. Cases also
// use planted bugs of the simulator (test/planted/bugs.ts).
import { bugs } from '../../test/planted/bugs.ts';
import { namesIn } from '../../test/planted/plant.ts';
import type { Patch } from '../../test/planted/plant.ts';
import { boundaryMutants } from './mutants/boundaries.ts';
import { compactionMutants } from './mutants/compaction.ts';
import { prevTermMutants } from './mutants/prev-term.ts';
import { tableStartMutants } from './mutants/table-start.ts';
import { logStateMutants } from './mutants/log-states.ts';
import { groupMutants } from './mutants/groups/index.ts';
import { listenerMutants } from './mutants/listener.ts';
import { pipelinedMutants } from './mutants/pipelined.ts';
import { restartMutants } from './mutants/restarts.ts';
import { replicaMutants } from './mutants-replica.ts';
import { jobMutants } from './mutants/jobs/index.ts';
import { scheduleMutants } from './mutants/schedules/index.ts';
import { sessionMutants } from './mutants-session.ts';
import { wireMutants } from './mutants-wire.ts';
import { keyMutants } from './mutants/keys/index.ts';

export interface Fault extends Patch {
  /** Name → what is wrong then. */
  readonly faults: Readonly<Record<string, string>>;
}

export const patches: readonly Fault[] = [
  ...wireMutants, ...sessionMutants, ...replicaMutants, ...keyMutants, ...scheduleMutants,
  ...jobMutants,
  ...groupMutants,
  ...compactionMutants,
  ...tableStartMutants, ...prevTermMutants,
  ...logStateMutants,
  ...listenerMutants,
  ...boundaryMutants,
  ...restartMutants,
  ...pipelinedMutants,
];

/** The faults of the table, by the names that cases use: `srv:` and its own. */
export function patchedFaults(): Set<string> {
  return new Set(patches.flatMap(({ faults }) => Object.keys(faults)).map((name) => `srv:${name}`));
}

/** Those that cases use and that are not in the table. */
const PLANTED: readonly [string, string][] = [
  ['srv:ack-before-fsync', 'batches are acked before they are synced'], ['srv:uncommitted-served', 'readers see what is not committed'],
  ['srv:position-set-without-comparing', 'expected of a position is ignored'], ['srv:fence-ignored', 'the fence of a PRODUCE is ignored'],
  ['srv:damaged-body-served', 'a batch whose body is damaged on disk is sent'],
  ['srv:lease-answered-as-read', 'a leader answers linearizable reads without asking the others whether it still leads'],
  ['srv:follower-acks-unsynced', 'a follower acks entries before it has synced them'],
  ['srv:far-is-near', 'a far address is taken for loopback'],
];

/** Fault → what is wrong then. */
export function faultTexts(): Map<string, string> {
  const patched = patches.flatMap(({ faults }) => Object.entries(faults)).map(([name, what]): [string, string] => [`srv:${name}`, what]);
  return new Map([...patched, ...PLANTED]);
}

/** All faults: those of the table, and the planted bugs of the simulator. */
export function serverFaults(): Set<string> {
  return new Set([...patchedFaults(), 'srv:far-is-near', ...bugs.flatMap(namesIn).map((name) => `srv:${name}`)]);
}

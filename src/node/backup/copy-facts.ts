// The facts about a log's copy that a backup compares with the copies of other logs (gaps.ts). A backup keeps
// these instead of each log's complete state, which can be large.
import { decodeConfiguration } from '../../raft/config.ts';
import { FORWARDS, type ForwardRow } from '../../replica/modules/forwards/forwards.ts';
import type { GroupRows } from '../../replica/modules/groups/group-rows.ts';
import { GROUPS } from '../../replica/modules/groups/groups.ts';
import { HANDOFFS, type Handoff } from '../../replica/modules/handoffs.ts';
import { ORIGINS, type OriginTable } from '../../replica/modules/forwards/origins.ts';
import { SCHEDULE } from '../../replica/modules/schedules/schedule.ts';
import type { LogDescriptor } from '../../replica/settings.ts';
import type { ReplicaState } from '../../replica/state.ts';
import { hasProgress } from './progress.ts';

export interface GroupFacts {
  readonly name: string;
  readonly deadLog: string;
  readonly hasChangedDeadLog: boolean;
  readonly lettersWritten: number;
  /** Whether a dead letter is waiting, or a retried job is read from one. */
  readonly needsLetters: boolean;
  /** The log's uid when a job last died, or '' before active version 3. */
  readonly uidAtLastDeath: string;
  readonly hasResults: boolean;
  /** Whether a move task or `retry-dead` may have moved a job to another log. */
  readonly mayHaveMovedJobs: boolean;
}

export interface ForwardFacts extends ForwardRow {
  /** The number of the next dead letter that replaces another. */
  readonly replacements: number;
}

export interface CopyFacts {
  readonly descriptor: LogDescriptor;
  readonly logStart: number;
  readonly nextOffset: number;
  /** The index, term and append time of the last entry. */
  readonly lastIndex: number;
  readonly lastTerm: number;
  readonly lastTimeMs: number;
  /** The entry as of which the copy has the progress of its consumers, or null if the log has no consumers. */
  readonly progress: { readonly index: number; readonly timeMs: number } | null;
  /**
   * The node that this replica belongs to according to the copy's last configuration. Null if that configuration
   * lacks the replica, and undefined for a log's first and only replica.
   */
  readonly configuredNodeId: string | null | undefined;
  readonly handoffs: readonly Handoff[];
  readonly origins: OriginTable | null;
  readonly groups: readonly GroupFacts[];
  readonly forwards: readonly ForwardFacts[];
  /** In a target, the count of appended scheduled records. In a schedule log, that count at its checkpoint. */
  readonly schedule: { readonly series: string; readonly entered: number };
}

export function factsOf(descriptor: LogDescriptor, state: ReplicaState): CopyFacts {
  const { modules } = state;
  const origins = modules.has(ORIGINS) ? modules.of(ORIGINS) : null;
  const holdsLetters = origins !== null && origins.writers.size > 0;
  const { series, entered } = modules.of(SCHEDULE);
  const forwards = modules.of(FORWARDS);
  return {
    descriptor,
    logStart: state.logStart,
    nextOffset: state.nextOffset,
    lastIndex: state.appliedIndex,
    lastTerm: state.appliedTerm,
    lastTimeMs: state.appliedTime,
    progress: hasProgress(descriptor.name, state)
      ? { index: state.appliedIndex, timeMs: state.appliedTime }
      : null,
    configuredNodeId: configuredNodeId(descriptor, state),
    handoffs: modules.of(HANDOFFS).list(),
    origins,
    groups: Array.from(modules.of(GROUPS).groups(), (group) => groupFactsOf(group, holdsLetters)),
    forwards: forwards
      .list()
      .map((row) => ({ ...row, replacements: forwards.redriveOf(row.name).replacements })),
    schedule: { series, entered: entered.next },
  };
}

function configuredNodeId(
  { replicaId, voters }: LogDescriptor,
  state: ReplicaState,
): string | null | undefined {
  if (voters === undefined) return undefined;
  const config = state.configuration === null ? null : decodeConfiguration(state.configuration);
  const members = config === null ? voters : [...config.voters, ...config.learners];
  return members.find((member) => member.replicaId === replicaId)?.nodeId ?? null;
}

function groupFactsOf(group: GroupRows, holdsLetters: boolean): GroupFacts {
  const { name, settings, letters, totals, moveTasks } = group;
  return {
    name,
    deadLog: settings.deadLog,
    hasChangedDeadLog: settings.deadLog !== group.firstConfig.settings.deadLog,
    lettersWritten: letters.written,
    needsLetters: letters.waiting > 0 || group.retriedCount > 0,
    uidAtLastDeath: letters.logUid,
    hasResults: group.resultsMs > 0 && totals.done > 0,
    // Before active version 4, a move task leaves no trace except the jobs that it has finished.
    mayHaveMovedJobs: moveTasks.length > 0 || (holdsLetters && totals.done + totals.canceled > 0),
  };
}

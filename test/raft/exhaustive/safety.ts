// The safety properties of Raft (figure 3 of the paper), as checks of one step against the history of a run.
import type { ReplicaState, Step } from './replica-graph.ts';

export type Property =
  | 'election safety'
  | 'leader append-only'
  | 'log matching'
  | 'leader completeness'
  | 'state machine safety'
  | 'durability'
  | 'assertion';

export class Violation extends Error {
  readonly property: Property;

  constructor(property: Property, detail: string) {
    super(`${property}: ${detail}`);
    this.property = property;
  }
}

export interface Commit {
  readonly entry: string;
  /** The lowest term in which a replica regarded the entry as committed. */
  readonly term: number;
}

/** The names of a log's entries. */
type Log = readonly string[];

/** By term: the last log that its leader had while it led. */
export type LeaderLogs = readonly (Log | undefined)[];

/** Even the same replica must not win a term twice. An index and a term therefore identify a proposal. */
export function withLeader(leaderLogs: LeaderLogs, { from, to }: Step): LeaderLogs {
  const { replicaId, term, log } = to;
  const known = leaderLogs[term];
  if (known !== undefined) {
    if (from.role !== 'leader' || from.term !== term) {
      throw new Violation(
        'election safety',
        `replica ${replicaId} won term ${term}, which already had a leader`,
      );
    }
    if (known === log) return leaderLogs;
    if (!isPrefix(known, log)) {
      throw new Violation('leader append-only', `leader ${replicaId} removed one of its entries`);
    }
  }
  const changed = [...leaderLogs];
  changed[term] = log;
  return changed;
}

/** If every log is a prefix of the log that created its last entry, then any two logs match. */
export function checkLogMatching(leaderLogs: LeaderLogs, { replicaId, log, lastTerm }: ReplicaState): void {
  if (isPrefix(log, leaderLogs[lastTerm] ?? [])) return;
  throw new Violation('log matching', `replica ${replicaId} differs from the leader of term ${lastTerm}`);
}

export function withCommits(known: readonly Commit[], replica: ReplicaState): readonly Commit[] {
  const { replicaId, log, term, commitIndex } = replica;
  let commits = known;
  for (let i = 0; i < commitIndex; i++) {
    const commit = commits[i];
    if (commit !== undefined && commit.entry !== log[i]) {
      const detail = `replica ${replicaId} committed "${log[i]}" at index ${i + 1}, in place of "${commit.entry}"`;
      throw new Violation('state machine safety', detail);
    }
    if (commit === undefined || term < commit.term)
      commits = commits.toSpliced(i, 1, { entry: log[i]!, term });
  }
  return commits;
}

/** A delayed vote can still elect a leader of an earlier term, which need not have the entry. */
export function checkLeaderCompleteness(leaderLogs: LeaderLogs, commits: readonly Commit[]): void {
  for (const [i, commit] of commits.entries()) {
    const term = leaderLogs.findIndex(
      (log, at) => at >= commit.term && log !== undefined && log[i] !== commit.entry,
    );
    if (term < 0) continue;
    const detail = `the leader of term ${term} lacks the committed entry "${commit.entry}" at index ${i + 1}`;
    throw new Violation('leader completeness', detail);
  }
}

/** `isOnDisk` tells whether any replica is certain to have the entry at that position on its disk. */
export function checkDurability(
  commits: readonly Commit[],
  isOnDisk: (at: number, entry: string) => boolean,
): void {
  for (const [i, { entry }] of commits.entries()) {
    if (!isOnDisk(i, entry))
      throw new Violation('durability', `no disk has the committed entry "${entry}" at index ${i + 1}`);
  }
}

function isPrefix(prefix: Log, log: Log): boolean {
  return prefix === log || prefix.every((entry, i) => entry === log[i]);
}

// What a run has decided so far: the logs of its leaders, its commits, and the pledges of its replicas.
import type { Bounds } from './bounds.ts';
import { afterElection, isAckOfEarlierTerm, type Pledge, withPledge } from './pledges.ts';
import type { Step } from './replica-graph.ts';
import {
  type Commit,
  checkLeaderCompleteness,
  checkLogMatching,
  type LeaderLogs,
  Violation,
  withCommits,
  withLeader,
} from './safety.ts';

interface Content {
  readonly leaderLogs: LeaderLogs;
  readonly commits: readonly Commit[];
  readonly pledges: readonly Pledge[];
}

export interface History extends Content {
  readonly id: number;
  readonly proposalCount: number;
  /** Rises with every change, so no run returns to an earlier history. */
  readonly rank: number;
}

/** More than the pledges that an election removes, and than any term. */
const RANK_OF_DECISION = 20;

/** Gives equal histories the same object. */
export class Histories {
  readonly #byKey = new Map<string, History>();
  readonly empty = this.#of({ leaderLogs: [], commits: [], pledges: [] });
  readonly #hasHeartbeats: boolean;

  constructor({ leaderTicks }: Bounds) {
    this.#hasHeartbeats = leaderTicks;
  }

  /** Throws a Violation if the step contradicts the history. */
  after(history: History, step: Step): History {
    const { from, to, sent, failure } = step;
    if (failure !== null) throw new Violation('assertion', failure);
    let { leaderLogs, pledges } = history;
    if (to.role === 'leader') {
      if (leaderLogs[to.term] === undefined) pledges = afterElection(pledges, to.term, to.replicaId);
      leaderLogs = withLeader(leaderLogs, step);
    }
    if (to.log !== from.log) checkLogMatching(leaderLogs, to);
    const commits = withCommits(history.commits, to);
    for (const { message } of sent) {
      if (!this.#hasHeartbeats && isAckOfEarlierTerm(message, leaderLogs)) continue;
      pledges = withPledge(pledges, message, leaderLogs);
    }
    if (leaderLogs !== history.leaderLogs || commits !== history.commits) {
      checkLeaderCompleteness(leaderLogs, commits);
    } else if (pledges === history.pledges) {
      return history;
    }
    return this.#of({ leaderLogs, commits, pledges });
  }

  #of(content: Content): History {
    const key = keyOf(content);
    let history = this.#byKey.get(key);
    if (history === undefined) {
      const proposalCount = countProposals(content.leaderLogs);
      history = { ...content, id: this.#byKey.size, proposalCount, rank: rankOf(content) };
      this.#byKey.set(key, history);
    }
    return history;
  }
}

function keyOf({ leaderLogs, commits, pledges }: Content): string {
  const commitTexts = commits.map(({ entry, term }) => `${entry} ${term}`);
  const pledgeTexts = pledges.map((one) => `${one.kind} ${one.from} ${one.term} ${one.subject} ${one.index}`);
  return `${leaderLogs.join('|')};${commitTexts};${pledgeTexts.sort()}`;
}

function countProposals(leaderLogs: LeaderLogs): number {
  return leaderLogs.flatMap(
    (log, term) => log?.filter((entry) => entry.startsWith(`proposal t${term} `)) ?? [],
  ).length;
}

function rankOf({ leaderLogs, commits, pledges }: Content): number {
  let rank = 0;
  for (const log of leaderLogs) rank += log === undefined ? 0 : RANK_OF_DECISION + log.length;
  for (const { term } of commits) rank += RANK_OF_DECISION - term;
  for (const { index } of pledges) rank += 1 + index;
  return rank;
}

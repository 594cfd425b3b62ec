// Builds the status of a forward from its committed row and the state of its runner.
import { FORWARDS, type ForwardRow } from '../../../replica/modules/forwards/forwards.ts';
import { KAFKA_ROUNDS } from '../../../replica/modules/forwards/kafka-rounds.ts';
import type { LogReplica } from '../../../replica/replica.ts';
import { inheritedSources } from '../../../serve/permissions/sources.ts';
import type { ForwardState, ForwardStatus } from '../../../wire/forwards/described-forwards.ts';
import { queuedCount } from '../redrive/state.ts';
import { describeFailure, type Failure, oneLine } from '../retries.ts';
import type { Runner } from '../runner.ts';
import type { ForwardSettings } from '../settings.ts';
import { storedGap } from '../../../replica/modules/forwards/gaps.ts';
import { explainGap, explainSkipped } from './gaps.ts';

type Names = Pick<ForwardSettings, 'name' | 'log'> &
  Partial<Pick<ForwardSettings, 'target' | 'deadLetterLog'>>;

/** A status for use inside the server. Its `lastError` contains no record data. */
export interface QuotingStatus extends ForwardStatus {
  /**
   * `lastError` plus the upstream's response text, or '' if there is no such text. permissions.ts decides who
   * may see it.
   */
  readonly fullError: string;
  /** The other logs whose records `fullError` may quote, because the log holds their dead letters or results. */
  readonly sources?: readonly string[];
}

export interface Progress {
  readonly position: number;
  readonly end: number;
}

/**
 * Builds a status without a report from the leader, for a forward that has no position yet or whose log is
 * unreachable.
 */
export function bareStatus(
  names: Names,
  state: ForwardState,
  why: string,
  progress?: Progress,
): QuotingStatus {
  const { name, log, target = '', deadLetterLog = '' } = names;
  const { position = 0, end = 0 } = progress ?? {};
  return {
    name,
    log,
    target,
    deadLetterLog,
    state,
    leader: '',
    position,
    end,
    behind: Math.max(0, end - position),
    oldestAgeMs: 0,
    sent: 0,
    dead: 0,
    lost: 0,
    discarded: 0,
    failures: 0,
    lastError: oneLine(why),
    lastErrorAt: 0,
    deadWaiting: 0,
    resending: 0,
    resent: 0,
    refusalsInARow: 0,
    possiblyRepeated: 0,
    retimed: 0,
    fullError: '',
  };
}

interface LeaderFacts {
  readonly replica: LogReplica;
  readonly row: ForwardRow;
  /** Undefined if the forward is not in this node's settings. */
  readonly settings: ForwardSettings | undefined;
  /** Undefined if the forward is not in this node's settings, or while the log does not accept writes. */
  readonly runner: Runner | undefined;
  readonly oldestAgeMs: number;
}

export function leaderStatus(facts: LeaderFacts): QuotingStatus {
  const { replica, row, settings, runner, oldestAgeMs } = facts;
  const { name, position, sent, dead, lost, discarded } = row;
  const redrive = replica.state.modules.of(FORWARDS).redriveOf(name);
  const resending = queuedCount(redrive);
  const { possiblyRepeated, retimed } = replica.state.modules.of(KAFKA_ROUNDS).get(name);
  const [state, why] = stateOf(facts, resending);
  const sources = why.quote ? inheritedSources(replica) : [];
  const names = settings ?? { name, log: replica.name };
  const missingBefore =
    runner?.failures.missingBefore || storedGap(replica.state.modules, row.series)?.before;
  const compactedTarget = runner?.target?.compactedLog;
  return {
    ...bareStatus(names, state, '', { position, end: replica.committedEnd }),
    ...(compactedTarget === undefined ? {} : { compactedTarget }),
    ...(missingBefore && { missingBefore }),
    leader: replica.context.nodeName,
    oldestAgeMs,
    sent,
    dead,
    lost,
    discarded,
    failures: runner?.failures.count ?? 0,
    lastError: describeFailure({ ...why, quote: '' }),
    lastErrorAt: Math.max(
      runner?.failures.lastAtMs ?? 0,
      runner?.refusals.problem ? runner.refusals.atMs : 0,
    ),
    deadWaiting: Math.max(0, dead - redrive.settled),
    resending,
    resent: redrive.resent,
    refusalsInARow: runner?.refusals.length ?? 0,
    possiblyRepeated,
    retimed,
    fullError: why.quote ? describeFailure(why) : '',
    ...(sources.length > 0 && { sources }),
  };
}

/**
 * Builds the status for when the log's leader has not responded. This node's counters may be stale, and the
 * lag is unknown.
 */
export function unknownStatus(status: QuotingStatus, why: string): QuotingStatus {
  const lag = { behind: Number.NaN, oldestAgeMs: Number.NaN };
  return { ...status, ...lag, state: 'unknown', leader: '', lastError: why, fullError: '' };
}

function stateOf(facts: LeaderFacts, resending: number): [ForwardState, Omit<Failure, 'kind'>] {
  const { replica, row, settings, runner } = facts;
  const { condition, context, committedEnd } = replica;
  if (settings === undefined) {
    const names = { name: row.name, log: replica.name };
    return [
      'unconfigured',
      { message: notInSettings(context.nodeName, names, !replica.group.core.isSoleVoter) },
    ];
  }
  if (runner === undefined) {
    return condition.writes === 0 ? ['starting', { message: '' }] : ['held', { message: condition.message }];
  }
  const { failure, failures, refusals } = runner;
  if (failure !== null) {
    const { message, quote = '', advice = '' } = failure;
    return [failure.kind === 'retrying' ? 'retrying' : 'held', { message, quote, advice }];
  }
  const state = row.position < committedEnd || resending > 0 ? 'sending' : 'idle';
  const gap = storedGap(replica.state.modules, row.series);
  const note = gap === null ? '' : explainGap(row.name, gap, replica.logStart).join('. ');
  const notes = [explainSkipped(row.name, replica), failures.warning || runner.target?.warning || note];
  return [state, refusals.problem ?? { message: notes.filter((text) => text !== '').join('. Also, ') }];
}

export function notInSettings(node: string, names: Names, isReplicated: boolean): string {
  const problem = `${node} leads the log and has no forward ${names.name} in its settings`;
  return `${problem}, so nothing is sent: ${remedyForOrphan(names, isReplicated)}`;
}

/** The advice covers several cases, because a leader does not know the settings of the other nodes. */
export function remedyForOrphan({ name, log }: Names, isReplicated: boolean): string {
  const forget = `discard its backlog with "sidelog forward forget ${name}"`;
  if (!isReplicated) return `add it to the settings, or ${forget}`;
  const transfer = `let a node that has it lead with "sidelog cluster transfer ${log} NODE"`;
  return `add it to the leader's settings, or ${transfer}. Only if no node is meant to have it, ${forget}`;
}

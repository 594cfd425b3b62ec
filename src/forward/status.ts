// The status of a forward, from its committed row and from what its loop has met.
import type { ForwardRow } from '../replica/modules/forwards.ts';
import type { LogReplica } from '../replica/replica.ts';
import type { ForwardState, ForwardStatus } from './control.ts';
import { oneLine } from './retries.ts';
import type { Runner } from './runner.ts';
import type { ForwardSettings } from './settings.ts';

type Names = Pick<ForwardSettings, 'name' | 'log'> &
  Partial<Pick<ForwardSettings, 'target' | 'deadLetterLog'>>;

/** A status inside the server. `lastError` holds nothing of a record; permissions.ts decides who gets `quote`. */
export interface QuotingStatus extends ForwardStatus {
  /** What the upstream said, as one printable line; '' = nothing. */
  readonly quote: string;
}

export interface Progress {
  readonly position: number;
  readonly end: number;
}

/** For a forward of which no leader has told: it has no position yet, or its log is out of reach. */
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
    quote: '',
  };
}

export interface LeaderFacts {
  readonly replica: LogReplica;
  readonly row: ForwardRow;
  /** Missing if this node has no such forward. */
  readonly settings: ForwardSettings | undefined;
  /** Missing also while the log takes no writes. */
  readonly runner: Runner | undefined;
  readonly oldestAgeMs: number;
}

export function leaderStatus(facts: LeaderFacts): QuotingStatus {
  const { replica, row, settings, runner, oldestAgeMs } = facts;
  const { name, position, sent, dead, lost, discarded } = row;
  const [state, why, quote = ''] = stateOf(facts);
  const names = settings ?? { name, log: replica.name };
  return {
    ...bareStatus(names, state, why, { position, end: replica.committedEnd }),
    leader: replica.context.nodeName,
    oldestAgeMs,
    sent,
    dead,
    lost,
    discarded,
    failures: runner?.failures.count ?? 0,
    lastErrorAt: runner?.failures.lastAtMs ?? 0,
    quote: oneLine(quote),
  };
}

function stateOf({ replica, row, settings, runner }: LeaderFacts): [ForwardState, string, string?] {
  const { condition, context, committedEnd } = replica;
  if (settings === undefined) {
    const names = { name: row.name, log: replica.name };
    return ['unconfigured', notInSettings(context.nodeName, names, !replica.group.core.isSoleVoter)];
  }
  if (runner === undefined) return condition.writes === 0 ? ['starting', ''] : ['held', condition.message];
  const { failure, failures } = runner;
  if (failure !== null)
    return [failure.kind === 'retrying' ? 'retrying' : 'held', failure.message, failure.quote ?? ''];
  return [row.position < committedEnd ? 'sending' : 'idle', failures.warning];
}

export function notInSettings(node: string, names: Names, isReplicated: boolean): string {
  const problem = `${node} leads the log and has no forward ${names.name} in its settings`;
  return `${problem}, so nothing is sent: ${remedyForOrphan(names, isReplicated)}`;
}

/** A leader does not know the settings of the other nodes. */
export function remedyForOrphan({ name, log }: Names, isReplicated: boolean): string {
  const forget = `give up its backlog with "sidelog forward forget ${name}"`;
  if (!isReplicated) return `add it to the settings, or ${forget}`;
  const transfer = `let a node that has it lead with "sidelog cluster transfer ${log} NODE"`;
  return `add it to the leader's settings, or ${transfer}. Only if no node is meant to have it, ${forget}`;
}

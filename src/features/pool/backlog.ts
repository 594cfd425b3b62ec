// Computes a node's backlog: the data that has not reached an upstream. The decision to delete a prefix
// depends on this result.
//
// Invariant: every record is accounted for, and anything unknown counts as unsent.
import type { ForwardStatus } from '../../wire/forwards/described-forwards.ts';
import type { Forwards } from '../forwards/forwards.ts';
import type { Node } from '../../node/node.ts';
import { SERVER_IDENTITY } from '../../serve/permissions/policy.ts';
import { ignoreError, ProtocolError } from '../../wire/errors.ts';
import type { Backlog } from './ports.ts';

export interface LogExtent {
  readonly name: string;
  readonly uid: string;
  /** The log's start and end offsets. Both are NaN if they are unknown. */
  readonly start: number;
  readonly end: number;
  /** The reason why the log cannot be opened, or '' if it can. */
  readonly failure: string;
}

type Standing = Pick<
  ForwardStatus,
  'name' | 'log' | 'deadLetterLog' | 'state' | 'behind' | 'resending' | 'dead' | 'lost' | 'deadWaiting'
>;

/** Returns the offset range of each log. Also works on a node that has stopped. */
export function extentsOf({ replicas }: Node): LogExtent[] {
  return replicas.slots().map(({ name, uid, replica, figures, failure }) => {
    const { logStart = Number.NaN, committedEnd = Number.NaN } = replica ?? figures ?? {};
    return { name, uid, start: logStart, end: committedEnd, failure };
  });
}

/**
 * Measures the backlog of a running node. The backlog accounts for every record in the returned `extents`.
 * Returns null if it cannot be determined right now.
 */
export async function measure(
  node: Node,
  forwards: Forwards,
): Promise<{ backlog: Backlog; extents: LogExtent[] } | null> {
  await node.replicas.opener.makeKnown(node.replicas.slots());
  const extents = extentsOf(node);
  // Unlike `local`, `list` opens the logs, so it can count their dead letters.
  const statuses = await forwards.list(SERVER_IDENTITY).catch(ignoreError(ProtocolError, null));
  return statuses === null ? null : { backlog: backlogOf(extents, statuses), extents };
}

/**
 * Like `measure`, for a node whose forwards still run. Each forward's status is from another moment, so a dead letter
 * that was appended meanwhile may be in none of them, and counts as unsent.
 */
export async function measureRunning(node: Node, forwards: Forwards): Promise<Backlog | null> {
  const measured = await measure(node, forwards);
  const added = measured === null ? Number.NaN : addedSince(measured.extents, extentsOf(node));
  return Number.isNaN(added) ? null : { ...measured!.backlog, unsent: measured!.backlog.unsent + added };
}

/** Returns the number of records appended between `before` and `now`, or NaN if that is unknown. */
export function addedSince(before: readonly LogExtent[], now: readonly LogExtent[]): number {
  const ends = new Map(before.map(({ uid, end }) => [uid, end]));
  return now.reduce((sum, { uid, end }) => sum + end - (ends.get(uid) ?? 0), 0);
}

export function backlogOf(logs: readonly LogExtent[], forwards: readonly Standing[]): Backlog {
  const obstacles = logs.flatMap((log) => obstacleIn(log, forwards) ?? []);
  const isForwarded = (log: string): boolean => forwards.some((forward) => forward.log === log);
  let unsent = 0;
  for (const { name, log, deadLetterLog, state, behind, resending, deadWaiting } of forwards) {
    if (logs.some((each) => each.name === log && each.failure !== '')) continue;
    if (state !== 'unconfigured') unsent += Number.isNaN(behind) ? 1 : behind + resending;
    else if (behind !== 0) obstacles.push(`the forward ${name} is not in the settings, and is behind`);
    if (deadWaiting > 0 && !isForwarded(deadLetterLog)) {
      obstacles.push(
        `the forward ${name} has ${deadWaiting} dead ${deadWaiting === 1 ? 'letter' : 'letters'}`,
      );
    }
  }
  return { unsent, obstacles };
}

function obstacleIn({ name, start, end, failure }: LogExtent, forwards: readonly Standing[]): string | null {
  if (failure !== '') return `the log ${name} cannot be read (${failure})`;
  const answersFor = ({ log, deadLetterLog, dead, lost }: Standing): boolean =>
    log === name || (deadLetterLog === name && dead + lost > 0);
  return start === end || forwards.some(answersFor) ? null : `the log ${name} has records and no forward`;
}

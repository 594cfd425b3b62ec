// The messages on which the safety of Raft depends, reduced to what they say about their sender.
//
// The search is complete with any choice of pledges (search.ts). Too few of them let it combine replica states that no
// run combines, and it reports a violation for which it finds no run. Too many make it slow.
import { type Message, MessageKind } from '../../../src/raft/types.ts';
import type { LeaderLogs } from './safety.ts';

export interface Pledge {
  readonly kind: 'candidacy' | 'vote' | 'append' | 'ack';
  readonly from: number;
  readonly term: number;
  /** The end of a candidate's log, or the replica that got a vote. */
  readonly subject: string;
  /** The highest index that was sent or acknowledged. */
  readonly index: number;
}

export function isElectionPledge(message: Message): boolean {
  return message.kind === MessageKind.Vote || (message.kind === MessageKind.VoteReply && message.granted);
}

/** Such an ack commits nothing. Only a heartbeat depends on it, because that repeats the acknowledged index. */
export function isAckOfEarlierTerm(message: Message, logs: LeaderLogs): boolean {
  if (message.kind !== MessageKind.AppendAck) return false;
  return !logs[message.term]?.[message.match - 1]?.includes(` t${message.term} `);
}

/** Returns the same list if the message adds nothing to it. */
export function withPledge(
  pledges: readonly Pledge[],
  message: Message,
  logs: LeaderLogs,
): readonly Pledge[] {
  const pledge = pledgeOf(message, logs);
  if (pledge === null) return pledges;
  const { kind, from, term, subject } = pledge;
  const at = pledges.findIndex(
    (one) => one.kind === kind && one.from === from && one.term === term && one.subject === subject,
  );
  if (at < 0) return [...pledges, pledge];
  return pledges[at]!.index < pledge.index ? pledges.with(at, pledge) : pledges;
}

/** Once a term has a leader, only the votes for that leader matter of its election. */
export function afterElection(pledges: readonly Pledge[], term: number, winner: number): readonly Pledge[] {
  return pledges.filter(
    (one) =>
      one.term !== term || one.kind === 'append' || (one.kind === 'vote' && one.subject === `${winner}`),
  );
}

function pledgeOf(message: Message, logs: LeaderLogs): Pledge | null {
  const { from, term } = message;
  const leaderLog = logs[term];
  switch (message.kind) {
    case MessageKind.Vote:
      if (leaderLog !== undefined) return null;
      return { kind: 'candidacy', from, term, subject: `${message.lastIndex}/${message.lastTerm}`, index: 0 };
    case MessageKind.VoteReply:
      if (leaderLog !== undefined || !message.granted) return null;
      return { kind: 'vote', from, term, subject: `${message.to}`, index: 0 };
    case MessageKind.Append:
      return { kind: 'append', from, term, subject: '', index: message.toIndex };
    case MessageKind.AppendAck:
      return { kind: 'ack', from, term, subject: '', index: message.match };
    default:
      return null;
  }
}

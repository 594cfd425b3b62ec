// The ids that a node gives to new members. They sort by age, so that most assignors leave a topic with one partition
// to the oldest member.
import type { KafkaCaller } from '../connection/caller.ts';

const TIME_DIGITS = 12;

export function newMemberId({ front }: KafkaCaller): string {
  const { clock, randomBytes } = front.service.parts.context;
  return Math.floor(clock.nowMs()).toString(16).padStart(TIME_DIGITS, '0') + randomBytes(10).toString('hex');
}

/** Returns the time on the clock of the node that has issued the id. */
export function issueTimeOf(memberId: string): number {
  return Number.parseInt(memberId.slice(0, TIME_DIGITS), 16);
}

// The append time of cron runs and scheduled records.
import type { LogReplica } from '../../replica/replica.ts';
import { CLOCK_JUMP_MS } from './clock.ts';

/**
 * Returns an append time that is not before `dueMs`. The due clock can be slightly ahead of the append clock,
 * because it was read later or on another node. A larger lead is an unconfirmed clock jump and is ignored:
 * append times never decrease, so a wrong one would affect all later records.
 */
export function dueAppendTime({ nextAppendTime, context }: LogReplica, dueMs: number): number {
  const isTrusted = dueMs - context.clock.appendTimeMs() <= CLOCK_JUMP_MS;
  return isTrusted ? Math.max(nextAppendTime, dueMs) : nextAppendTime;
}

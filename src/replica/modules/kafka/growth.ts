// The state module that keeps new groups, crons and similar users away from a plain log while it becomes a partitioned
// topic (serve/topics/obstacles.ts). It is replicated, because a new leader may have an older catalog.
import { ErrorCode, ProtocolError } from '../../../wire/errors.ts';
import { id16, struct, u64 } from '../../../wire/layout.ts';
import { headError } from '../../../wire/partitions.ts';
import type { LogReplica } from '../../replica.ts';
import { currentOf, wholeModule } from '../whole-state.ts';

/** `untilMs` is an append time. A restored log has another uid, and ignores the lock, because it may be plain again. */
export const GROWTH_LOCK = wholeModule(22, 8, struct({ logUid: id16, untilMs: u64 }));

/** Returns 0 if the log was never locked. The replica must be the leader. */
export function lockedUntilMs({ overlay, uid }: LogReplica): number {
  const lock = currentOf(overlay.modules, GROWTH_LOCK);
  return lock?.logUid.equals(uid) ? lock.untilMs : 0;
}

/** @throws the ProtocolError of `refusalByGrowth` */
export function requireNoGrowth(replica: LogReplica, name = replica.name): void {
  const refusal = refusalByGrowth(replica, name);
  if (refusal !== null) throw refusal;
}

/**
 * Returns the error for a request that would create an obstacle to growth, or null. Call it in the turn that stages
 * the change. `name` is the log's name in the request.
 */
export function refusalByGrowth(replica: LogReplica, name = replica.name): ProtocolError | null {
  const { name: topic, settings } = replica.descriptor;
  if (settings.isGrown)
    return name === topic || settings.partitionCount === 1
      ? headError(topic, settings.partitionCount!)
      : null;
  const untilMs = lockedUntilMs(replica);
  if (untilMs === 0 || replica.nextAppendTime >= untilMs) return null;
  return new ProtocolError(ErrorCode.NO_LEADER, { message: `${topic} is becoming a partitioned topic` });
}

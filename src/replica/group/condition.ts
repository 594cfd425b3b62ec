// What a log may serve now, and why not more: one pure rule. Every refusal of a write or a read comes from here, and so
// does what status pages say of a log.
import { DiskError } from '../../index/disk.ts';
import { explainCode } from '../../segment/damage.ts';
import { ErrorCode } from '../../wire/errors.ts';

/**
 * Whether a replica leads its group: none → elected → leading → leaving → none.
 * - elected: the core leads, but the replica has not seen the whole tail of its log yet;
 * - leading: the replica answers writes;
 * - leaving: it leads no more, and the outcome of the writes in flight is not known yet.
 */
export type Office = 'none' | 'elected' | 'leading' | 'leaving';

export interface Facts {
  readonly office: Office;
  /** An entry may be appended now, in the term in which the replica leads. */
  readonly accepts: boolean;
  readonly isLedElsewhere: boolean;
  /** No other replica can lead. */
  readonly isSoleVoter: boolean;
  /** Why this replica cannot make entries durable any more; '' = it can. */
  readonly stopped: string;
  /** The disk was full since this replica led last. */
  readonly wasFull: boolean;
  /** Acked entries are damaged: other records can be read, but producers and positions may be out of date. */
  readonly stateLags: boolean;
  /** Not 0: the log serves nothing any more, and reads end with this code. */
  readonly ended: ErrorCode | 0;
  readonly seal: Seal;
  /** A recovery is replacing the log. */
  readonly isPaused?: boolean;
  /** Why the node's bucket lets no write in now. */
  readonly offsiteRefusal?: string;
}

/** Whether the log was deleted by a last entry of its own: not, or that entry waits for its commit, or it is committed. */
export type Seal = 'none' | 'proposed' | 'committed';

/** The codes with which requests are refused; 0 = they are served. */
export interface Condition {
  /** Writes, and other requests that need the leader. */
  readonly writes: ErrorCode | 0;
  /** Reads of records. */
  readonly reads: ErrorCode | 0;
  /** Reads of positions, and linearizable reads. */
  readonly stateReads: ErrorCode | 0;
  /** What `writes` means and what to do about it, in words; '' when it is 0. */
  readonly message: string;
}

export function condition(facts: Facts): Condition {
  const reads = facts.ended;
  const stateReads = facts.stateLags && reads === 0 ? ErrorCode.LOG_STOPPED : reads;
  const { offsiteRefusal } = facts;
  const [writes, message] = offsiteRefusal ? [ErrorCode.OVERLOADED, offsiteRefusal] : refusalOfWrites(facts);
  if (writes === 0 && facts.isPaused === true) {
    return { writes: ErrorCode.NO_LEADER, reads, stateReads, message: 'the log is being recovered' };
  }
  return { writes, reads, stateReads, message };
}

function refusalOfWrites({ office, accepts, ended, isLedElsewhere, isSoleVoter, stopped, wasFull, seal }: Facts): [ErrorCode | 0, string] {
  // On every replica, whoever leads and whatever the node's catalog says.
  if (seal === 'committed') return [ErrorCode.LOG_NOT_FOUND, 'the log was deleted'];
  // Another leader may not have that entry, and then the log goes on.
  if (seal === 'proposed' && office === 'leading') return [ErrorCode.NO_LEADER, 'the log is being deleted'];
  if (office === 'leading' && accepts && ended === 0) return [0, ''];
  if (isLedElsewhere) return [ErrorCode.NOT_LEADER, 'another node leads this log'];
  // If no other replica can lead, the client would wait for a leader in vain.
  if (isSoleVoter && stopped !== '') return [ErrorCode.LOG_STOPPED, stopped];
  if (isSoleVoter && wasFull) return [ErrorCode.STORAGE_FULL, 'the disk is full'];
  return [ErrorCode.NO_LEADER, 'nobody leads this log at the moment'];
}

/**
 * Why a failed write stopped the log for ever. A shortage does, too, if a sync reported it; the message names its code.
 */
export function stopReason(error: DiskError): string {
  const { code } = error.cause instanceof DiskError ? error.cause : error;
  return `a write to disk failed (${explainCode(code)}); check the disk and restart sidelog`;
}

/** Whether another replica may take what is refused with this code. */
export function isElsewhere(code: number): boolean {
  return code === ErrorCode.NOT_LEADER || code === ErrorCode.NO_LEADER;
}

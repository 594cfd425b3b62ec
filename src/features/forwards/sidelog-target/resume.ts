// Decides where a forward resumes, given the cursor that an upstream sidelog has stored for it. Pure.
import type { FormerOrigin, ForwardRow } from '../../../replica/modules/forwards/forwards.ts';

/**
 * Returns the origin (the forward's name at the upstream) that was current when `offset` was appended. A
 * restore does not change it, so the upstream's cursor also rejects duplicates from a delayed request, or
 * from the original log if that is still running.
 */
export function originAt({ origin, formerOrigins }: ForwardRow, offset: number): FormerOrigin {
  return formerOrigins.findLast(({ end }) => end > offset) ?? { origin, end: Infinity };
}

/** The log_uid that an origin begins with. */
export function uidOf(origin: string): string {
  return origin.slice(0, origin.indexOf('/'));
}

/** The upstream's cursor for the newest of the forward's origins that has one. */
export interface FoundCursor {
  readonly next: number;
  /**
   * The end offset of this log under that origin: the current end, or for a former origin the end at the time
   * of the restore.
   */
  readonly end: number;
  readonly isFormer: boolean;
}

/**
 * Whether the cursor's check matches this log's batch just before the cursor, or, for a cursor beyond the end,
 * whether it can belong to a later batch of this log. `gone` means that the batch cannot be read.
 */
export type CheckResult = 'fits' | 'differs' | 'gone';

type Resumption =
  /** Resume at the current position. */
  | { readonly kind: 'stay' }
  /** The upstream received records, but its response never advanced the position. */
  | { readonly kind: 'advance'; readonly offset: number }
  /** The upstream has lost records that it had confirmed, for example because it was restored. */
  | { readonly kind: 'rewind'; readonly offset: number }
  /**
   * The upstream has records up to `offset`, but the local batch that would prove they came from this log is
   * gone.
   */
  | { readonly kind: 'lose'; readonly offset: number }
  /** Another log sends under the same origin. */
  | { readonly kind: 'cloned' };

type Row = Pick<ForwardRow, 'position' | 'confirmed'>;

/** Whether `resume` needs the check compared, which costs a read. */
export function needsCheck(row: Row, { next, end, isFormer }: FoundCursor): boolean {
  if (next > end) return isFormer && end > row.position;
  return next !== row.confirmed && next > 0;
}

export function resume(row: Row, cursor: FoundCursor, check: CheckResult): Resumption {
  // The upstream has more records than this log. That is expected for a cursor from before a restore, because
  // the original log continued after the backup. Otherwise a clone of this log sent them.
  if (cursor.next > cursor.end && !cursor.isFormer) return { kind: 'cloned' };
  const isChecked = needsCheck(row, cursor);
  if (isChecked && check === 'differs') return { kind: 'cloned' };
  const offset = Math.min(cursor.next, cursor.end);
  const isUnproven = isChecked && check === 'gone' && cursor.next <= cursor.end;
  if (offset > row.position) return { kind: isUnproven ? 'lose' : 'advance', offset };
  // The records between `confirmed` and the position were given up, and are not resent.
  return offset < row.confirmed ? { kind: 'rewind', offset } : { kind: 'stay' };
}

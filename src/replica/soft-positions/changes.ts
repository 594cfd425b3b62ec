// How a leader creates, moves and deletes soft positions. The replica must accept writes, and the caller must have
// checked the active version.
//
// Invariant: only a drop-read log gets a soft position, and only under a name that has no position.
import { NONE } from '../../wire/limits.ts';
import type { SoftReader } from '../../wire/operations/soft-positions.ts';
import { RoomFor } from '../context.ts';
import { SOFT_POSITIONS, type SoftPosition } from '../modules/soft-positions.ts';
import type { LogReplica } from '../replica.ts';
import { ABSENCE_MS_MAX, hasExpired } from './holding.ts';

/** The limit for one log. Soft positions do not count toward the limit of positions. */
export const SOFT_POSITIONS_MAX = 4_096;
/** The presence of a reader that has not moved is stored at most this often. */
const RENEW_AFTER_MS = 3_600_000;
/** An expired soft position remains for another week, so that status shows what its reader has missed. */
const DELETE_AFTER_MS = 2 * ABSENCE_MS_MAX;
/** The disk space for the entry of one change. */
const ENTRY_SIZE = 512;

/** Creates or renews a soft position. Without `wanted`, a new one is at the log's start, and an existing one stays. */
export function putSoftPosition(
  replica: LogReplica,
  name: string,
  reader: SoftReader,
  wanted?: number,
): void {
  const { overlay, modules, context } = replica;
  if (!overlay.stream.rules.dropRead || overlay.positions.get(name) !== NONE) return;
  if (!context.space.admits(RoomFor.SMALL_STATE, ENTRY_SIZE)) return;
  const former = modules.view(SOFT_POSITIONS).get(name);
  if (former === undefined && !makeRoom(replica)) return;
  const offset = Math.min(overlay.nextOffset, Math.max(overlay.logStart, wanted ?? former?.offset ?? 0));
  const isUnmoved = former?.offset === offset;
  if (isUnmoved && context.clock.ageMs(former.seenMs) < RENEW_AFTER_MS) return;
  const seenMs = Math.floor(context.clock.stampMs());
  modules.stage(SOFT_POSITIONS, { name, reader, offset, seenMs, yielded: isUnmoved ? former.yielded : 0 });
}

export function deleteSoftPosition({ modules }: LogReplica, row: SoftPosition): void {
  modules.stage(SOFT_POSITIONS, { ...row, offset: NONE });
}

/** Deletes the soft positions that expired a week ago, or all of them if the log no longer has drop-read. */
export function deleteUnusedSoftPositions(replica: LogReplica): void {
  const { overlay, context, condition } = replica;
  if (condition.writes !== 0 || !overlay.modules.has(SOFT_POSITIONS)) return;
  if (!context.space.admits(RoomFor.SMALL_STATE, ENTRY_SIZE)) return;
  for (const row of overlay.modules.of(SOFT_POSITIONS).values()) {
    const isUnused = !overlay.stream.rules.dropRead || context.clock.ageMs(row.seenMs) >= DELETE_AFTER_MS;
    if (isUnused) deleteSoftPosition(replica, row);
  }
}

/** Returns whether the log can have another soft position. At the limit, it deletes one that has expired. */
function makeRoom(replica: LogReplica): boolean {
  const table = replica.modules.view(SOFT_POSITIONS);
  if (table.size < SOFT_POSITIONS_MAX) return true;
  const expired = [...table.values()].find((row) => hasExpired(row, replica.context.clock));
  if (expired !== undefined) deleteSoftPosition(replica, expired);
  return expired !== undefined;
}

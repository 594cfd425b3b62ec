// The rules that relate a mirror's description (described-readers.ts) to its own positions and settings.
import { KEY_WINDOW_MS_DEFAULT, KEY_WINDOW_MS_MAX, KEY_WINDOW_MS_MIN } from '../../wire/idempotency.ts';
import { keyWindowOf } from '../idempotency.ts';
import { NONE } from '../../wire/limits.ts';
import { ReaderKind } from '../../wire/operations/mirror-readers.ts';
import { SOURCE_READERS } from '../../wire/operations/mirrors.ts';
import {
  DESCRIBED_READERS,
  type DescribedReaders,
  type DescribedRow,
  Outcome,
  settle,
  summaryOf,
  uncreated,
} from './described-readers.ts';
import { COPIED_POSITIONS } from './mirror.ts';
import type { ModuleStates } from './states.ts';
import type { Position } from '../positions.ts';
import type { LogReplica } from '../replica.ts';

export const POSITION_KINDS = [ReaderKind.POSITION, ReaderKind.MIRROR_POSITION] as const;
export type PositionRow = DescribedRow<(typeof POSITION_KINDS)[number]>;

/**
 * Whether the source's value replaces a mirror's position of the same name. A position that a local client has written is
 * kept, unless `copyPositions` says that it belongs to the same reader, and that reader has since gone further at the source.
 */
export function replacesLocal(
  modules: ModuleStates,
  { reader, changedMs }: PositionRow,
  local: Pick<Position, 'offset' | 'updatedMs'>,
): boolean {
  const isSameReader = summaryOf(modules)?.copiesPositions === true;
  // An added partition marks the positions of its topic's local readers as copied too. They are at offset 0.
  if (modules.of(COPIED_POSITIONS).names.has(reader.name)) return isSameReader || local.offset > 0;
  return isSameReader && reader.offset > local.offset && changedMs > local.updatedMs;
}

/** Returns the offset for the position SOURCE_READERS, or Infinity. A source can have that position itself. */
export function offsetOfSourceReaders(table: DescribedReaders): number {
  const inherited = table.get(ReaderKind.POSITION, SOURCE_READERS)?.reader.offset ?? Infinity;
  return table
    .pending(ReaderKind.FORWARD)
    .reduce((lowest, { reader }) => Math.min(lowest, reader.offset), inherited);
}

/** Whether a promoted log has the position SOURCE_READERS only for its source's forwards. */
export function awaitsForwards(modules: ModuleStates): boolean {
  return (
    modules.has(DESCRIBED_READERS) &&
    modules
      .of(DESCRIBED_READERS)
      .list(ReaderKind.FORWARD)
      .some(({ outcome }) => outcome === Outcome.AWAITED)
  );
}

/** Call it once a promoted log has this forward. The last of its source's forwards deletes SOURCE_READERS. */
export function releaseForward(replica: LogReplica, name: string): void {
  const { modules, writes, condition } = replica;
  if (condition.writes !== 0) return;
  const row = uncreated(replica, ReaderKind.FORWARD, name);
  if (row === undefined || row.outcome === Outcome.PENDING) return;
  const forwards = modules.view(DESCRIBED_READERS).list(ReaderKind.FORWARD);
  const awaited = forwards.filter(({ outcome }) => outcome === Outcome.AWAITED);
  if (awaited.length === 1 && awaited[0] === row) {
    writes.stagePosition(SOURCE_READERS, NONE);
    writes.flushPositions();
    modules.stage(COPIED_POSITIONS, { name: SOURCE_READERS, isCopied: 0 });
  }
  settle(replica, row, Outcome.KEPT);
}

/** A mirror takes its source's idempotency window at the promotion, unless it has one of its own. */
export function windowAfterPromotion(replica: LogReplica): number {
  const own = keyWindowOf(replica);
  const described = summaryOf(replica.state.modules)?.idempotencyWindowMs ?? own;
  const isValid = described >= KEY_WINDOW_MS_MIN && described <= KEY_WINDOW_MS_MAX;
  return own === KEY_WINDOW_MS_DEFAULT && isValid ? described : own;
}

/** Whether only the description reads the log, and the mirror has no `copyPositions`. Such a log keeps what it can. */
export function isArchive(modules: ModuleStates, positionCount: number): boolean {
  if (positionCount > 0 || !modules.has(DESCRIBED_READERS)) return false;
  return (
    summaryOf(modules)?.copiesPositions !== true &&
    modules.lowestOffsetWithout(DESCRIBED_READERS) === Infinity
  );
}

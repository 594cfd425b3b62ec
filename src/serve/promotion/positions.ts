// Creates the positions of a mirror's description, in the turn of its promotion.
//
// Invariant: a position has its entry before its row stops keeping records.
import {
  offsetOfSourceReaders,
  POSITION_KINDS,
  type PositionRow,
  replacesLocal,
} from '../../replica/modules/described-rules.ts';
import { DESCRIBED_READERS, Outcome, settle, summaryOf } from '../../replica/modules/described-readers.ts';
import { FORWARDS } from '../../replica/modules/forwards/forwards.ts';
import { COPIED_POSITIONS } from '../../replica/modules/mirror.ts';
import { markMirrorPosition } from '../../replica/modules/mirror-positions.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { NONE } from '../../wire/limits.ts';
import { ReaderKind } from '../../wire/operations/mirror-readers.ts';
import { SOURCE_READERS } from '../../wire/operations/mirrors.ts';

/** Call it before the log gets its new role, so that no client finds the promoted log without its positions. */
export function createPositions(replica: LogReplica): void {
  const { modules, writes } = replica;
  writes.flushPositions();
  holdForForwards(replica);
  const rows = modules.view(DESCRIBED_READERS).pending(...POSITION_KINDS);
  const outcomes = rows.map((row) => createPosition(replica, row));
  writes.flushPositions();
  for (const [i, row] of rows.entries()) {
    const { kind, name } = row.reader;
    if (outcomes[i] !== Outcome.PENDING) settle(replica, row, outcomes[i]!);
    if (outcomes[i] === Outcome.CREATED && kind === ReaderKind.MIRROR_POSITION)
      markMirrorPosition(replica, name);
  }
}

function createPosition(replica: LogReplica, row: PositionRow): Outcome {
  const { overlay, state, writes, nextAppendTime: committedMs } = replica;
  const { name, offset } = row.reader;
  if (name === SOURCE_READERS) return Outcome.MISSING;
  const local = overlay.positions.get(name);
  if (local === NONE && overlay.positions.size >= state.positions.limit) return Outcome.PENDING;
  const stored = state.positions.get(name);
  const updatedMs = stored?.offset === local ? stored.updatedMs : Infinity;
  if (
    local !== NONE &&
    !(overlay.isMirror && replacesLocal(overlay.modules, row, { offset: local, updatedMs }))
  )
    return Outcome.KEPT;
  const isKafkaGroup = row.reader.kind === ReaderKind.POSITION && row.reader.isKafkaGroup;
  writes.stagePosition(
    name,
    offset,
    isKafkaGroup ? { committedMs, unusedSinceMs: NONE, metadata: '' } : undefined,
  );
  return Outcome.CREATED;
}

/** A forward is a setting of its server. In a drop-read log, SOURCE_READERS keeps its records until it is configured here. */
function holdForForwards(replica: LogReplica): void {
  const { modules, overlay, writes, state } = replica;
  const table = modules.view(DESCRIBED_READERS);
  const isInherited = table.get(ReaderKind.POSITION, SOURCE_READERS)?.outcome === Outcome.PENDING;
  if (!overlay.isMirror && !isInherited && table.pending(ReaderKind.FORWARD).length === 0) return;
  for (const row of table.pending(ReaderKind.FORWARD))
    if (modules.view(FORWARDS).get(row.reader.name) !== undefined) settle(replica, row, Outcome.KEPT);
  const exists = overlay.positions.get(SOURCE_READERS) !== NONE;
  // Until the description is complete, the position may stand for readers that have no row yet.
  if (exists && summaryOf(overlay.modules) === undefined) {
    for (const row of table.pending(ReaderKind.FORWARD)) settle(replica, row, Outcome.MISSING);
    return;
  }
  const offset = overlay.stream.rules.dropRead ? offsetOfSourceReaders(table) : Infinity;
  const isCopied = modules.view(COPIED_POSITIONS).names.has(SOURCE_READERS);
  if (offset !== Infinity && !exists && overlay.positions.size >= state.positions.limit) return;
  if (offset !== Infinity || isCopied) {
    modules.stage(COPIED_POSITIONS, { name: SOURCE_READERS, isCopied: Number(offset !== Infinity) });
    writes.stagePosition(SOURCE_READERS, offset === Infinity ? NONE : offset);
    writes.flushPositions();
  }
  // The source's own SOURCE_READERS stands for unknown readers, so only the operator may delete it.
  const outcome = offset === Infinity || isInherited ? Outcome.MISSING : Outcome.AWAITED;
  for (const row of table.pending(ReaderKind.FORWARD)) settle(replica, row, outcome);
}

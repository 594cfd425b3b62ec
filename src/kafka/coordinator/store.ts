// Reads and writes `$kafka-groups` on its leader. Each record has a group's name as its key, and the complete group as
// its value.
import { firstState } from '../../features/compaction/policy.ts';
import { RoomFor } from '../../replica/context.ts';
import { COMPACTION } from '../../replica/modules/compaction/compaction.ts';
import { KEY_INDEX } from '../../replica/modules/key-index.ts';
import { LogRecords, READ_AHEAD_SIZE } from '../../replica/records/log-records.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { buildBatch } from '../../wire/batch.ts';
import { RecordReader } from '../../wire/record.ts';

/**
 * Visits the committed records in order. Compaction may trim the log meanwhile, but it first copies the current
 * records to the end. A damaged record is skipped, because its members only have to join again.
 */
export async function readGroups(
  replica: LogReplica,
  visit: (group: string, record: Buffer | null) => void,
): Promise<void> {
  const records = new LogRecords(replica, { seesUncommitted: false, chunksMax: 1 });
  const reader = new RecordReader();
  for (let offset = replica.logStart; offset < replica.committedEnd; await replica.context.yieldTurn()) {
    const chunk = await records.loadChunk(offset, READ_AHEAD_SIZE);
    for (; chunk.fault === '' && offset < chunk.end; offset++) {
      const { body, start, end, fault } = chunk.at(offset);
      if (fault !== '' || !reader.reset(body, start, end).next()) continue;
      const value = reader.value();
      visit(reader.key()!.toString(), value === null ? null : Buffer.from(value));
    }
    offset = chunk.end;
  }
}

/**
 * Appends a group's record, or a tombstone for null. The replica must accept writes. Returns false if even the disk's
 * reserve has no room. Consumers must be able to join on a full disk, because they may be what empties it.
 */
export function appendGroup(replica: LogReplica, group: string, record: Buffer | null): boolean {
  const { context, modules, overlay } = replica;
  let batch = buildBatch([{ key: group, value: record }]);
  // Only new partitions can make a group this large. Without its record, the next leader makes the members rejoin.
  if (batch.length > context.maxBatchBytes) batch = buildBatch([{ key: group, value: null }]);
  if (!context.space.admits(RoomFor.MAINTENANCE, batch.length)) return false;
  if (!overlay.modules.has(COMPACTION)) {
    modules.stage(KEY_INDEX, true);
    modules.stage(
      COMPACTION,
      firstState(overlay.logStart, replica.descriptor.settings.retainMs, replica.nextAppendTime),
    );
  }
  replica.append(batch, 0, batch.length, replica.nextAppendTime, batch.length);
  return true;
}

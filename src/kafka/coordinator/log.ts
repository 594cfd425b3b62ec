// Creates `$kafka-groups` when the first client needs the coordinator.
import { DiskError } from '../../index/disk.ts';
import type { LogSettings } from '../../replica/settings.ts';
import type { NodeService } from '../../serve/service.ts';
import { ErrorCode, hasCode, ProtocolError } from '../../wire/errors.ts';
import { KAFKA_GROUPS_LOG } from '../../wire/hidden-logs.ts';
import { UNCOMPRESSED_ONLY } from '../../wire/keys.ts';
import { Durability } from '../../wire/ops.ts';

const GROUPS_LOG_SETTINGS: LogSettings = {
  durability: Durability.FSYNC,
  intervalMs: 0,
  replication: 0,
  retainBytes: 0,
  // Superseded records stay this long, which bounds what a new leader has to read.
  retainMs: 3_600_000,
  segmentBytes: 1024 * 1024,
  compressions: UNCOMPRESSED_ONLY,
};

/** Rejects with ProtocolError. The log's leader enables compaction before the first record (store.ts). */
export async function createGroupsLog({ parts: { directory } }: NodeService): Promise<void> {
  try {
    await directory.create(KAFKA_GROUPS_LOG, GROUPS_LOG_SETTINGS);
  } catch (error) {
    if (error instanceof DiskError)
      throw new ProtocolError(ErrorCode.STORAGE_FULL, { message: error.message });
    if (!hasCode(error, ErrorCode.LOG_EXISTS)) throw error;
  }
}

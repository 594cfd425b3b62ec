// Reads and writes `$kafka-groups` on its leader. parts.ts decides the keys and values that stand for a group.
import { RoomFor } from '../../replica/context.ts';
import { COMPACTION, firstState } from '../../replica/modules/compaction/compaction.ts';
import { KEY_INDEX } from '../../replica/modules/key-index.ts';
import { LogRecords, READ_AHEAD_SIZE, TRIMMED } from '../../replica/records/log-records.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { buildBatch } from '../../wire/batch.ts';
import { RecordReader } from '../../wire/record.ts';
import { assembleGroups, type KeyValue, NO_SLOTS, PART_SIZE_MAX, planWrite, type Slots } from './parts.ts';

/** The size of a record without its key and value, at most. */
const RECORD_OVERHEAD = 32;

/** The stored groups, for one term of the leader. */
export class GroupStore {
  readonly #replica: LogReplica;
  readonly #slots = new Map<string, Slots>();

  constructor(replica: LogReplica) {
    this.#replica = replica;
  }

  /** Resolves with the record of each group, or with null for a group whose remaining parts should be deleted. */
  async read(): Promise<Map<string, Buffer | null>> {
    const records = new Map<string, Buffer | null>();
    for (const [group, { record, slots }] of assembleGroups(await readValues(this.#replica))) {
      records.set(group, record);
      this.#noteSlots(group, slots);
    }
    return records;
  }

  /**
   * Appends a group's record, or a tombstone for null. The replica must accept writes. Returns false if even the disk's
   * reserve has no room. Consumers must be able to join on a full disk, because they may be what empties it.
   */
  append(group: string, sections: readonly Buffer[] | null): boolean {
    const replica = this.#replica;
    const { space } = replica.context;
    const former = this.#slots.get(group) ?? NO_SLOTS;
    const { records, slots } = planWrite(group, sections, former);
    const batches = batchesOf(records);
    const size = batches.reduce((sum, { length }) => sum + length, 0);
    if (!space.admits(RoomFor.MAINTENANCE, size)) return false;
    enableCompaction(replica);
    for (const batch of batches) replica.append(batch, 0, batch.length, replica.nextAppendTime, batch.length);
    this.#noteSlots(group, slots);
    return true;
  }

  #noteSlots(group: string, slots: Slots): void {
    if (slots.count === 0) this.#slots.delete(group);
    else this.#slots.set(group, slots);
  }
}

/**
 * Reads the latest value of each key. Compaction may trim the log meanwhile, but it first copies the current
 * records to the end. A damaged record is skipped, because its members only have to join again.
 */
async function readValues(replica: LogReplica): Promise<Map<string, Buffer>> {
  const values = new Map<string, Buffer>();
  const records = new LogRecords(replica, { chunksMax: 1 });
  const reader = new RecordReader();
  for (let offset = replica.logStart; offset < replica.committedEnd; await replica.context.yieldTurn()) {
    const chunk = await records.loadChunk(offset, READ_AHEAD_SIZE);
    // The trimmed records may have included the tombstone of a value that was read.
    if (chunk.fault === TRIMMED) values.clear();
    for (; chunk.fault === '' && offset < chunk.end; offset++) {
      const { body, start, end, fault } = chunk.at(offset);
      if (fault !== '' || !reader.reset(body, start, end).next()) continue;
      const value = reader.value();
      const key = reader.key()!.toString();
      if (value === null) values.delete(key);
      else values.set(key, Buffer.from(value));
    }
    offset = chunk.end;
  }
  return values;
}

/** Each batch has less than twice `PART_SIZE_MAX`, unless its only record is larger. */
function batchesOf(records: readonly KeyValue[]): Buffer[] {
  const batches: KeyValue[][] = [];
  let room = 0;
  for (const record of records) {
    const size = RECORD_OVERHEAD + record.key.length + (record.value?.length ?? 0);
    if (size > room) {
      batches.push([]);
      room = PART_SIZE_MAX;
    }
    batches.at(-1)!.push(record);
    room -= size;
  }
  return batches.map((batch) => buildBatch(batch));
}

function enableCompaction({ modules, overlay, descriptor, nextAppendTime }: LogReplica): void {
  if (overlay.modules.has(COMPACTION)) return;
  modules.stage(KEY_INDEX, true);
  modules.stage(COMPACTION, firstState(overlay.logStart, descriptor.settings.retainMs, nextAppendTime));
}

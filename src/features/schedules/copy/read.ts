// Reads a page of a schedule log for a mirror, on that log's leader. It needs no index, so the log may itself be a copy.
import type { KeyRows } from '../../../replica/modules/idempotency/key-rows.ts';
import { KEYS } from '../../../replica/modules/idempotency/keys.ts';
import { ROW_SIZE } from '../../../replica/modules/idempotency/row-store.ts';
import { SCHEDULE } from '../../../replica/modules/schedules/schedule.ts';
import { CANCELED_KEYS } from '../../../replica/modules/schedules/schedule-history.ts';
import { LogRecords, READ_AHEAD_SIZE, READ_ONE_SIZE } from '../../../replica/records/log-records.ts';
import type { LogReplica } from '../../../replica/replica.ts';
import { BATCH_BYTES_MAX, ENTRY_OVERHEAD_SIZE, VALUE_START } from '../core/entries.ts';
import type { Extent, KeyPage, Page, Place } from './operations.ts';

/** Rejects with ProtocolError. A page has at least one entry, if the log has any after `place`. */
export async function readPage(replica: LogReplica, place: Place, maxBytes: number): Promise<Page> {
  const { logStart, committedEnd: end, descriptor, state, context } = replica;
  const { nextId, entered } = state.modules.of(SCHEDULE);
  const extent = { sourceUid: descriptor.uid, logStart, end, nextId, entered };
  const records = new LogRecords(replica, { chunksMax: 1 });
  const isJump = !(await continuesAt(records, extent, place));
  const sizeMax = Math.min(maxBytes, context.maxBatchBytes);
  const { first, runs, size } = await readRuns(records, isJump ? logStart : place.next, end, sizeMax);
  const rowsMax = Math.max(0, Math.floor((sizeMax - size) / 2 / ROW_SIZE));
  const [table, canceledTable] = [state.modules.of(KEYS), state.modules.of(CANCELED_KEYS)];
  const keys = keyPageOf(table.rows, place.lastKey, rowsMax);
  const canceledKeys = keyPageOf(canceledTable.rows, place.lastCanceledKey, rowsMax);
  return {
    extent,
    isJump: isJump || first !== place.next,
    first,
    runs,
    keyWindowMs: table.windowMs,
    keys,
    canceledKeys,
    hasMoreKeys: keys.size < table.rows.size || canceledKeys.size < canceledTable.rows.size,
  };
}

/** A disk snapshot keeps the uid, so the copy's last entry must also have its append time. */
async function continuesAt(records: LogRecords, extent: Extent, place: Place): Promise<boolean> {
  const { sourceUid, next, lastTime } = place;
  if (sourceUid !== extent.sourceUid || next < extent.logStart || next > extent.end) return false;
  if (next === extent.logStart) return true;
  const last = await records.load(next - 1, READ_ONE_SIZE);
  return last.fault !== '' || last.appendTime === lastTime;
}

/** Reads consecutive entries. `first` is beyond `from` if the entries there are unreadable. */
async function readRuns(
  records: LogRecords,
  from: number,
  end: number,
  sizeMax: number,
): Promise<Pick<Page, 'first' | 'runs'> & { size: number }> {
  const runs: Page['runs'] = [];
  let [first, size, runSize] = [from, 0, Infinity];
  for (let offset = from; offset < end;) {
    const chunk = await records.loadChunk(offset, READ_AHEAD_SIZE);
    for (const last = Math.min(end, chunk.end); offset < last; offset++) {
      const { body, start, end: valueEnd, fault, appendTime } = chunk.at(offset);
      const entry = body.subarray(start + VALUE_START, valueEnd);
      const entrySize = entry.length + ENTRY_OVERHEAD_SIZE;
      if (size > 0 && (fault !== '' || size + entrySize > sizeMax)) return { first, runs, size };
      if (fault !== '') {
        first = offset + 1;
        continue;
      }
      if (runSize + entrySize > BATCH_BYTES_MAX) {
        runs.push({ lastTime: 0, entries: [] });
        runSize = 0;
      }
      runs.at(-1)!.entries.push(entry);
      runs.at(-1)!.lastTime = appendTime;
      runSize += entrySize;
      size += entrySize;
    }
  }
  return { first, runs, size };
}

function keyPageOf(rows: KeyRows, last: Buffer, countMax: number): KeyPage {
  const from = rows.countThrough(last);
  const size = Math.min(rows.size, from + countMax);
  return { rows: Buffer.concat(rows.slices(from, size)), size };
}

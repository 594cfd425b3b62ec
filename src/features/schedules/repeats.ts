// Removes the records that a target already has from a delivery. The cursor normally prevents such repeats, but it cannot
// after the schedule log has lost the entries that released them, or the target has lost its cursor.
import type { IdRun, ScheduleHistory } from '../../replica/modules/schedules/schedule-history.ts';
import { recordEnd } from '../../replica/records/unpack.ts';
import { BatchBuilder } from '../../wire/batch.ts';
import { BATCH_HEADER_SIZE } from '../../wire/limits.ts';
import { addToRuns, CHANGE_RUNS_MAX } from './history.ts';
import type { EnterRequest } from './messages.ts';

export function withoutRepeats(
  request: EnterRequest,
  history: ScheduleHistory,
): Pick<EnterRequest, 'batch' | 'runs'> {
  const { batch, runs, uncertainBelow } = request;
  if (runs === undefined || uncertainBelow === undefined) return request;
  const ids = runs.flatMap(({ firstId, count }) => Array.from({ length: count }, (_, at) => firstId + at));
  const repeated = history.intersect(ids.filter((id) => id < uncertainBelow));
  if (repeated.size === 0) return request;
  const builder = new BatchBuilder();
  const kept: IdRun[] = [];
  let start = BATCH_HEADER_SIZE;
  for (const id of ids) {
    const end = recordEnd(batch, start);
    if (!repeated.has(id)) {
      builder.addEncoded(batch, start, end);
      addToRuns(kept, id);
    }
    start = end;
  }
  // A removal can split a run. The history may omit ids, but its change must fit into an entry.
  return {
    batch: builder.count === 0 ? Buffer.alloc(0) : builder.finish(),
    runs: kept.slice(0, CHANGE_RUNS_MAX),
  };
}

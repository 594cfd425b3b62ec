// Bugs in accepting, listing and appending scheduled records.
import { mutantsIn } from '../marked.ts';

export const recordMutants = [
  ...mutantsIn('src/features/schedules/delivery.ts', [
    {
      name: 'scheduled-early',
      bug: 'a record is appended a second before its due time',
      at: 'const nowMs = «context.dueClock.nowMs()»;',
      code: 'Date.now() + 1000',
    },
    {
      name: 'scheduled-loses-client-time',
      bug: 'an appended record has no client time',
      at: 'builder.addEncoded(«stored!.body»,',
      code: 'Buffer.from(stored.body).fill(0, start + 5, start + 13)',
    },
  ]),
  ...mutantsIn('src/features/schedules/core/table.ts', [
    {
      name: 'scheduled-newest-first',
      bug: 'records with one due time are appended newest first',
      at: '«this.idAt(a) < this.idAt(b)»',
      code: 'this.idAt(a) > this.idAt(b)',
    },
    {
      name: 'scheduled-cursor-by-id',
      bug: 'a page omits later records that have lower ids',
      at: '«due === after.due»',
      code: 'true',
    },
  ]),
  ...mutantsIn('src/features/schedules/core/schedule-index.ts', [
    {
      name: 'cancel-not-stored',
      bug: 'a cancel has no effect',
      at: 'for (const id of «entry.ids»)',
      code: '[]',
    },
  ]),
  ...mutantsIn('src/features/schedules/requests.ts', [
    {
      name: 'scheduled-keeps-past-time',
      bug: 'a past time stays the due time',
      at: '«Math.max(0, time - nowMs)»',
      code: 'time - nowMs',
    },
    {
      name: 'schedule-any-time',
      bug: 'an absolute time has no limit',
      at: '«aheadMs <= wire.AHEAD_MS_MAX»',
      code: 'flags === 0 || wire.AHEAD_MS_MAX >= aheadMs',
    },
    {
      name: 'run-not-stored',
      bug: 'RUN_SCHEDULED has no effect',
      at: '«journal.append([journal.book.releaseOf(granted)])»',
      code: 'null',
    },
    {
      name: 'scheduled-id-counts-twice',
      bug: 'an id that is named twice counts twice',
      at: 'count: «granted.size»',
      code: 'ids.filter((id) => granted.has(id)).length',
    },
    {
      name: 'cancel-all-stops-early',
      bug: 'ALL cancels only 1,000 records',
      at: 'new Float64Array(«table.waiting»)',
      code: 'Math.min(1000, table.waiting)',
    },
    {
      name: 'scheduled-any-owner',
      bug: 'a producer can cancel the records of others',
      at: '«foreign.has(id)»',
      code: 'false',
    },
  ]),
  ...mutantsIn('src/features/schedules/target.ts', [
    {
      name: 'schedule-checks-producer',
      bug: 'SCHEDULE refuses an unknown producer',
      at: '«»requireValidBatch(replica, batch);',
      code: 'if (batch[63] > 0) throw new ProtocolError(ErrorCode.FENCED)',
    },
    {
      name: 'schedule-any-durability',
      bug: 'a log without fsync accepts SCHEDULE',
      at: "«requireFsync(replica, 'lose a scheduled record')»",
      code: 'null',
    },
    {
      name: 'scheduled-obeys-fence',
      bug: 'a fence blocks accepted records',
      at: '«readOnlyError(replica)»',
      code: 'overlay.fence > 0 ? writeError(replica, ErrorCode.LOG_STOPPED) : null',
    },
    {
      name: 'schedule-fence-before-key',
      bug: 'a fence refuses a repeated request',
      at: '«»if (error !== null) return error;',
      code: 'if (error) throw error',
    },
    {
      name: 'scheduled-ignores-budget',
      bug: 'records are appended to a full log',
      at: '«requireRoom(replica, batch.length + CHANGE_SIZE, [batch])»',
      code: 'null',
    },
  ]),
  ...mutantsIn('src/features/schedules/handlers.ts', [
    {
      name: 'schedule-outlives-log',
      bug: 'a new log inherits the pending records of its name',
      at: 'const { series } = «replica.modules.view(SCHEDULE)»;',
      code: '{ series: (schedules[replica.name] ||= replica.modules.view(SCHEDULE).series) }',
    },
  ]),
  ...mutantsIn('src/features/schedules/journal.ts', [
    {
      name: 'schedule-key-lost-at-load',
      bug: 'a restart loses the idempotency keys of pending records',
      at: '«»book.apply(entry, offset, size,',
      code: 'entry.key = null',
    },
    {
      name: 'cancel-lost-at-load',
      bug: 'a restart undoes cancels',
      at: '«»book.apply(entry, offset, size,',
      code: "if (entry.ids && !('firstNumber' in entry)) return",
    },
    {
      name: 'replace-lost-at-load',
      bug: 'a restart restores replaced records',
      at: '«»book.apply(entry, offset, size,',
      code: 'entry.replaces = undefined',
    },
  ]),
  ...mutantsIn('src/wire/operations/schedules.ts', [
    {
      name: 'cancel-all-by-producer',
      bug: 'a producer can cancel all records',
      at: "«fields.flags === wire.CANCEL_ALL» ? 'manage'",
      code: 'false',
    },
  ]),
];

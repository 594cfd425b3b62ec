// Faults of scheduled records.
import type { Fault } from './server-mutants.ts';

export const scheduleMutants: readonly Fault[] = [
  {
    faults: { 'scheduled-early': 'a scheduled record is released a second before its time' },
    file: 'src/features/schedules/delivery.ts',
    find: 'const nowMs = context.dueClock.nowMs();',
    replace: "const nowMs = MUT('scheduled-early') ? Date.now() + 1000 : context.dueClock.nowMs();",
  },
  {
    faults: { 'scheduled-newest-first': 'of records with one due time the newest enters first' },
    file: 'src/features/schedules/core/table.ts',
    find: 'this.idAt(a) < this.idAt(b)',
    replace: "this.idAt(a) < this.idAt(b) !== MUT('scheduled-newest-first')",
  },
  {
    faults: { 'cancel-not-stored': 'a cancel is acked, and has no effect' },
    file: 'src/features/schedules/core/schedule-index.ts',
    find: 'else for (const id of entry.ids)',
    replace: "else if (!MUT('cancel-not-stored')) for (const id of entry.ids)",
  },
  {
    faults: { 'schedule-key-leaves': 'the key of a scheduled record ends when the record enters' },
    file: 'src/features/schedules/keyed.ts',
    find: 'finishedKeys.find(hash)',
    replace: "(MUT('schedule-key-leaves') ? null : finishedKeys.find(hash))",
  },
  {
    faults: { 'replace-keeps-old': 'a replacement does not cancel the old records' },
    file: 'src/features/schedules/core/schedule-index.ts',
    find: 'i < replaces.count;',
    replace: "i < replaces.count && !MUT('replace-keeps-old');",
  },
  {
    faults: { 'canceled-key-expires': 'the key of a canceled record is forgotten after the window' },
    file: 'src/features/schedules/journal.ts',
    find: 'key.due > nowMs',
    replace: "!MUT('canceled-key-expires') && key.due > nowMs",
  },
];

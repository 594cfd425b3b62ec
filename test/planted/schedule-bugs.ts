// Planted bugs against what scheduled records promise. The worlds of `--schedules` must show every one.
import type { Patch } from './plant.ts';

export const scheduleBugs: readonly Patch[] = [
  {
    file: 'src/features/schedules/requests.ts',
    find: 'recordCanceled(journal.replica, replaced);\n  await journal.committed();',
    replace:
      "recordCanceled(journal.replica, replaced);\n  if (!MUT('schedule-acked-before-commit')) await journal.committed();",
  },
  {
    file: 'src/features/schedules/core/schedule-index.ts',
    find: 'lowest = Math.min(lowest, table.offsets[table.waitingAt(place)]!);',
    replace:
      "if (!MUT('pending-records-trimmed')) lowest = Math.min(lowest, table.offsets[table.waitingAt(place)]!);",
  },
  {
    file: 'src/features/schedules/delivery.ts',
    find: 'const isOurs = book.outbox.leadsTo(cursor);',
    replace:
      "const isOurs = book.outbox.leadsTo(cursor) && !(MUT('new-leader-sends-again') && request.isQuestion);",
  },
  {
    file: 'src/features/schedules/delivery.ts',
    find: 'this.#journal.expectRepeats();',
    replace: "if (!MUT('new-leader-sends-again')) this.#journal.expectRepeats();",
  },
  {
    file: 'src/features/schedules/delivery.ts',
    find: 'const { batch, count, runs, due } = await this.#nextBatch();',
    replace:
      "if (MUT('restored-cursor-believed') && this.#cursor.next > outbox.start.next) { journal.book.entered(this.#cursor.next); continue; } const { batch, count, runs, due } = await this.#nextBatch();",
  },
  {
    file: 'src/features/schedules/core/schedule-index.ts',
    find: 'this.nextRelease <= nowMs)',
    replace: "this.nextRelease <= nowMs + (MUT('released-with-the-next-second') ? 1000 : 0))",
  },
  {
    file: 'src/features/schedules/requests.ts',
    find: 'journal.book.table.findWaiting(id) === NO_SLOT ||',
    replace:
      "(MUT('cancel-passes-a-release') ? journal.book.table.find(id) : journal.book.table.findWaiting(id)) === NO_SLOT ||",
  },
  {
    file: 'src/features/schedules/journal.ts',
    find: 'this.finishedKeys.add(known);',
    replace: "if (!MUT('key-leaves-with-its-record')) this.finishedKeys.add(known);",
  },
  {
    file: 'src/features/schedules/target.ts',
    find: 'runs, overlay.nextOffset)',
    replace: "runs, MUT('schedule-id-has-wrong-offset') ? overlay.nextOffset + 1 : overlay.nextOffset)",
  },
  {
    file: 'src/features/schedules/keyed.ts',
    find: 'if (ids.length + canceled >= key.count) return null;',
    replace: "if (ids.length + canceled >= key.count || MUT('released-record-replaced')) return null;",
  },
];

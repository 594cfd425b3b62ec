// Planted bugs against what groups and the origin cursor promise. The worlds of `--groups` must show every one.
import type { Patch } from './plant.ts';

export const groupBugs: readonly Patch[] = [
  {
    file: 'src/groups/handlers.ts',
    find: 'await (outcomes.includes(Outcome.OK) ? modules.committed(deadlineMs)',
    replace:
      "if (!MUT('done-acked-before-commit')) await (outcomes.includes(Outcome.OK) ? modules.committed(deadlineMs)",
  },
  {
    file: 'src/groups/schedule.ts',
    find: 'slot.heldSinceMs = nowMs; slots.startLease(slot, nowMs + row.ms);',
    replace:
      "slot.heldSinceMs = nowMs; slots.startLease(slot, MUT('lease-ends-with-its-leader') ? 0 : nowMs + row.ms);",
  },
  {
    file: 'src/groups/slots.ts',
    find: '(queue.slots[0] !== slot || queue.held !== null)',
    replace: "((queue.slots[0] !== slot && !MUT('delayed-key-passed')) || queue.held !== null)",
  },
  {
    file: 'src/groups/dead-letters.ts',
    find: 'this.#writeAtMs = nowMs + WRITE_AGAIN_MS;',
    replace:
      "this.#writeAtMs = nowMs + WRITE_AGAIN_MS; if (MUT('row-goes-without-its-letter') && this.mayStage) this.#schedule.lettersWritten(1, 0);",
  },
  {
    file: 'src/replica/modules/groups.ts',
    find: 'Math.min(lowest, group.lowestOffset)',
    replace: "Math.min(lowest, MUT('open-records-dropped-as-read') ? group.next : group.lowestOffset)",
  },
  {
    file: 'src/replica/modules/group-rows.ts',
    find: 'for (const row of this.rows()) rowCodec.write(w, row);',
    replace:
      "for (const row of this.rows()) rowCodec.write(w, MUT('attempts-not-stored') && row.attempts > 1 ? { ...row, attempts: 1 } : row);",
  },
  {
    file: 'src/replica/modules/states.ts',
    find: 'if (isAnnouncement) return;',
    replace: "if (isAnnouncement && !MUT('cursor-moves-without-records')) return;",
  },
];

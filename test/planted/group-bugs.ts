// Planted bugs against what groups and the origin cursor promise. The worlds of `--groups` must show every one.
import type { Patch } from './plant.ts';

export const groupBugs: readonly Patch[] = [
  {
    file: 'src/features/groups/settle.ts',
    find: 'await (outcomes.includes(Outcome.OK) ? modules.committed(deadlineMs)',
    replace:
      "if (!MUT('done-acked-before-commit')) await (outcomes.includes(Outcome.OK) ? modules.committed(deadlineMs)",
  },
  {
    file: 'src/features/groups/job-queue.ts',
    find: 'slot.heldSinceMs = nowMs; slots.startLease(slot, nowMs + row.ms);',
    replace:
      "slot.heldSinceMs = nowMs; slots.startLease(slot, MUT('lease-ends-with-its-leader') ? 0 : nowMs + row.ms);",
  },
  {
    file: 'src/features/groups/slots.ts',
    find: '(queue.slots[0] !== slot || queue.held > 0)',
    replace: "((queue.slots[0] !== slot && !MUT('delayed-key-passed')) || queue.held > 0)",
  },
  {
    file: 'src/features/groups/dead-letters/dead-letters.ts',
    find: 'this.#writeAtMs = nowMs + WRITE_AGAIN_MS;',
    replace:
      "this.#writeAtMs = nowMs + WRITE_AGAIN_MS; if (MUT('row-goes-without-its-letter') && this.mayStage) this.#schedule.lettersWritten(1, 0);",
  },
  {
    file: 'src/replica/modules/groups/groups.ts',
    find: 'Math.min(lowest, group.lowestOffset)',
    replace: "Math.min(lowest, MUT('open-records-dropped-as-read') ? group.next : group.lowestOffset)",
  },
  {
    file: 'src/replica/modules/groups/group-snapshot.ts',
    find: 'for (const row of group.rows()) rowCodec.write(w, row);',
    replace:
      "for (const row of group.rows()) rowCodec.write(w, MUT('attempts-not-stored') && row.attempts > 1 ? new Proxy(row, { get: (_, field) => (field === 'attempts' ? 1 : row[field]) }) : row);",
  },
  {
    file: 'src/replica/modules/groups/group-rows.ts',
    find: 'if (row.state === RowState.HELD) { row.ending = Ending.CANCELED;',
    replace:
      "if (row.state === RowState.HELD && !MUT('canceled-job-frees-its-key')) { row.ending = Ending.CANCELED;",
  },
  {
    file: 'src/replica/modules/groups/group-rows.ts',
    find: 'if (!this.#passCanceled(this.next))',
    replace: "if (!this.#passCanceled(this.next) || MUT('canceled-job-is-reached'))",
  },
  {
    file: 'src/replica/modules/groups/group-rows.ts',
    find: 'const isKept = keepsHeldKeys &&',
    replace: "const isKept = !MUT('trim-frees-held-key') && keepsHeldKeys &&",
  },
  {
    file: 'src/replica/modules/groups/group-rows.ts',
    find: 'this.config = config; } open(',
    replace:
      "this.config = config; if (MUT('alter-forgets-attempts')) for (const row of this.rows()) row.attempts = Math.min(row.attempts, 1); } open(",
  },
  {
    file: 'src/features/groups/unfinished-attempts.ts',
    find: '} else if (isGivenBack) {',
    replace:
      "} else if (isGivenBack && !(MUT('snooze-repeated') && action === Settle.SNOOZE && slot.row.attempts > 0)) {",
  },
  {
    file: 'src/features/groups/job-queue.ts',
    find: '} else if (leaseMs !== undefined) {',
    replace:
      "} else if (leaseMs !== undefined && MUT('lease-length-not-stored')) row.ms = leaseMs; else if (leaseMs !== undefined) {",
  },
  {
    file: 'src/features/groups/job-queue.ts',
    find: 'this.slots.startLease(slot, nowMs + row.ms);',
    replace:
      "this.slots.startLease(slot, Math.min(nowMs + row.ms, MUT('timeout-cuts-lease') ? slot.heldSinceMs + (this.group.config.controls.timeoutMs || Infinity) : Infinity));",
  },
  {
    file: 'src/features/groups/dead-letters/waiting-letters.ts',
    find: 'return letters.outOfTurn.has(number) ?',
    replace: "return letters.outOfTurn.has(number) && !MUT('letter-handled-twice') ?",
  },
  {
    file: 'src/replica/modules/groups/group-letters.ts',
    find: 'for (const number of outOfTurn) this.outOfTurn.add(number);',
    replace:
      "if (!MUT('handled-letters-not-stored')) for (const number of outOfTurn) this.outOfTurn.add(number);",
  },
  {
    file: 'src/replica/modules/states.ts',
    find: 'if (isAnnouncement) return;',
    replace: "if (isAnnouncement && !MUT('cursor-moves-without-records')) return;",
  },
];

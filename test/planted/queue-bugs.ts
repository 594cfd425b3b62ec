// Planted bugs against the rules of SQS queues. The simulations of `--queues` must find every one.
import type { Patch } from './plant.ts';

export const queueBugs: readonly Patch[] = [
  {
    file: 'src/features/groups/dead-letters/move-tasks.ts',
    find: 'const target = await appendCopies(',
    replace:
      "if (MUT('move-deletes-first')) this.#settle(claimed.slice(0, run.length), Settle.DONE); const target = await appendCopies(",
  },
  {
    file: 'src/features/groups/dead-letters/redrive.ts',
    find: 'const message = { offset, appendTime,',
    replace:
      "if (MUT('retry-dead-deletes-first')) await this.#remove(offset); const message = { offset, appendTime,",
  },
  {
    file: 'src/features/groups/dead-letters/move.ts',
    find: 'const idempotencyKey = digestOf(',
    replace: "const idempotencyKey = digestOf(MUT('move-deduplicates-by-body') ? String(record.value) : ",
  },
  {
    file: 'src/features/groups/job-queue.ts',
    find: 'if (this.group.settings.byKey) return Outcome.EXPIRED;',
    replace:
      "if (MUT('older-handle-ignored')) return found; if (this.group.settings.byKey) return Outcome.EXPIRED;",
  },
  {
    file: 'src/features/groups/slots.ts',
    find: 'if (slot.key !== null) slot.key.held--;',
    replace:
      "if (slot.key !== null) slot.key.held = MUT('fifo-batch-unlocks-early') ? 0 : slot.key.held - 1;",
  },
  {
    file: 'src/features/groups/job-queue.ts',
    find: 'if (this.slots.hasQueueRules) this.#storeLease(offsets, leaseMs, nowMs + leaseMs);',
    replace:
      "if (this.slots.hasQueueRules) this.#storeLease(offsets, leaseMs, MUT('stored-timeout-too-early') ? nowMs : nowMs + leaseMs);",
  },
];

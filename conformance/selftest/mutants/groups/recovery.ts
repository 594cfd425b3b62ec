// Bugs that appear only with a slow disk, a clock change, a restart or a new leader.
import { mutantsIn } from '../marked.ts';

export const recoveryMutants = [
  ...mutantsIn('src/features/groups/dispatcher.ts', [
    {
      name: 'group-claim-before-commit',
      bug: 'the response to CLAIM does not wait for the commit',
      at: '«modules.committed(service.deadline())»',
      code: 'Promise.resolve()',
    },
    {
      name: 'group-lease-on-wall-clock',
      bug: 'leases follow the wall clock',
      at: 'this.schedule.expire(«nowMs»)',
      code: 'nowMs + Date.now() - performance.timeOrigin - performance.now()',
    },
    {
      name: 'group-restart-forgets-totals',
      bug: 'a restart resets the total of done jobs',
      at: '«»this.#dispatchSoon = dispatchSoon;',
      code: 'group.totals.done = 0',
    },
    {
      name: 'group-restart-forgets-original-settings',
      bug: 'a restart forgets the original settings',
      at: '«»this.#dispatchSoon = dispatchSoon;',
      code: 'group.firstConfig = group.config',
    },
    {
      name: 'group-restart-forgets-interruptions',
      bug: 'a restart forgets interrupted attempts',
      at: '«»this.#dispatchSoon = dispatchSoon;',
      code: 'for (const row of group.rows()) row.wasInterrupted = false',
    },
    {
      name: 'group-restart-forgets-skipped',
      bug: 'a restart forgets the skipped jobs',
      at: '«»this.#dispatchSoon = dispatchSoon;',
      code: 'group.skipped.deleteBelow(group.next, () => {})',
    },
  ]),
  ...mutantsIn('src/features/groups/settle.ts', [
    {
      name: 'group-settle-before-commit',
      bug: 'the response to SETTLE does not wait for the commit',
      at: '«modules.committed(deadlineMs)»',
      code: 'null',
    },
  ]),
  ...mutantsIn('src/features/groups/job-queue.ts', [
    {
      name: 'group-recovery-ends-leases',
      bug: 'a new leader ends all leases',
      at: '«»} else if (row.state === RowState.DELAYED &&',
      code: 'slots.startLease(slot, 0)',
    },
    {
      name: 'group-recovery-without-timers',
      bug: 'an inherited short lease never expires',
      at: '«»} else if (row.state === RowState.DELAYED &&',
      code: 'if (row.ms < 60_000) slots.leaveHeap(slot)',
    },
    {
      name: 'group-recovery-ends-delays',
      bug: 'a new leader ends all delays',
      at: '«row.ms > 0»',
      code: 'false',
    },
    {
      name: 'group-recovery-forgets-held-keys',
      bug: 'inherited leases do not count toward max_held_per_key',
      at: '«»const slot = slots.add(row);',
      code: 'if (row.state === RowState.HELD) row.key = NO_KEY',
    },
    {
      name: 'group-lease-length-not-stored',
      bug: 'a new leader forgets a changed lease length',
      at: '«»const slot = slots.add(row);',
      code: 'if (row.state === RowState.HELD) row.ms = this.group.firstConfig.settings.leaseMs',
    },
  ]),
];

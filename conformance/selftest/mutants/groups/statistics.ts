// Bugs in DESCRIBE_GROUPS and INSPECT_GROUPS.
import { mutantsIn } from '../marked.ts';

export const statisticsMutants = [
  ...mutantsIn('src/features/groups/log-groups.ts', [
    {
      name: 'group-list-unsorted',
      bug: 'groups are listed in the order of their creation',
      at: '«a.name < b.name»',
      code: 'a.id < b.id',
    },
    {
      name: 'group-list-ignores-case',
      bug: 'groups are sorted regardless of case',
      at: '«a.name < b.name»',
      code: 'a.name.toLowerCase() < b.name.toLowerCase()',
    },
  ]),
  ...mutantsIn('src/replica/modules/groups/group-rows.ts', [
    {
      name: 'group-redeliveries-count-all',
      bug: 'first attempts count as redeliveries',
      at: 'if («row.attempts > 1»)',
      code: 'true',
    },
    {
      name: 'group-failures-count-as-expired',
      bug: 'AGAIN counts as an expired lease',
      at: 'if («isExpiry»)',
      code: 'true',
    },
    {
      name: 'group-first-error-kept',
      bug: 'a job keeps the error of its first attempt',
      at: '«this.#shared(error)»',
      code: 'row.error || error',
    },
    {
      name: 'group-empty-error-ignored',
      bug: 'an empty error does not replace an earlier one',
      at: '«this.#shared(error)»',
      code: 'error || row.error',
    },
  ]),
  ...mutantsIn('src/features/groups/job-queue.ts', [
    {
      name: 'group-blocks-zero',
      bug: 'blocks is always 0',
      at: '«this.slots.blockedBy(slot)»',
      code: '0',
    },
  ]),
  ...mutantsIn('src/features/groups/stats.ts', [
    {
      name: 'group-age-ignores-open-jobs',
      bug: 'oldest_age_ms ignores open jobs',
      at: '«group.rows().next().value»',
      code: 'undefined',
    },
    {
      name: 'group-wait-includes-held',
      bug: 'wait_ms includes held jobs',
      at: '«this.#oldestUntried.ms»',
      code: 'this.#oldest.ms',
    },
    {
      name: 'group-worker-never-silent',
      bug: 'silent_ms is always 0',
      at: 'isSilent = «seen !== undefined»',
      code: 'false',
    },
    {
      name: 'group-never-unattended',
      bug: 'unattended_ms is always 0',
      at: '«workerCount === 0»',
      code: 'false',
    },
    {
      name: 'group-dead-waiting-is-total',
      bug: 'dead_waiting includes retried and discarded dead letters',
      at: '«group.letters.waiting»',
      code: 'group.totals.dead',
    },
  ]),
  ...mutantsIn('src/features/groups/describe.ts', [
    {
      name: 'group-waiting-claims-of-all-groups',
      bug: 'waiting_claims includes the other groups of the log',
      at: '«»await replica.modules.confirmed(',
      code: 'for (const led of request.groups.of(replica)?.all() ?? []) infos[0].waitingClaims ||= led.dispatcher.waitingClaims',
    },
  ]),
];

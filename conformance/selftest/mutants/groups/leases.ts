// Bugs in tokens, leases, settlements and backoff.
import { mutantsIn } from '../marked.ts';

export const leaseMutants = [
  ...mutantsIn('src/wire/groups/groups.ts', [
    {
      name: 'group-unbounded-tokens',
      bug: 'a request can have more than 1,000 tokens',
      at: '«length <= CLAIM_RECORDS_MAX»',
      code: 'true',
    },
    {
      name: 'group-token-of-any-log',
      bug: 'a token of another log is accepted',
      at: '«token[i] !== logUid[i]»',
      code: 'false',
    },
  ]),
  ...mutantsIn('src/features/groups/job-queue.ts', [
    {
      name: 'group-token-of-any-group',
      bug: 'a token of another group is recognized',
      at: '«token.groupId !== this.group.id»',
      code: 'false',
    },
    {
      name: 'group-old-token-accepted',
      bug: 'the token of an earlier claim settles the current one',
      at: '«claim !== slot.row.claim»',
      code: 'false',
    },
    {
      name: 'group-lease-halved',
      bug: 'a lease ends after half of its length',
      at: '«nowMs + slot.row.ms»',
      code: 'nowMs + slot.row.ms / 2',
    },
    {
      name: 'group-timeout-spans-attempts',
      bug: 'the timeout runs from the first attempt',
      at: 'continue; slot.heldSinceMs = «nowMs»;',
      code: 'slot.heldSinceMs || nowMs',
    },
    {
      name: 'group-late-settlement-refused',
      bug: 'a job cannot be settled after its lease',
      at: '«»if (request.action !== Settle.DONE)',
      code: 'if (slot.worker === NONE) return Outcome.EXPIRED',
    },
    {
      name: 'group-done-after-again-refused',
      bug: 'DONE is refused after AGAIN',
      at: '«»if (request.action !== Settle.DONE)',
      code: 'if (slot.row.isGivenBack) return Outcome.ALREADY_SETTLED',
    },
    {
      name: 'group-outcomes-sorted',
      bug: 'the outcomes are not in request order',
      at: 'return «outcomes»;',
      code: 'outcomes.sort()',
    },
    {
      name: 'group-extend-uses-default',
      bug: 'EXTEND uses the lease_ms of the group',
      at: '«»return Outcome.OK; } /** Shortens',
      code: 'this.slots.startLease(slot, nowMs + this.group.settings.leaseMs)',
    },
    {
      name: 'group-extend-adds',
      bug: 'EXTEND adds to the remaining lease',
      at: '«»if (worker !== slot.worker &&',
      code: 'nowMs = slot.rank',
    },
    {
      name: 'group-extend-restarts-timeout',
      bug: 'EXTEND restarts the timeout',
      at: '«»if (worker !== slot.worker &&',
      code: 'slot.heldSinceMs = nowMs',
    },
    {
      name: 'group-lease-stays-with-claimant',
      bug: 'EXTEND does not move a lease to its connection',
      at: '«»if (worker !== slot.worker &&',
      code: 'worker = slot.worker',
    },
    {
      name: 'group-lease-length-once',
      bug: 'a new lease length applies to one EXTEND only',
      at: '«»return Outcome.OK; } /** Shortens',
      code: 'row.ms = this.group.settings.leaseMs',
    },
    {
      name: 'group-timeout-shortens-lease',
      bug: 'a refused EXTEND ends the lease',
      at: '«»if (leaseMs === 0) {',
      code: 'if (this.#isTimedOut(slot, nowMs)) this.slots.startLease(slot, nowMs)',
    },
    {
      name: 'group-zero-lease-releases',
      bug: 'EXTEND with the length 0 releases the job',
      at: '«»if (leaseMs === 0) {',
      code: 'if (leaseMs === 0) return this.#unfinished.giveBack(slot, { action: Settle.RELEASE }, nowMs)',
    },
    {
      name: 'group-canceled-job-extended',
      bug: 'a canceled job can be extended',
      at: '«row.ending === Ending.CANCELED»',
      code: 'false',
    },
    {
      name: 'group-expiry-without-backoff',
      bug: 'an expired job is redelivered immediately',
      at: ': expiry, «NONE»,',
      code: '0',
    },
    {
      name: 'group-old-token-renews-lease',
      bug: 'an older token renews the current lease',
      at: 'leaseMs?: number): Outcome {«»',
      code: 'this.startLeases([this.group.get(token?.offset) ?? {}], nowMs)',
    },
  ]),
  ...mutantsIn('src/features/groups/unfinished-attempts.ts', [
    {
      name: 'group-again-repeated',
      bug: 'a repeated AGAIN is executed',
      at: 'else if («isGivenBack»',
      code: 'isGivenBack && action !== Settle.AGAIN',
    },
    {
      name: 'group-given-delay-capped',
      bug: 'max_delay_ms limits the delay of a settlement',
      at: 'backoffMs(settings, row) : «askedMs»',
      code: 'Math.min(askedMs, settings.maxDelayMs)',
    },
    {
      name: 'group-one-attempt-too-many',
      bug: 'a job gets one attempt more than max_attempts',
      at: '«row.attempts» >=',
      code: 'row.attempts - 1',
    },
    {
      name: 'group-one-attempt-too-few',
      bug: 'a job gets one attempt less than max_attempts',
      at: '«row.attempts» >=',
      code: 'row.attempts + 1',
    },
    {
      name: 'group-expiry-never-kills',
      bug: 'a job is redelivered after its last lease expires',
      at: '«row.attempts» >=',
      code: 'isExpiry ? 0 : row.attempts',
    },
    {
      name: 'group-attempt-limit-exact',
      bug: 'a job above a lowered max_attempts never dies',
      at: '«row.attempts» >=',
      code: 'row.attempts > settings.maxAttempts ? 0 : row.attempts',
    },
    {
      name: 'group-snooze-default-zero',
      bug: 'SNOOZE with NONE has no delay',
      at: '«settings.delayMs»',
      code: '0',
    },
    {
      name: 'group-interruption-without-delay',
      bug: 'an interrupted job has no delay',
      at: 'this.#interrupt(slot, error, «delayMs»,',
      code: '0',
    },
    {
      name: 'group-interruption-always-refunded',
      bug: 'every interrupted attempt is given back',
      at: '«»const isRefunded =',
      code: 'if (isInterrupted && slot.row.wasInterrupted) return this.giveBack(slot, { action: Settle.RELEASE }, nowMs)',
    },
    {
      name: 'group-settled-token-restarts-delay',
      bug: 'a repeated AGAIN restarts the delay',
      at: '«»return Outcome.ALREADY_SETTLED;',
      code: 'this.#rest(slot, slot.row.ms, nowMs)',
    },
  ]),
  ...mutantsIn('src/features/groups/failures.ts', [
    {
      name: 'group-backoff-constant',
      bug: 'the backoff does not grow',
      at: '«exponentialDelayMs(delayMs, maxDelayMs, attempts - 1)»',
      code: 'delayMs',
    },
    {
      name: 'group-backoff-linear',
      bug: 'the backoff grows linearly',
      at: '«exponentialDelayMs(delayMs, maxDelayMs, attempts - 1)»',
      code: 'Math.min(maxDelayMs, delayMs * attempts)',
    },
    {
      name: 'group-backoff-starts-doubled',
      bug: 'the first backoff is twice delay_ms',
      at: '«exponentialDelayMs(delayMs, maxDelayMs, attempts - 1)»',
      code: 'Math.min(maxDelayMs, delayMs * 2 ** attempts)',
    },
    {
      name: 'group-backoff-uncapped',
      bug: 'max_delay_ms is ignored',
      at: '«exponentialDelayMs(delayMs, maxDelayMs, attempts - 1)»',
      code: 'Math.min(604_800_000, delayMs * 2 ** (attempts - 1))',
    },
    {
      name: 'group-backoff-overflows',
      bug: 'the backoff overflows 32 bits',
      at: '«exponentialDelayMs(delayMs, maxDelayMs, attempts - 1)»',
      code: 'Math.min(maxDelayMs, (delayMs << (attempts - 1)) >>> 0)',
    },
  ]),
  ...mutantsIn('src/replica/modules/groups/group-rows.ts', [
    {
      name: 'group-release-counts',
      bug: 'RELEASE uses an attempt',
      at: '«»this.#takeBack(offset, RowState.WAITING);',
      code: 'this.get(offset).attempts++',
    },
    {
      name: 'group-release-resets',
      bug: 'RELEASE resets the attempts',
      at: '«»this.#takeBack(offset, RowState.WAITING);',
      code: 'this.get(offset).attempts = 1',
    },
  ]),
  ...mutantsIn('src/features/groups/handlers.ts', [
    {
      name: 'group-length-for-first-token',
      bug: 'a new lease length applies only to the first token',
      at: 'worker.id, nowMs, «leaseMs»)',
      code: 'token === tokens[0] ? leaseMs : undefined',
    },
  ]),
  ...mutantsIn('src/wire/operations/groups.ts', [
    {
      name: 'group-only-first-snooze-checked',
      bug: 'SNOOZE needs its feature only in the first settlement',
      at: '«settlements».some(',
      code: 'settlements.slice(0, 1)',
    },
  ]),
];

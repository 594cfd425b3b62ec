// Bugs in claims, the order by key and the limits.
import { mutantsIn } from '../marked.ts';

export const deliveryMutants = [
  ...mutantsIn('src/features/groups/dispatcher.ts', [
    {
      name: 'group-one-job-too-many',
      bug: 'a claim has one job more than max_records',
      at: '«Math.min(claim.maxRecords, room)»',
      code: 'Math.min(claim.maxRecords + 1, room)',
    },
    {
      name: 'group-limit-checked-per-claim',
      bug: 'a claim that starts below a limit can exceed it',
      at: '«»const available = Math.min(',
      code: 'room = Infinity',
    },
    {
      name: 'group-large-job-withheld',
      bug: 'a first job above max_bytes is not delivered',
      at: '«bytes > maxBytes && picked.length > 0»',
      code: 'bytes > maxBytes',
    },
    {
      name: 'group-wait-outlives-group',
      bug: 'a claim keeps waiting after its group is deleted',
      at: '«claim.askAgain()»',
      code: 'null',
    },
    {
      name: 'group-delayed-counts-as-held',
      bug: 'delayed jobs count toward max_held',
      at: '«group.counts[RowState.HELD]!»',
      code: 'group.counts[RowState.HELD] + group.counts[RowState.DELAYED]',
    },
    {
      name: 'group-rate-counts-claims',
      bug: 'the rate limit counts responses instead of jobs',
      at: 'began(controls, «rows.length»,',
      code: '1',
    },
    {
      name: 'group-rate-ignores-redeliveries',
      bug: 'the rate limit counts only first attempts',
      at: 'began(controls, «rows.length»,',
      code: 'rows.filter((row) => row.attempts === 1).length',
    },
    {
      name: 'group-timeout-ignored-in-claim',
      bug: 'timeout_ms does not limit a requested lease',
      at: '«timeoutMs ?? Infinity»',
      code: 'claim.leaseMs || timeoutMs || Infinity',
    },
    {
      name: 'group-retried-flag-once',
      bug: 'only the first attempt of a retried job has RETRIED',
      at: '«row.letterOffset === NONE» ? 0',
      code: 'row.letterOffset === NONE || row.attempts > 1',
    },
    {
      name: 'group-interrupted-flag-missing',
      bug: 'INTERRUPTED is never set',
      at: '«row.wasInterrupted»',
      code: 'false',
    },
    {
      name: 'group-size-omits-length',
      bug: 'max_bytes does not count the length field of a record',
      at: "'never') continue; bytes += «claimedSizeOf(record)»",
      code: 'bytesOf(record).length - 4',
    },
  ]),
  ...mutantsIn('src/features/groups/claim.ts', [
    {
      name: 'group-no-size-limit',
      bug: 'max_bytes can exceed 4 MiB',
      at: '«CLAIM_BYTES_MAX», frameBytes)',
      code: 'Infinity',
    },
    {
      name: 'group-timeout-not-sent',
      bug: 'CLAIM omits the TLV timeout_ms',
      at: '«answer.timeoutMs»',
      code: 'undefined',
    },
    {
      name: 'group-forwarded-claim-not-released',
      bug: 'a canceled claim through a follower keeps its jobs',
      at: '«this.#giveBack(errand, answer)»',
      code: 'null',
    },
    {
      name: 'group-waits-unlimited',
      bug: 'waiting claims have no limit',
      at: '«»if (!this.waiting) this.fail(',
      code: 'return true',
    },
  ]),
  ...mutantsIn('src/features/groups/throttle.ts', [
    {
      name: 'group-rate-never-refills',
      bug: 'attempts count toward the rate limit forever',
      at: 'lastMs >= «ratePerMs»)',
      code: 'Infinity',
    },
    {
      name: 'group-rate-refills-slowly',
      bug: 'attempts count for twice rate_per_ms',
      at: 'lastMs >= «ratePerMs»)',
      code: '2 * ratePerMs',
    },
    {
      name: 'group-rate-span-rounded-down',
      bug: 'rate_per_ms is rounded down to whole seconds',
      at: 'lastMs >= «ratePerMs»)',
      code: 'ratePerMs - (ratePerMs % 1000)',
    },
    {
      name: 'group-rate-window-default',
      bug: 'rate_per_ms is ignored',
      at: 'lastMs >= «ratePerMs»)',
      code: '1000',
    },
    {
      name: 'group-rate-fixed-window',
      bug: 'the rate limit uses fixed windows',
      at: '«»if (last === undefined',
      code: 'if (last) return void (last.count += count)',
    },
    {
      name: 'group-alter-resets-rate',
      bug: 'any ALTER_GROUP resets the rate limit',
      at: '«»if (paused) return 0;',
      code: 'if (this.controls !== arguments[0]) this.#count = this.#bursts.length = 0; this.controls = arguments[0]',
    },
  ]),
  ...mutantsIn('src/features/groups/records.ts', [
    {
      name: 'group-empty-key-is-none',
      bug: 'an empty key counts as no key',
      at: '«»return hashOfKey(',
      code: 'if (reader.keyStart === reader.keyEnd) return NO_KEY',
    },
    {
      name: 'group-keyless-jobs-ordered',
      bug: 'jobs without a key wait for each other',
      at: '< 0) return «NO_KEY»;',
      code: '1',
    },
  ]),
  ...mutantsIn('src/features/groups/slots.ts', [
    {
      name: 'group-delayed-job-frees-key',
      bug: 'a job overtakes a delayed job of its key',
      at: '«»this.#move(slot, this.delays, endMs);',
      code: 'if (slot.key?.slots[1]) this.#move(slot.key.slots[1], this.ready, 0)',
    },
    {
      name: 'group-expired-job-in-batch',
      bug: 'a job with ALONE shares its response',
      at: '«!mayCrashWorker(row)»',
      code: 'true',
    },
    {
      name: 'group-timers-in-offset-order',
      bug: 'a delay cannot end before one that started earlier',
      at: 'this.#move(slot, this.delays, «endMs»)',
      code: 'Math.max(endMs, this.delays.first?.rank ?? 0)',
    },
  ]),
  ...mutantsIn('src/replica/modules/groups/groups.ts', [
    {
      name: 'group-claim-numbers-per-group',
      bug: 'each group numbers its claims from 1',
      at: '«++this.lastClaim»',
      code: '++this.lastClaim, group.totals.attempts + 1',
    },
  ]),
  ...mutantsIn('src/replica/modules/groups/group-rows.ts', [
    {
      name: 'group-unread-not-lost',
      bug: 'trimmed jobs that the group has not read are not counted',
      at: '«this.#clearBelow(logStart, JobOutcome.LOST)»',
      code: 'this.#clearBelow(logStart, JobOutcome.LOST), 0',
    },
    {
      name: 'group-trim-takes-first-kept',
      bug: 'a trim also removes the job at log_start',
      at: '«row.offset >= logStart»',
      code: 'row.offset > logStart',
    },
  ]),
];

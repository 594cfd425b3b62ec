// Bugs in outcomes and results.
import { mutantsIn } from '../marked.ts';

export const outcomeMutants = [
  ...mutantsIn('src/features/groups/job-status.ts', [
    {
      name: 'outcome-lost-is-done',
      bug: 'a lost job is reported as done',
      at: '«»if (request.mayRead(replica)) return',
      code: 'if (outcome === JobOutcome.LOST) status.outcome = JobOutcome.DONE',
    },
    {
      name: 'outcome-canceled-is-done',
      bug: 'a canceled job is reported as done',
      at: '«»if (request.mayRead(replica)) return',
      code: 'if (outcome === JobOutcome.CANCELED) status.outcome = JobOutcome.DONE',
    },
    {
      name: 'outcome-unknown-is-done',
      bug: 'a job below the start is reported as done',
      at: '«»if (request.mayRead(replica)) return',
      code: 'if (outcome === JobOutcome.UNKNOWN) status.outcome = JobOutcome.DONE',
    },
    {
      name: 'outcome-trim-overwrites',
      bug: 'every trimmed job is reported as lost',
      at: '«»if (request.mayRead(replica)) return',
      code: 'if (offset < replica.logStart) status.outcome = JobOutcome.LOST',
    },
    {
      name: 'outcome-trimmed-letter-is-done',
      bug: 'a job whose dead letter was trimmed is reported as done',
      at: '«»if (request.mayRead(replica)) return',
      code: "if (outcome === JobOutcome.DEAD && job.reason === '') status.outcome = JobOutcome.DONE",
    },
    {
      name: 'outcomes-in-memory',
      bug: "outcomes are only in the leader's memory",
      at: '«»if (request.mayRead(replica)) return',
      code: 'if (!led.jobs.results.hasStored) status.outcome = JobOutcome.UNKNOWN',
    },
    {
      name: 'results-in-memory',
      bug: "results are only in the leader's memory",
      at: '«»if (request.mayRead(replica)) return',
      code: 'if (!led.jobs.results.hasStored && status.resultKind) status.resultKind = ResultKind.MISSING',
    },
    {
      name: 'completion-for-any-job',
      bug: 'an unsuccessful job has the TLV completion',
      at: '«»if (request.mayRead(replica)) return',
      code: 'status.completion ??= { attempts: 1, claimedAt: 0, settledAt: 0 }',
    },
    {
      name: 'result-for-all',
      bug: 'a result needs no permission consume',
      at: 'hasResult ? «FORBIDDEN_RESULT»',
      code: '{}',
    },
    {
      name: 'result-while-off',
      bug: 'a group without results reports them as missing',
      at: '«group.resultsMs === 0»',
      code: 'false',
    },
    {
      name: 'status-never-wakes',
      bug: 'a wait continues after the job has ended',
      at: '&& «jobs.isUnfinished(offset)») {',
      code: 'true',
    },
    {
      name: 'status-wakes-only-at-settle',
      bug: 'only a settlement ends a wait',
      at: 'wait.pause(«CHECK_EVERY_MS»); } jobs.waits',
      code: 'Infinity',
    },
    {
      name: 'status-ignores-wait-ms',
      bug: 'every wait lasts a minute',
      at: '«Math.min(waitMs, STATUS_WAIT_MS_MAX)»',
      code: '60_000',
    },
  ]),
  ...mutantsIn('src/replica/modules/groups/outcomes.ts', [
    {
      name: 'outcome-dead-forever',
      bug: 'a retried job stays DEAD after it succeeds',
      at: '«»this.pages.record(start, Math.min(',
      code: 'if (outcome === JobOutcome.DONE) return',
    },
    {
      name: 'outcome-discarded-is-dead',
      bug: 'a discarded job stays DEAD',
      at: '«this.#ranges.filter(isAffected)»',
      code: '[]',
    },
    {
      name: 'outcome-few-ranges',
      bug: 'a group remembers only 1,000 ranges',
      at: '> «OUTCOME_RANGES_MAX»',
      code: '1000',
    },
  ]),
  ...mutantsIn('src/features/groups/results/needed-voids.ts', [
    {
      name: 'void-for-every-failure',
      bug: 'every failed job adds a record to the results log',
      at: '«isDone» || mayArrive(offset)',
      code: 'true',
    },
  ]),
  ...mutantsIn('src/features/groups/results/results.ts', [
    {
      name: 'outcomes-in-memory',
      bug: "outcomes are only in the leader's memory",
      at: '«»const accepted: Accepted[] = [];',
      code: 'this.hasStored = true',
    },
    {
      name: 'results-in-memory',
      bug: "results are only in the leader's memory",
      at: '«»const accepted: Accepted[] = [];',
      code: 'this.hasStored = true',
    },
    {
      name: 'result-overwritten',
      bug: 'a repeated COMPLETE replaces the result',
      at: '«»if (row === null) continue;',
      code: 'if (!row) accepted.push({ row: { ...given.token, letterOffset: -1 }, given, completion: {} })',
    },
    {
      name: 'result-not-for-settle',
      bug: 'SETTLE stores no empty result',
      at: '«»if (row === null) continue;',
      code: 'if (given.result.length === 0) continue',
    },
    {
      name: 'result-failure-fails-job',
      bug: 'a job is not settled if its result cannot be stored',
      at: '«»return isStored ?',
      code: 'if (!isStored) throw this.#leader.refusal',
    },
    {
      name: 'result-claim-is-attempt',
      bug: 'the header result-claim has the attempt',
      at: '«given.token.claim»',
      code: 'row.attempts',
    },
    {
      name: 'completion-first-attempt',
      bug: 'completion always reports one attempt',
      at: '«Math.max(1, row.attempts)»',
      code: '1',
    },
    {
      name: 'completion-claimed-at-end',
      bug: 'claimed_at is the time of the settlement',
      at: '«settledAt - heldMs»',
      code: 'settledAt',
    },
  ]),
  ...mutantsIn('src/features/groups/results/result-records.ts', [
    {
      name: 'result-as-text',
      bug: 'a result is stored as UTF-8 text',
      at: 'value: «stored.result»,',
      code: 'stored.result.toString()',
    },
    {
      name: 'result-key-in-hex',
      bug: 'the key of a result is hexadecimal',
      at: '«String(offset)»',
      code: 'offset.toString(16)',
    },
    {
      name: 'result-of-any-series',
      bug: 'a group reports the results of a deleted group',
      at: '«series === job.series»',
      code: 'true',
    },
    {
      name: 'result-needs-record',
      bug: "a trim of the job's record loses its result",
      at: '«job.appendTime === 0»',
      code: 'false',
    },
    {
      name: 'completion-wrong-header',
      bug: "a result's first result-attempts header is 0",
      at: '«»if (stored.isVoid) headers',
      code: "headers.unshift(['result-attempts', '0'])",
    },
  ]),
  ...mutantsIn('src/features/groups/results/result-reader.ts', [
    {
      name: 'result-ages-from-append',
      bug: "results_ms counts from the job's append time",
      at: '«stored === null»',
      code: 'stored === null || Date.now() - stored.appendTime > group.resultsMs',
    },
  ]),
  ...mutantsIn('src/features/groups/results/results-log.ts', [
    {
      name: 'results-retention-fixed',
      bug: 'a new results_ms does not change the retention',
      at: '«»await logs.alter(',
      code: 'return',
    },
  ]),
  ...mutantsIn('src/wire/groups/job-outcomes.ts', [
    {
      name: 'result-limit-exclusive',
      bug: 'a result of exactly result_size_max is dropped',
      at: '«given.result.length <= RESULT_SIZE_MAX»',
      code: 'given.result.length < RESULT_SIZE_MAX',
    },
    {
      name: 'result-truncated',
      bug: 'an oversized result is truncated',
      at: '«»return missingResult(',
      code: 'return { ...given, result: given.result.subarray(0, RESULT_SIZE_MAX) }',
    },
  ]),
];

// Workers of a group that keeps results. They succeed, fail, give up, overrun their leases, and release a job
// while its completion is in flight.
import {
  type ClaimedRecord,
  contentOf,
  GROUP_BY_KEY,
  Outcome,
  Settle,
} from '../../../../src/wire/groups/groups.ts';
import { fenceOf } from '../../../../src/wire/groups/tokens.ts';
import { ResultKind, resultsLogOf } from '../../../../src/wire/groups/job-outcomes.ts';
import { NONE } from '../../../../src/wire/limits.ts';
import { CLAIM, SETTLE } from '../../../../src/wire/operations/groups.ts';
import { COMPLETE } from '../../../../src/wire/operations/outcomes.ts';
import type { Attempt } from '../group-history.ts';
import { GroupOperator } from '../group-operator.ts';
import { JOBS, type JobLog, jobId } from '../job-log.ts';
import type { Feature, Mix } from '../mix.ts';
import type { Span } from '../timeline.ts';

const GROUP = 'work';
const RESULTS = resultsLogOf(JOBS, GROUP);
const DEAD_LETTERS = 'failed';
const RESULTS_MS = 30 * 86_400_000;

export class Workers implements Feature {
  /** The results log is listed repeatedly, so that it stalls more often. */
  readonly logs = [...Array<string>(6).fill(RESULTS), DEAD_LETTERS];
  readonly replaceableLogs = [RESULTS];
  readonly #mix: Mix;
  readonly #operator: GroupOperator;
  readonly #flags: number;
  #resultCount = 0;

  constructor(mix: Mix, log: JobLog) {
    this.#mix = mix;
    this.#flags = mix.prng.chance(0.25) ? GROUP_BY_KEY : 0;
    this.#operator = new GroupOperator(mix, log, GROUP, {
      maxAttempts: 3,
      delayMs: 200,
      leaseMs: mix.prng.pick([2_000, 5_000]),
      isolation: mix.prng.chance(0.2),
      deadLog: DEAD_LETTERS,
      resultsMs: RESULTS_MS,
    });
  }

  setUp(): Promise<void> {
    return this.#operator.setUp(this.#flags);
  }

  start(): void {
    this.#operator.start();
    for (let i = 0; i < 2; i++) this.#mix.forever(100, () => this.#claim());
  }

  finish(): Promise<void> {
    return this.#operator.finish();
  }

  async #claim(): Promise<void> {
    const request = { ...this.#operator.names, maxRecords: 5, maxBytes: 0, waitMs: 3_000, leaseMs: 0 };
    const claim = await this.#mix.retry((logs) => logs.invoke(CLAIM, request));
    for (const claimed of claim.value.records) {
      this.#handle(claimed, claim).catch((error: unknown) => this.#mix.stage.failed(error));
    }
  }

  async #handle({ token, offset, record }: ClaimedRecord, claim: Span): Promise<void> {
    const mix = this.#mix;
    const id = jobId({ offset, value: contentOf(record)!.value });
    const attempt = this.#operator.history.add(id, { claim, fence: fenceOf(token) });
    mix.stage.say(`mix: claim ${attempt.fence} has ${id}`);
    if (mix.isFaulty) await mix.sleepUpTo(mix.prng.pick([20, 300, 3_000]));
    if (mix.isFaulty && mix.prng.chance(0.3)) {
      return this.#settle(token, mix.prng.pick([Settle.AGAIN, Settle.DEAD, Settle.DEAD, Settle.SNOOZE]));
    }
    const completion = this.#complete(id, token, attempt);
    if (mix.isFaulty && mix.prng.chance(0.4)) await this.#settle(token, Settle.RELEASE);
    await completion;
    await this.#operator.checkStatus(id);
  }

  async #settle(token: Buffer, action: Settle): Promise<void> {
    const settlements = [{ token, action, delayMs: NONE, error: 'the handler failed' }];
    this.#mix.stage.say(`mix: claim ${fenceOf(token)} is settled with action ${action}`);
    await this.#mix.call((logs) => logs.invoke(SETTLE, { ...this.#operator.names, settlements }));
  }

  async #complete(id: string, token: Buffer, attempt: Attempt): Promise<void> {
    const mix = this.#mix;
    const result = `result ${++this.#resultCount} of ${id}, claim ${attempt.fence}`;
    attempt.success = { result, atMs: mix.nowMs };
    const completions = [{ token, resultKind: ResultKind.BYTES, result: Buffer.from(result) }];
    const ack = await mix.retry((logs) => logs.invoke(COMPLETE, { ...this.#operator.names, completions }));
    mix.stage.say(`mix: ${result}, sent at ${attempt.success.atMs}, has outcome ${ack.value.outcomes[0]}`);
    if (ack.value.outcomes[0] === Outcome.OK) attempt.ack = ack;
  }
}

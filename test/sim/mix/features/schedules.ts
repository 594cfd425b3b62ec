// A producer that schedules jobs and cancels some of them. A scheduled job must be appended once, or at least
// once after a rollback, and never after an acknowledged cancel.
import { buildBatch } from '../../../../src/wire/batch.ts';
import {
  CANCEL_SCHEDULED,
  LIST_SCHEDULED,
  SCHEDULE,
  STATISTICS_ONLY,
} from '../../../../src/wire/operations/schedules.ts';
import { SCHEDULE_AFTER, ScheduledOutcome } from '../../../../src/wire/schedules/schedules.ts';
import { demand } from '../../core/failure.ts';
import { JOBS, type JobLog } from '../job-log.ts';
import type { Feature, Mix } from '../mix.ts';
import type { Span } from '../timeline.ts';

export class Schedules implements Feature {
  readonly #mix: Mix;
  readonly #log: JobLog;
  readonly #requests: { value: string; sentMs: number; cancel?: Span }[] = [];

  constructor(mix: Mix, log: JobLog) {
    this.#mix = mix;
    this.#log = log;
  }

  start(): void {
    this.#mix.whileFaulty(2_000, () => this.#schedule());
  }

  async finish(): Promise<void> {
    const mix = this.#mix;
    const list = () => mix.retry((logs) => logs.invoke(LIST_SCHEDULED, { log: JOBS, ...STATISTICS_ONLY }));
    while ((await list()).value.pending > 0) await mix.sleepUpTo(1_000);
    await this.#log.readToEnd();
    const { jobs, timeline } = this.#log;
    for (const { value, sentMs, cancel } of this.#requests) {
      const count = jobs.filter((job) => job.value === value).length;
      const isCanceled = cancel !== undefined && timeline.isKept(cancel);
      const mayRepeat = timeline.hasRollbackSince(sentMs);
      demand(count <= 1 || mayRepeat, 'schedule', () => `${value} was appended ${count} times`);
      demand(count === 0 || !isCanceled, 'schedule', () => `${value} was appended after it was canceled`);
    }
  }

  async #schedule(): Promise<void> {
    const mix = this.#mix;
    const value = `scheduled-${this.#requests.length}`;
    const entry = { value, sentMs: mix.nowMs };
    this.#requests.push(entry);
    const batch = buildBatch([{ value }]);
    const request = { log: JOBS, flags: SCHEDULE_AFTER, time: mix.prng.next(8_000), batch };
    const ack = await mix.call((logs) => logs.invoke(SCHEDULE, request));
    if (ack === null) return;
    mix.stage.say(`mix: ${value} has id ${ack.value.firstId}, and is due in ${request.time} ms`);
    if (mix.prng.chance(0.8)) return this.#log.expect(value, ack);
    const target = { log: JOBS, logUid: ack.value.logUid, flags: 0, ids: [ack.value.firstId] };
    const cancel = await mix.call((logs) => logs.invoke(CANCEL_SCHEDULED, target));
    if (cancel?.value.outcomes[0] === ScheduledOutcome.OK) Object.assign(entry, { cancel });
  }
}

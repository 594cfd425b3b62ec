// An app that schedules records, repeats its requests by their keys, and cancels or runs some around their time.
import { buildBatch } from '../../../src/wire/batch.ts';
import { Op } from '../../../src/wire/ops.ts';
import * as wire from '../../../src/wire/schedules.ts';
import { demand } from '../core/failure.ts';
import { App } from '../delivery/app.ts';
import type { Installation, Stage } from '../delivery/stage.ts';
import type { Fate, Fates } from './fates.ts';
import { nameOf } from './fates.ts';

const REQUESTS_MAX = 250;
const YEAR_MS = 365 * 24 * 3600 * 1000;

export class Planner {
  isStopping = false;
  readonly #stage: Stage;
  readonly #app: App;
  readonly #log: string;
  readonly #fates: Fates;
  readonly #paddingMax: number;

  constructor(stage: Stage, { nodes }: Installation, name: string, log: string, fates: Fates) {
    this.#stage = stage;
    this.#app = new App(stage, name, nodes);
    this.#log = log;
    this.#fates = fates;
    this.#paddingMax = stage.prng.pick([1, 300, 9000]);
  }

  /** Ends after `isStopping`, when all its requests are over. */
  async run(): Promise<void> {
    const { prng } = this.#stage;
    const pauseMsMax = prng.pick([40, 200, 600]);
    const changes: Promise<void>[] = [];
    for (let number = 0; number < REQUESTS_MAX && !this.isStopping; number++) {
      const afterMs = prng.pick([
        0,
        prng.next(300),
        prng.next(4000),
        prng.next(4000),
        prng.chance(0.2) ? YEAR_MS : 50,
      ]);
      const fates = await this.#schedule(`${this.#app.name}-${number}`, afterMs);
      // Mostly about when it is released.
      const waitMs = prng.chance(0.7) && afterMs < YEAR_MS ? afterMs + prng.next(70) - 20 : prng.next(500);
      if (fates[0]!.stored === 'yes' && prng.chance(0.35))
        changes.push(this.#change(prng.pick(fates), waitMs));
      await this.#stage.sleep(prng.next(pauseMsMax));
    }
    await Promise.all(changes);
  }

  async #schedule(name: string, afterMs: number): Promise<Fate[]> {
    const { prng } = this.#stage;
    const values = Array.from({ length: prng.between(1, 4) }, (_, i) => {
      return `${name}.${i} ${'.'.repeat(prng.next(this.#paddingMax))}`;
    });
    const fates = values.map((value) => this.#fates.add(value, 0));
    const idempotencyKey = prng.chance(0.6) ? Buffer.from(name) : undefined;
    const batch = buildBatch(values.map((value) => ({ value })));
    const request = { log: this.#log, flags: wire.SCHEDULE_AFTER, time: afterMs, idempotencyKey, batch };
    for (let isInDoubt = false; ; ) {
      const outcome = await this.#app.call(Op.SCHEDULE, wire.scheduleRequest, request, wire.scheduleResponse);
      if (outcome.ok) {
        this.#acked(fates, outcome.value);
        if (idempotencyKey === undefined || prng.chance(0.7)) return fates;
        continue;
      }
      isInDoubt ||= outcome.error.outcomeUnknown;
      await this.#app.recover(Op.SCHEDULE, outcome);
      if (idempotencyKey !== undefined && !this.isStopping) continue;
      for (const fate of fates) {
        if (!isInDoubt && fate.stored === 'maybe') fate.stored = 'no';
        this.#fates.judge(fate);
      }
      return fates;
    }
  }

  #acked(fates: Fate[], { firstId, count, due }: wire.ScheduleResponse): void {
    const first = fates[0]!;
    const isSame = count === fates.length && (first.id === 0 || (first.id === firstId && first.due === due));
    demand(isSame, 'key', () => `a repeat of ${nameOf(first)} got the id ${firstId}`);
    if (first.id === 0) this.#stage.counters.recordsAcked += count;
    for (const [i, fate] of fates.entries()) Object.assign(fate, { id: firstId + i, due, stored: 'yes' });
  }

  async #change(fate: Fate, waitMs: number): Promise<void> {
    await this.#stage.sleep(Math.max(0, waitMs));
    const request = { log: this.#log, flags: 0, ids: [fate.id] };
    const answer = wire.scheduledOutcomesResponse;
    if (this.#stage.prng.chance(0.25)) {
      fate.mayBeEarly = true;
      await this.#app.call(Op.RUN_SCHEDULED, wire.runScheduledRequest, request, answer);
      return;
    }
    fate.canceled = 'maybe';
    const outcome = await this.#app.call(Op.CANCEL_SCHEDULED, wire.cancelScheduledRequest, request, answer);
    if (outcome.ok) fate.canceled = outcome.value.outcomes[0] === wire.ScheduledOutcome.OK ? 'yes' : 'no';
    else if (!outcome.error.outcomeUnknown) fate.canceled = 'no';
    this.#fates.judge(fate);
  }
}

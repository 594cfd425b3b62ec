// An app that schedules records, repeats its requests by their keys, and cancels or runs some around their time.
import { buildBatch } from '../../../src/wire/batch.ts';
import { CLOCK_JUMP_MS } from '../../../src/node/time/clock.ts';
import { Op } from '../../../src/wire/ops.ts';
import * as wire from '../../../src/wire/schedules/schedules.ts';
import { demand } from '../core/failure.ts';
import { App } from '../delivery/app.ts';
import type { Installation, Stage } from '../delivery/stage.ts';
import type { Fate, Fates } from './fates.ts';
import { nameOf } from './fates.ts';

const REQUESTS_MAX = 250;
/** A simulated clock runs less than this much too fast. */
const DRIFT_MAX = 0.001;
const YEAR_MS = 365 * 24 * 3600 * 1000;

export class Planner {
  isStopping = false;
  readonly #stage: Stage;
  readonly #app: App;
  readonly #log: string;
  readonly #fates: Fates;
  readonly #paddingMax: number;
  readonly #nodes: Installation['nodes'];

  constructor(stage: Stage, { nodes }: Installation, name: string, log: string, fates: Fates) {
    this.#stage = stage;
    this.#app = new App(stage, name, nodes);
    this.#log = log;
    this.#nodes = nodes;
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
      const name = `${this.#app.name}-${number}`;
      const isKeyed = prng.chance(0.6);
      const fates = await this.#schedule(name, afterMs, isKeyed);
      // Mostly about when it is released.
      const waitMs = prng.chance(0.7) && afterMs < YEAR_MS ? afterMs + prng.next(70) - 20 : prng.next(500);
      if (fates[0]!.stored === 'yes' && prng.chance(0.35))
        changes.push(
          isKeyed && prng.chance(0.4)
            ? this.#replace(name, fates, waitMs)
            : this.#change(prng.pick(fates), waitMs),
        );
      await this.#stage.sleep(prng.next(pauseMsMax));
    }
    await Promise.all(changes);
  }

  async #schedule(name: string, afterMs: number, isKeyed: boolean): Promise<Fate[]> {
    const { prng } = this.#stage;
    const values = Array.from({ length: prng.between(1, 4) }, (_, i) => {
      return `${name}.${i} ${'.'.repeat(prng.next(this.#paddingMax))}`;
    });
    const fates = values.map((value) =>
      this.#fates.add(value, this.#stage.nowMs + afterMs * (1 - DRIFT_MAX)),
    );
    const idempotencyKey = isKeyed ? Buffer.from(name) : undefined;
    const batch = buildBatch(values.map((value) => ({ value })));
    const request = { log: this.#log, flags: wire.SCHEDULE_AFTER, time: afterMs, idempotencyKey, batch };
    for (let isInDoubt = false; ;) {
      const checkDue = this.#watchWallClock(afterMs);
      const outcome = await this.#app.call(Op.SCHEDULE, wire.scheduleRequest, request, wire.scheduleResponse);
      if (outcome.ok) {
        if (outcome.value.flags === 0) checkDue(outcome.value.due);
        this.#acked(fates, outcome.value, afterMs);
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

  /** A single node must count a delay from its wall clock at the earliest, unless that clock moves meanwhile. */
  #watchWallClock(afterMs: number): (due: number) => void {
    const { clock } = this.#nodes[0]!;
    const { counters } = this.#stage;
    const [wallMs, errorMs, jumps] = [clock.wallMs(), clock.wallErrorMs, counters.clockJumps];
    return (due) => {
      const hasMoved = jumps !== counters.clockJumps || Math.abs(clock.wallErrorMs - errorMs) > 1000;
      const earlyMs = wallMs + afterMs - due;
      const isRight = earlyMs <= CLOCK_JUMP_MS || hasMoved || this.#nodes.length > 1;
      demand(isRight, 'delay', () => `a delay of ${afterMs} ms is due ${earlyMs} ms early`);
    };
  }

  #acked(fates: Fate[], { firstId, count, due }: wire.ScheduleResponse, afterMs: number): void {
    const first = fates[0]!;
    const isSame = count === fates.length && (first.id === 0 || (first.id === firstId && first.due === due));
    demand(isSame, 'key', () => `a repeat of ${nameOf(first)} got the id ${firstId}`);
    if (first.id === 0) this.#stage.counters.recordsAcked += count;
    const endsByLength = afterMs < YEAR_MS && this.#fates.delayStarts.has(due - afterMs);
    for (const [i, fate] of fates.entries())
      Object.assign(fate, { id: firstId + i, due, stored: 'yes', endsByLength });
  }

  async #replace(name: string, old: Fate[], waitMs: number): Promise<void> {
    await this.#stage.sleep(Math.max(0, waitMs));
    const next = this.#fates.add(`${name}.replacement`, 0);
    for (const fate of old) {
      fate.canceled = 'maybe';
      this.#fates.replacements.push([fate, next]);
    }
    const flags = wire.SCHEDULE_AFTER | wire.SCHEDULE_REPLACE;
    const batch = buildBatch([{ value: next.value }]);
    const request = { log: this.#log, flags, time: 0, idempotencyKey: Buffer.from(name), batch };
    const outcome = await this.#app.call(Op.SCHEDULE, wire.scheduleRequest, request, wire.scheduleResponse);
    if (!outcome.ok && outcome.error.outcomeUnknown) return;
    if (outcome.ok) this.#acked([next], outcome.value, 0);
    else next.stored = 'no';
    for (const fate of old) fate.canceled = outcome.ok ? 'yes' : 'no';
    for (const fate of [...old, next]) this.#fates.judge(fate);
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

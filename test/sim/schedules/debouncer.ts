// An app that makes bursts of debounced calls, resends those that fail, and later repeats some of them.
import { buildBatch } from '../../../src/wire/batch.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { Op } from '../../../src/wire/ops.ts';
import * as wire from '../../../src/wire/schedules/schedules.ts';
import { demand } from '../core/failure.ts';
import { App } from '../delivery/app.ts';
import type { Installation, Stage } from '../delivery/stage.ts';
import { type Fate, type Fates, nameOf } from './fates.ts';

const CALLS_MAX = 200;
const KEYS = ['a', 'b', 'c'];

interface Call {
  readonly fate: Fate;
  readonly key: string;
  readonly caller: number;
  readonly sequence: number;
  readonly startedMs: number;
  /** When the first response arrived. */
  ackedMs: number;
}

/** The calls of all debouncing apps of a world, which share their keys. */
export class DebouncedCalls {
  readonly all: Call[] = [];

  /** Each acknowledged call was appended, or was replaced by an appended call that cannot have preceded it. */
  check(): void {
    for (const call of this.all.filter(({ fate, ackedMs }) => ackedMs < Infinity && fate.entered === 0)) {
      const covers = (other: Call): boolean =>
        other.key === call.key &&
        other.fate.entered > 0 &&
        (other.caller === call.caller ? other.sequence > call.sequence : other.ackedMs >= call.startedMs);
      demand(this.all.some(covers), 'debounce', () => `${nameOf(call.fate)} was lost`);
    }
  }
}

export class Debouncer {
  isStopping = false;
  readonly #stage: Stage;
  readonly #app: App;
  readonly #log: string;
  readonly #fates: Fates;
  readonly #calls: DebouncedCalls;

  constructor(
    stage: Stage,
    { nodes }: Installation,
    name: string,
    log: string,
    fates: Fates,
    calls: DebouncedCalls,
  ) {
    this.#stage = stage;
    this.#app = new App(stage, name, nodes);
    this.#log = log;
    this.#fates = fates;
    this.#calls = calls;
  }

  async run(caller: number): Promise<void> {
    const { prng } = this.#stage;
    const repeats: Promise<void>[] = [];
    for (let sequence = 1; sequence <= CALLS_MAX && !this.isStopping; sequence++) {
      const fate = this.#fates.add(`${this.#app.name}-${sequence}`, 0);
      fate.canceled = 'maybe';
      const call = {
        fate,
        key: prng.pick(KEYS),
        caller,
        sequence,
        startedMs: this.#stage.nowMs,
        ackedMs: Infinity,
      };
      this.#calls.all.push(call);
      await this.#send(call);
      if (prng.chance(0.2)) repeats.push(this.#stage.sleep(prng.next(500)).then(() => this.#send(call)));
      await this.#stage.sleep(prng.pick([0, 20, 100, 700]));
    }
    await Promise.all(repeats);
  }

  async #send(call: Call): Promise<void> {
    const { fate, caller, sequence } = call;
    const key = Buffer.from(call.key);
    const fixed = {
      log: this.#log,
      flags: wire.SCHEDULE_AFTER,
      time: 400,
      idempotencyKey: Buffer.from(fate.value),
    };
    const batch = buildBatch([{ value: fate.value }]);
    do {
      const ageMs = Math.floor(this.#stage.nowMs - call.startedMs);
      const debounce = { key, maxWaitMs: call.key === 'a' ? NONE : 900, caller, sequence, ageMs };
      const request = { ...fixed, debounce, batch };
      const outcome = await this.#app.call(Op.SCHEDULE, wire.scheduleRequest, request, wire.scheduleResponse);
      if (outcome.ok) {
        call.ackedMs = Math.min(call.ackedMs, this.#stage.nowMs);
        return;
      }
      await this.#app.recover(Op.SCHEDULE, outcome);
    } while (!this.isStopping);
  }
}

// A world with idempotency keys: apps send the same few keys through any node, with equal or other records,
// while things go wrong. Then the faults end, and after a power cut every answer must fit the log.
import type { LogRecord } from '../../../src/client/types.ts';
import { buildBatch } from '../../../src/wire/batch.ts';
import { ErrorCode } from '../../../src/wire/errors.ts';
import { appendOnceRequest, setKeyWindowRequest } from '../../../src/wire/idempotency.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { emptyResponse, produceResponse } from '../../../src/wire/messages.ts';
import { Op, PRODUCE_DUPLICATE } from '../../../src/wire/ops.ts';
import { demand } from '../core/failure.ts';
import type { WorldResult } from '../world.ts';
import { App } from './app.ts';
import { Installation, Stage } from './stage.ts';

const KEYS_MAX = 1_000;

/** One request, and where the log said that it is; null = IDEMPOTENCY_KEY_REUSED. */
interface Answered {
  readonly key: string;
  readonly value: string;
  readonly offset: number | null;
  readonly isDuplicate: boolean;
}

interface KeyedLog {
  readonly log: string;
  readonly windowMs: number;
  /** The window is longer than the world, so each key may be stored once. In the other log keys come and go. */
  readonly keepsAll: boolean;
  readonly answers: Answered[];
  keys: number;
}

export class KeyWorld {
  readonly scheduler;
  readonly #stage: Stage;
  readonly #site: Installation;
  readonly #admin: App;
  readonly #logs: readonly KeyedLog[] = [
    { log: 'orders', windowMs: 3_600_000, keepsAll: true, answers: [], keys: 1 },
    { log: 'brief', windowMs: 1_000, keepsAll: false, answers: [], keys: 1 },
  ];
  #isStopping = false;

  constructor(seed: number, lines: ((line: string) => void) | null) {
    const stage = new Stage(seed, lines);
    this.#stage = stage;
    this.scheduler = stage.scheduler;
    this.#site = new Installation(stage, 'n', stage.prng.pick([1, 3, 3, 3, 5]));
    this.#admin = new App(stage, 'admin', this.#site.nodes);
  }

  run(): Promise<WorldResult> {
    return this.#stage.run(() => this.#play());
  }

  async #play(): Promise<void> {
    const [stage, site] = [this.#stage, this.#site];
    site.start();
    await stage.finish(this.#setUp(), () => 'the logs could not be made');
    const apps = ['a', 'b', 'c'].map((name) => this.#send(new App(stage, name, site.nodes)));
    site.beginFaults();
    await stage.pass(stage.options.seconds);

    site.heal();
    this.#isStopping = true;
    await stage.finish(Promise.all(apps), () => 'the apps did not come to rest');
    site.cutPower();
    for (const keyed of this.#logs) {
      check(keyed, await stage.finish(this.#admin.readAll(keyed.log), () => 'the log could not be read'));
    }
  }

  async #setUp(): Promise<void> {
    for (const { log, windowMs } of this.#logs) {
      await this.#admin.create(log);
      await this.#admin.get(Op.SET_KEY_WINDOW, setKeyWindowRequest, { log, windowMs }, emptyResponse);
    }
  }

  /** Mostly one of the newest keys, so that apps meet on requests that are not committed yet. */
  async #send(app: App): Promise<void> {
    const { prng, counters } = this.#stage;
    const pauseMsMax = prng.pick([20, 200]);
    while (!this.#isStopping) {
      const keyed = this.#logs[prng.chance(0.75) ? 0 : 1]!;
      if (keyed.keys < KEYS_MAX && prng.chance(0.4)) keyed.keys++;
      const key = `${prng.chance(0.7) ? keyed.keys : prng.between(1, keyed.keys)}`;
      const value = `${key} ${prng.chance(0.1) ? 'other' : 'usual'}`;
      const fields = { log: keyed.log, idempotencyKey: Buffer.from(key), expectedOffset: NONE, fence: 0 };
      const request = { ...fields, batch: buildBatch([{ key, value }]) };
      const refusals = [ErrorCode.IDEMPOTENCY_KEY_REUSED];
      const outcome = await app.insist(Op.APPEND_ONCE, appendOnceRequest, request, produceResponse, refusals);
      const isDuplicate = outcome.ok && outcome.value.flags === PRODUCE_DUPLICATE;
      keyed.answers.push({ key, value, offset: outcome.ok ? outcome.value.baseOffset : null, isDuplicate });
      if (outcome.ok && !isDuplicate) counters.recordsAcked++;
      await this.#stage.sleep(prng.next(pauseMsMax));
    }
  }
}

function check({ log, keepsAll, answers }: KeyedLog, records: readonly LogRecord[]): void {
  const valuesOf = new Map<string, string[]>();
  for (const { key, value, offset } of records) {
    const values = [...(valuesOf.get(`${key}`) ?? []), `${value}`];
    demand(
      !keepsAll || values.length === 1,
      'key once',
      () => `${log}: key ${key} is stored again at ${offset}`,
    );
    valuesOf.set(`${key}`, values);
  }
  const firsts = new Set<number>();
  for (const { key, value, offset, isDuplicate } of answers) {
    if (offset === null) {
      const hasOther = valuesOf.get(key)?.some((stored) => stored !== value) === true;
      demand(hasOther, 'I13', () => `${log}: "${value}" was refused, and no other request has its key`);
      continue;
    }
    const stored = `${records[offset]?.value}`;
    demand(stored === value, 'I7', () => `${log}: "${value}" was acked at ${offset}, where "${stored}" is`);
    if (isDuplicate) continue;
    demand(
      !firsts.has(offset),
      'key once',
      () => `${log}: two requests were told that they stored ${offset}`,
    );
    firsts.add(offset);
  }
}

// A single node through months of clock steps, sleeps, pauses, restarts and crashes. Unlike the other simulations, it
// runs for long enough that the node accepts a wrong date.
//
// The wall clock is changed only while the node runs, because no node can tell a change at another time from downtime.
import { CLOCK_SUSPECT_MS } from '../../../src/node/time/clock.ts';
import { buildBatch } from '../../../src/wire/batch.ts';
import { appendOnceRequest, setKeyWindowRequest } from '../../../src/wire/idempotency.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { deleteLogRequest, emptyResponse, produceResponse } from '../../../src/wire/messages.ts';
import { Op } from '../../../src/wire/ops.ts';
import { Prng } from '../../support/prng.ts';
import { demand } from '../core/failure.ts';
import { WALL_START_MS } from '../node/sim-clock.ts';
import type { SimNode } from '../node/sim-node.ts';
import { kill, replicaOn, Story } from '../story.ts';

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
/** The retention of records, the window of keys, and the time in the trash. */
const KEEP_MS = 7 * DAY_MS;
const ERROR_MS_MAX = 60 * DAY_MS;
const SLACK_MS = 2_000;
const EVENT_COUNT = 30;
/** The node stores its time this long after a change at the latest. */
const STORE_SECONDS = 17;
const ACCEPT_SECONDS = CLOCK_SUSPECT_MS / 1000 + 30;

/** One record, one idempotency key and one deleted log, which were all created after `bornMs` in true time. */
interface Sample {
  readonly name: string;
  readonly bornMs: number;
  readonly offset: number;
  readonly keyOffset: number;
}

export class ClockWorld {
  readonly #prng: Prng;
  readonly #story = new Story(1, { trashKeepMs: KEEP_MS }, { isSingle: true });
  readonly #node: SimNode = this.#story.nodes[0]!;
  readonly #samples: Sample[] = [];
  /** What has happened, for the message of a failure. */
  readonly #events: string[] = [];
  #errorMsMax = 0;
  /** Whether the wall clock has stepped since the startup. Append times may then lag behind it. */
  #hasStepped = false;

  constructor(seed: number) {
    this.#prng = new Prng(seed);
    this.#events.push(`seed ${seed}`);
  }

  /** Rejects if a rule is violated. */
  async run(): Promise<void> {
    const story = this.#story;
    await this.#start();
    await story.create(this.#node, 'records', { retainMs: KEEP_MS });
    await story.create(this.#node, 'keys');
    const window = { log: 'keys', windowMs: KEEP_MS };
    await story.call(this.#node, Op.SET_KEY_WINDOW, setKeyWindowRequest, window, emptyResponse);
    for (let i = 0; i < EVENT_COUNT; i++) {
      await this.#addSample();
      await this.#disturb();
      const seconds = this.#prng.pick([2, 2, 30, 300, ACCEPT_SECONDS]);
      this.#events.push(`run ${seconds} s`);
      await story.pass(seconds);
      await this.#checkYoungSamples();
    }
    await this.#checkThatAllExpires();
  }

  get #trueMs(): number {
    return WALL_START_MS + this.#story.scheduler.nowUs / 1000;
  }

  async #disturb(): Promise<void> {
    const prng = this.#prng;
    const kind = prng.pick([
      'step',
      'step',
      'correct',
      'sleep',
      'pause',
      'restart',
      'restart',
      'crash',
    ] as const);
    const ms = prng.pick([40_000, 3 * HOUR_MS, DAY_MS, 4 * DAY_MS, 6 * DAY_MS, 30 * DAY_MS]);
    this.#events.push(`${kind} ${ms} ms`);
    switch (kind) {
      case 'step':
        return this.#setError(this.#node.clock.wallErrorMs + (prng.chance(0.7) ? ms : -ms));
      case 'correct':
        return this.#setError(0);
      case 'sleep':
      case 'pause':
        return this.#suspend(ms, kind === 'sleep');
      case 'restart':
        return this.#restart(ms);
      case 'crash':
        await this.#story.pass(STORE_SECONDS);
        kill(this.#node);
        await this.#story.pass(ms / 1000);
        return this.#start();
    }
  }

  #setError(wantedMs: number): void {
    const { clock } = this.#node;
    const errorMs = Math.max(-ERROR_MS_MAX, Math.min(ERROR_MS_MAX, wantedMs));
    this.#events.push(`error ${errorMs} ms`);
    clock.jumpWall(errorMs - clock.wallErrorMs);
    this.#errorMsMax = Math.max(this.#errorMsMax, errorMs);
    this.#hasStepped = true;
  }

  /** The boot clock counts a sleep, but not the pause of a virtual machine. */
  async #suspend(ms: number, isSleep: boolean): Promise<void> {
    this.#node.pause(true);
    await this.#story.pass(ms / 1000);
    if (isSleep) this.#node.clock.addSleep(ms);
    else this.#hasStepped = true;
    this.#node.resume();
  }

  async #restart(downMs: number): Promise<void> {
    this.#node.stop();
    await this.#story.until(() => this.#node.process === null);
    await this.#story.pass(downMs / 1000);
    await this.#start();
  }

  async #start(): Promise<void> {
    this.#node.start();
    await this.#story.until(() => this.#node.listening);
    this.#hasStepped = false;
  }

  async #addSample(): Promise<void> {
    const [story, node] = [this.#story, this.#node];
    const [name, bornMs, wallMs] = [`sample-${this.#samples.length}`, this.#trueMs, node.clock.wallMs()];
    const { baseOffset: offset, appendTime } = await story.produce(node, 'records', name);
    const lagMs = wallMs - appendTime;
    this.#demand(this.#hasStepped || lagMs <= SLACK_MS, `the append time of ${name} is ${lagMs} ms early`);
    const leadMs = appendTime - this.#trueMs - this.#errorMsMax;
    this.#demand(leadMs <= SLACK_MS, `the append time of ${name} is ${leadMs} ms ahead of any clock`);
    await story.create(node, name);
    await story.call(node, Op.DELETE_LOG, deleteLogRequest, { log: name }, emptyResponse);
    this.#samples.push({ name, bornMs, offset, keyOffset: await this.#appendOnce(name) });
  }

  async #appendOnce(key: string): Promise<number> {
    const batch = buildBatch([{ value: key }]);
    const request = { log: 'keys', idempotencyKey: Buffer.from(key), expectedOffset: NONE, fence: 0, batch };
    const receipt = await this.#story.call(
      this.#node,
      Op.APPEND_ONCE,
      appendOnceRequest,
      request,
      produceResponse,
    );
    return receipt.baseOffset;
  }

  /** Asking for a key that has expired stores it again. */
  async #partsLeftOf({ name, offset, keyOffset }: Sample): Promise<string[]> {
    await this.#story.read(this.#node, 'records');
    const trash = this.#node.node!.replicas.trash.list(name, false);
    return [
      ...(replicaOn(this.#node, 'records')!.logStart <= offset ? ['record'] : []),
      ...((await this.#appendOnce(name)) === keyOffset ? ['key'] : []),
      ...(trash.some((log) => log.name === name) ? ['deleted log'] : []),
    ];
  }

  async #checkYoungSamples(): Promise<void> {
    for (const sample of this.#samples) {
      const ageMs = Math.round(this.#trueMs - sample.bornMs);
      if (ageMs >= KEEP_MS - SLACK_MS) continue;
      const left = await this.#partsLeftOf(sample);
      this.#demand(
        left.length === 3,
        `at the age of ${ageMs} ms, ${sample.name} has only [${left.join(', ')}]`,
      );
    }
  }

  async #checkThatAllExpires(): Promise<void> {
    this.#setError(0);
    // After a step back, the ages of new records stay uncertain for a second period.
    await this.#story.pass(2 * ACCEPT_SECONDS);
    await this.#restart(360 * DAY_MS);
    await this.#story.pass(ACCEPT_SECONDS);
    for (const sample of this.#samples) {
      const left = await this.#partsLeftOf(sample);
      this.#demand(left.length === 0, `after a year, ${sample.name} still has [${left.join(', ')}]`);
    }
  }

  #demand(holds: boolean, fault: string): void {
    demand(holds, 'clocks', () => `${fault}, after: ${this.#events.join('; ')}`);
  }
}

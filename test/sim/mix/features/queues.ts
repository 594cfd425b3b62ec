// An SQS queue and its dead-letter queue. Messages keep failing, and move tasks and `retry-dead` keep moving
// them back. Every acknowledged message must stay in one of the queues until a consumer deletes it.
import { buildBatch } from '../../../../src/wire/batch.ts';
import type { GroupChanges } from '../../../../src/wire/groups/group-settings.ts';
import {
  ATTEMPTS_MAX,
  contentOf,
  GROUP_BY_KEY,
  QUEUE_GROUP,
  Settle,
} from '../../../../src/wire/groups/groups.ts';
import { ANY_REQUEST } from '../../../../src/wire/idempotency.ts';
import { NONE } from '../../../../src/wire/limits.ts';
import { MoveAction } from '../../../../src/wire/groups/move-tasks.ts';
import * as ops from '../../../../src/wire/operations/groups.ts';
import { MOVE_TASKS } from '../../../../src/wire/operations/move-tasks.ts';
import { From } from '../../../../src/wire/ops.ts';
import type { Logs } from '../../../../src/wire/session/logs.ts';
import { demand } from '../../core/failure.ts';
import { fairnessOf } from '../../fair/settings.ts';
import type { Feature, Handoff, Mix } from '../mix.ts';
import type { Span } from '../timeline.ts';

const SOURCE = { log: 'orders', group: QUEUE_GROUP };

export class Queues implements Feature {
  readonly logs: string[];
  readonly handoff: Handoff = {
    target: SOURCE.log,
    prepare: () => this.#createDeadLetter(),
    appendToTarget: () => this.#send(),
    perform: () => this.#redriveAll(),
  };
  readonly #mix: Mix;
  readonly #dead: typeof SOURCE;
  readonly #flags: number;
  readonly #sent = new Map<string, Span>();
  readonly #deletions: { body: string; sentMs: number }[] = [];

  constructor(mix: Mix) {
    this.#mix = mix;
    // A backup starts in name order, so the dead-letter queue sorts before or after its source.
    this.#dead = { ...SOURCE, log: mix.prng.pick(['dead-orders', 'orders-dead']) };
    this.#flags = mix.prng.chance(0.3) ? GROUP_BY_KEY : 0;
    this.logs = [SOURCE.log, this.#dead.log];
  }

  async setUp(): Promise<void> {
    await this.#create(this.#dead.log, { maxAttempts: ATTEMPTS_MAX });
    await this.#create(SOURCE.log, { maxAttempts: 1, deadLog: this.#dead.log, sharesDeadLog: true });
  }

  start(): void {
    const mix = this.#mix;
    mix.whileFaulty(800, () => this.#send());
    mix.whileFaulty(2_000, () => this.#startMoveTask(mix.prng.pick([0, 2, 2, 3])));
    mix.whileFaulty(6_000, () => this.#retryDead());
    // With a slow consumer, a moved message stays in the source long enough for a backup to miss it.
    mix.forever(4_000, () => this.#receive());
  }

  async finish(): Promise<void> {
    const mix = this.#mix;
    while (!(await mix.retry((logs) => this.#isDrained(logs))).value) {
      await this.#startMoveTask(0);
      await mix.sleepUpTo(1_000);
    }
    const timeline = mix.timeline(SOURCE.log);
    const deletions = this.#deletions.filter(({ sentMs }) => timeline.mayBeKept(sentMs));
    const deleted = new Set(deletions.map(({ body }) => body));
    const lost = [...this.#sent].filter(([body, ack]) => timeline.isKept(ack) && !deleted.has(body));
    demand(
      lost.length === 0,
      'message lost',
      () => `nobody deleted ${lost.map(([body]) => body).join(', ')}`,
    );
  }

  async #create(log: string, redrive: GroupChanges): Promise<void> {
    const changes = {
      leaseMs: 2_000,
      delayMs: 0,
      maxDelayMs: 0,
      isolation: false,
      ...fairnessOf(this.#mix.stage),
      ...redrive,
    };
    const request = { ...SOURCE, log, flags: this.#flags, from: From.EARLIEST, value: 0, changes };
    await this.#mix.createLog(log);
    await this.#mix.retry((logs) => logs.invoke(ops.DEFINE_GROUP, request));
    await this.#mix.retry((logs) => logs.alter({ log }, { dropRead: true }));
  }

  async #send(): Promise<void> {
    const { prng, stage } = this.#mix;
    const body = `message-${this.#sent.size}`;
    // Large messages make drop-read delete segments while a backup is running.
    const headers: [string, Buffer][] = [['padding', Buffer.alloc(prng.pick([1, 1, 30_000]))]];
    const batch = buildBatch([{ key: `group-${prng.next(4)}`, value: body, headers }]);
    const batches = [{ idempotencyKey: Buffer.from(body), fingerprint: ANY_REQUEST, batch }];
    this.#sent.set(body, await this.#mix.retry((logs) => logs.appendOnce(SOURCE, batches)));
    stage.counters.recordsAcked++;
  }

  async #receive(): Promise<void> {
    const mix = this.#mix;
    const limits = { maxRecords: 30, maxBytes: 0, waitMs: 3_000, leaseMs: 0, isReceive: true };
    const { records } = (await mix.retry((logs) => logs.invoke(ops.CLAIM, { ...SOURCE, ...limits }))).value;
    const settlements = records.map(({ token, record, offset }) => {
      const body = String(contentOf(record)!.value);
      const deletes = !mix.isFaulty || mix.prng.chance(0.1);
      if (deletes) this.#deletions.push({ body, sentMs: mix.nowMs });
      mix.stage.say(`mix: ${body}@${offset} ${deletes ? 'is deleted' : 'fails'}`);
      return { token, action: deletes ? Settle.DONE : Settle.AGAIN, delayMs: NONE, error: '' };
    });
    if (records.length > 0) await mix.call((logs) => logs.invoke(ops.SETTLE, { ...SOURCE, settlements }));
  }

  async #startMoveTask(rate: number): Promise<void> {
    const request = { ...this.#dead, action: MoveAction.START, id: '', destination: '', rate };
    if (await this.#mix.call((logs) => logs.invoke(MOVE_TASKS, request))) this.#mix.note('move task');
  }

  #retryDead(): Promise<unknown> {
    return this.#mix.call((logs) => logs.invoke(ops.RETRY_DEAD, { ...SOURCE, maxRecords: 3 }));
  }

  async #createDeadLetter(): Promise<void> {
    while (!(await this.#hasDeadLetters())) {
      await this.#send();
      await this.#receive();
      await this.#mix.stage.sleep(1_000);
    }
  }

  async #redriveAll(): Promise<void> {
    const usesMoveTask = this.#mix.prng.chance(0.5);
    while (await this.#hasDeadLetters()) {
      await (usesMoveTask ? this.#startMoveTask(0) : this.#retryDead());
      await this.#mix.sleepUpTo(500);
    }
  }

  async #hasDeadLetters(): Promise<boolean> {
    const { value } = await this.#mix.retry((logs) => logs.invoke(ops.INSPECT_GROUPS, this.#dead));
    return value.groups[0]!.backlog > 0;
  }

  /** Inspects the source twice, because a message may move between the requests. */
  async #isDrained(logs: Logs): Promise<boolean> {
    const counts = [];
    for (const queue of [SOURCE, this.#dead, SOURCE]) {
      counts.push((await logs.invoke(ops.INSPECT_GROUPS, queue)).groups[0]!);
    }
    return counts.every(({ backlog }) => backlog === 0) && counts[0]!.nextOffset === counts[2]!.nextOffset;
  }
}

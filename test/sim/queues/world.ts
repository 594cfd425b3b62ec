// A simulation of an SQS queue and its dead-letter queue on one, three or five nodes, under faults. An operator
// keeps moving the dead messages back. When the faults end, moves alone must empty the dead-letter queue.
import { buildBatch } from '../../../src/wire/batch.ts';
import { ProtocolError } from '../../../src/wire/errors.ts';
import type { GroupChanges } from '../../../src/wire/groups/group-settings.ts';
import { ATTEMPTS_MAX, GROUP_BY_KEY, QUEUE_GROUP } from '../../../src/wire/groups/groups.ts';
import { ANY_REQUEST } from '../../../src/wire/idempotency.ts';
import type { GroupDetails } from '../../../src/wire/groups/jobs.ts';
import { MoveAction, MoveStatus } from '../../../src/wire/groups/move-tasks.ts';
import { DEFINE_GROUP, INSPECT_GROUPS, RETRY_DEAD } from '../../../src/wire/operations/groups.ts';
import { MOVE_TASKS } from '../../../src/wire/operations/move-tasks.ts';
import { From } from '../../../src/wire/ops.ts';
import type { Logs } from '../../../src/wire/session/logs.ts';
import { demand } from '../core/failure.ts';
import { App } from '../delivery/app.ts';
import { ADMIN, Installation, Stage } from '../delivery/stage.ts';
import { fairnessOf } from '../fair/settings.ts';
import type { WorldResult } from '../world.ts';
import { Consumer, type Shop } from './consumer.ts';
import { QueueHistory } from './history.ts';

const SOURCE = 'orders';
const DEAD = 'dead';
const MESSAGES_MAX = 300;
/** A call inside a node never returns if that node is killed. */
const CALL_MS_MAX = 5_000;

export class QueueWorld {
  readonly scheduler;
  readonly #stage: Stage;
  readonly #site: Installation;
  readonly #admin: App;
  readonly #shop: Shop;

  constructor(seed: number, lines: ((line: string) => void) | null) {
    const stage = new Stage(seed, lines);
    this.#stage = stage;
    this.scheduler = stage.scheduler;
    // A visibility timeout ends by the wall clock, so a wrong clock is allowed to end it early.
    this.#site = new Installation(stage, 'n', stage.prng.pick([1, 1, 3, 3, 3, 5]), ['clockJump']);
    this.#admin = new App(stage, 'admin', this.#site.nodes);
    this.#shop = { history: new QueueHistory(), isFifo: stage.prng.chance(0.5), isCalm: false };
  }

  run(): Promise<WorldResult> {
    return this.#stage.run(() => this.#play());
  }

  async #play(): Promise<void> {
    const [stage, site, shop] = [this.#stage, this.#site, this.#shop];
    site.start();
    await stage.finish(this.#createQueues(), () => 'the queues were not created');
    const busy = Promise.all([
      this.#send(),
      this.#redrive(),
      new Consumer(stage, site, 'inspector', DEAD, shop).inspect(),
    ]);
    for (const name of ['c1', 'c2', 'c3']) void new Consumer(stage, site, name, SOURCE, shop).work();
    site.beginFaults();
    await stage.pass(stage.options.seconds);

    site.heal();
    shop.isCalm = true;
    await stage.finish(busy, () => 'the sender and the operator did not stop');
    await stage.finish(this.#drain(), () => 'the queues did not drain');
    shop.history.finish();
  }

  async #createQueues(): Promise<void> {
    const { prng } = this.#stage;
    await this.#createQueue(DEAD, { maxAttempts: ATTEMPTS_MAX });
    await this.#createQueue(SOURCE, {
      maxAttempts: prng.pick([1, 2, 5]),
      deadLog: DEAD,
      sharesDeadLog: true,
    });
  }

  async #createQueue(log: string, redrive: GroupChanges): Promise<void> {
    await this.#admin.create(log);
    await this.#untilDone((logs) => logs.alter({ log }, { dropRead: true }));
    const leaseMs = this.#stage.prng.pick([300, 1_000, 3_000]);
    const changes = {
      leaseMs,
      delayMs: 0,
      maxDelayMs: 0,
      isolation: false,
      ...fairnessOf(this.#stage),
      ...redrive,
    };
    const flags = this.#shop.isFifo ? GROUP_BY_KEY : 0;
    const request = { log, group: QUEUE_GROUP, flags, from: From.EARLIEST, value: 0, changes };
    await this.#admin.get(DEFINE_GROUP.op, DEFINE_GROUP.request, request, DEFINE_GROUP.response);
  }

  async #send(): Promise<void> {
    const { prng, counters } = this.#stage;
    for (let number = 0; !this.#shop.isCalm && number < MESSAGES_MAX; number++) {
      const value = `${prng.chance(0.2) ? prng.pick(['poison', 'poison', 'slow']) : 'message'}-${number}`;
      const batch = buildBatch([{ key: `group-${prng.next(4)}`, value }]);
      const batches = [{ idempotencyKey: Buffer.from(value), fingerprint: ANY_REQUEST, batch }];
      await this.#untilDone((logs) => logs.appendOnce({ log: SOURCE }, batches));
      this.#shop.history.sent(value);
      counters.recordsAcked++;
      await this.#stage.sleep(prng.next(150));
    }
  }

  async #redrive(): Promise<void> {
    const { prng } = this.#stage;
    const retry = { log: SOURCE, group: QUEUE_GROUP, maxRecords: 0 };
    while (!this.#shop.isCalm) {
      await this.#stage.sleep(prng.next(500));
      if (prng.chance(0.4)) await this.#inNode((logs) => logs.invoke(RETRY_DEAD, retry));
      else await this.#startMoveTask(prng.pick([0, 0, 5]), prng.chance(0.3));
    }
  }

  /** Starts a task unless one is running. With `cancels`, a running task is canceled. */
  async #startMoveTask(rate: number, cancels: boolean): Promise<void> {
    const request = { log: DEAD, group: QUEUE_GROUP, id: '', destination: '', rate };
    const send = (action: (typeof MoveAction)[keyof typeof MoveAction], id = '') =>
      this.#inNode((logs) => logs.invoke(MOVE_TASKS, { ...request, action, id }));
    const [last] = (await send(MoveAction.LIST))?.tasks ?? [];
    demand(last?.status !== MoveStatus.FAILED, 'moves', () => `a move task has failed: ${last!.failure}`);
    if (last?.status !== MoveStatus.RUNNING) await send(MoveAction.START);
    else if (cancels) await send(MoveAction.CANCEL, last.id);
  }

  /** Calls the typed service of any node, as the SQS front does. Resolves with null if the call fails. */
  async #inNode<T>(call: (logs: Logs) => Promise<T>): Promise<T | null> {
    await this.#stage.sleep(10);
    const logs = this.#stage.prng.pick(this.#site.nodes).service?.open(ADMIN);
    if (logs === undefined) return null;
    const result = call(logs).then(
      (value) => value,
      (error: unknown) => {
        if (!(error instanceof ProtocolError)) throw error;
        this.#stage.say(`a call in a node gets ${error.code}: ${error.message}`);
        return null;
      },
    );
    return Promise.race([result.finally(() => logs.end()), this.#stage.sleep(CALL_MS_MAX).then(() => null)]);
  }

  async #untilDone(call: (logs: Logs) => Promise<unknown>): Promise<void> {
    while ((await this.#inNode(call)) === null) await this.#stage.sleep(50);
  }

  async #describe(log: string): Promise<GroupDetails> {
    const { op, request, response } = INSPECT_GROUPS;
    return (await this.#admin.get(op, request, { log, group: QUEUE_GROUP }, response)).groups[0]!;
  }

  /** The source is checked twice, because a message may move while the queues are being counted. */
  async #drain(): Promise<void> {
    for (;;) {
      const counts = [await this.#describe(SOURCE), await this.#describe(DEAD), await this.#describe(SOURCE)];
      if (counts.every(({ backlog }) => backlog === 0) && counts[0]!.nextOffset === counts[2]!.nextOffset)
        return;
      await this.#startMoveTask(0, false);
      await this.#stage.sleep(500);
    }
  }
}

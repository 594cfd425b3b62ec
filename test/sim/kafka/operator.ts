// The operator of one log, who uses the native protocol to create, fill, trim and replace it.
import { buildBatch } from '../../../src/wire/batch.ts';
import { DropRead } from '../../../src/wire/budget.ts';
import { ErrorCode } from '../../../src/wire/errors.ts';
import { NONE } from '../../../src/wire/limits.ts';
import * as messages from '../../../src/wire/messages.ts';
import { SET_BUDGET } from '../../../src/wire/operations/budget.ts';
import { Durability, Op } from '../../../src/wire/ops.ts';
import { DEFAULT_SETTINGS } from '../../../src/wire/session/logs.ts';
import { BUDGET_BYTES_MIN } from '../../../src/wire/streams/stream.ts';
import { App } from '../delivery/app.ts';
import type { Stage } from '../delivery/stage.ts';
import type { SimNode } from '../node/sim-node.ts';
import type { TopicPlan } from './plan.ts';

const NO_RESPONSE = { read: (): void => {} };
const FILLER = buildBatch([{ value: 'filler'.padEnd(60_000) }]);

export class Operator {
  readonly topic: TopicPlan;
  readonly app: App;
  /** The end of the latest replacement, or Infinity during one. */
  replacedMs = -Infinity;
  readonly #stage: Stage;
  readonly #nodeCount: number;

  constructor(stage: Stage, nodes: readonly SimNode[], topic: TopicPlan) {
    this.topic = topic;
    this.app = new App(stage, `operator-${topic.log}`, nodes);
    this.#stage = stage;
    this.#nodeCount = nodes.length;
  }

  /** With five nodes and three replicas, two nodes pass every request on. */
  async create(): Promise<void> {
    const { log, retainMs, isInterval, fillsUp } = this.topic;
    const durability = isInterval
      ? ({ durability: Durability.INTERVAL, intervalMs: 1_000 } as const)
      : ({ replication: this.#nodeCount === 5 ? 3 : 0 } as const);
    const request = { ...DEFAULT_SETTINGS, ...durability, log, retainMs };
    await this.app.insist(Op.CREATE_LOG, messages.createLogRequest, request, NO_RESPONSE, [
      ErrorCode.LOG_EXISTS,
    ]);
    if (fillsUp) await this.#setBudget(BUDGET_BYTES_MIN);
  }

  /** Does one of the things that the plan allows. */
  async step(): Promise<void> {
    const { prng } = this.#stage;
    const { log, fillsUp, isReplaced } = this.topic;
    if (isReplaced && prng.chance(0.02)) await this.#replace();
    if (!fillsUp) return;
    if (prng.chance(0.03)) {
      await this.app.call(
        Op.TRIM,
        messages.trimRequest,
        { log, offset: Number.MAX_SAFE_INTEGER },
        NO_RESPONSE,
      );
    } else {
      const request = { log, flags: 0, timeoutMs: 0, expectedOffset: NONE, fence: 0, batch: FILLER };
      await this.app.call(Op.PRODUCE, messages.produceRequest, request, NO_RESPONSE);
    }
  }

  /** Lets the log accept and keep all further records. */
  async removeLimits(): Promise<void> {
    const request = {
      log: this.topic.log,
      retainBytes: NONE,
      retainMs: 0,
      replication: 0,
      compressions: 0,
    } as const;
    await this.app.get(Op.ALTER_LOG, messages.alterLogRequest, request, NO_RESPONSE);
    await this.#setBudget(0);
  }

  async #replace(): Promise<void> {
    const { app } = this;
    const { log } = this.topic;
    const { logUid } = await app.get(
      Op.DESCRIBE_LOG,
      messages.describeLogRequest,
      { log },
      messages.describeLogResponse,
    );
    this.replacedMs = Infinity;
    const goneCodes = [ErrorCode.LOG_NOT_FOUND, ErrorCode.LOG_CHANGED];
    await app.insist(Op.DELETE_LOG, messages.deleteLogRequest, { log, logUid }, NO_RESPONSE, goneCodes);
    await this.create();
    this.replacedMs = this.#stage.nowMs;
    this.#stage.counters.ended('log replaced', 0);
  }

  async #setBudget(budgetBytes: number): Promise<void> {
    const request = { log: this.topic.log, budgetBytes, dropRead: DropRead.UNCHANGED };
    await this.app.get(SET_BUDGET.op, SET_BUDGET.request, request, NO_RESPONSE);
  }
}

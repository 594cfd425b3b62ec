// The operator of the compacted log: creates it, changes its retention time, and tries settings that would lose keys.
import { DropRead } from '../../../src/wire/budget.ts';
import { ErrorCode } from '../../../src/wire/errors.ts';
import { NONE } from '../../../src/wire/limits.ts';
import * as messages from '../../../src/wire/messages.ts';
import { SET_BUDGET } from '../../../src/wire/operations/budget.ts';
import {
  type CompactionDescription,
  DESCRIBE_COMPACTION,
  ENABLE_COMPACTION,
} from '../../../src/wire/operations/compaction.ts';
import { SET_KEY_INDEX } from '../../../src/wire/operations/keys.ts';
import { Op } from '../../../src/wire/ops.ts';
import { DEFAULT_SETTINGS } from '../../../src/wire/session/logs.ts';
import { BUDGET_BYTES_MIN } from '../../../src/wire/streams/stream.ts';
import { demand } from '../core/failure.ts';
import type { App } from '../delivery/app.ts';
import type { Context } from './context.ts';
import { LOG } from './plan.ts';

const NO_RESPONSE = { read: (): void => {} };
const UNCHANGED = { log: LOG, retainBytes: NONE, retainMs: NONE, replication: 0, compressions: 0 } as const;

export class Operator {
  readonly #context: Context;
  readonly #app: App;

  constructor(context: Context) {
    this.#context = context;
    this.#app = context.newApp('operator');
  }

  /** With five nodes and three replicas, two nodes pass every request on. */
  async createLog(): Promise<void> {
    const app = this.#app;
    const { nodeCount, bound } = this.#context.plan;
    const replication = nodeCount === 5 ? 3 : 0;
    const request = { ...DEFAULT_SETTINGS, log: LOG, compressions: 1, replication } as const;
    await app.insist(Op.CREATE_LOG, messages.createLogRequest, request, NO_RESPONSE, [ErrorCode.LOG_EXISTS]);
    await app.get(SET_KEY_INDEX.op, SET_KEY_INDEX.request, { log: LOG, enabled: 1 }, NO_RESPONSE);
    if (bound !== 'budget') return;
    const budget = { log: LOG, budgetBytes: BUDGET_BYTES_MIN, dropRead: DropRead.UNCHANGED };
    await app.get(SET_BUDGET.op, SET_BUDGET.request, budget, NO_RESPONSE);
  }

  async enable(): Promise<void> {
    const { op, request } = ENABLE_COMPACTION;
    await this.#app.get(
      op,
      request,
      { log: LOG, retainMs: this.#context.plan.retentionTimesMs[0]! },
      NO_RESPONSE,
    );
    this.#context.isCompacted = true;
  }

  async setRetention(retainMs: number): Promise<void> {
    await this.#app.get(Op.ALTER_LOG, messages.alterLogRequest, { ...UNCHANGED, retainMs }, NO_RESPONSE);
  }

  describe(): Promise<CompactionDescription> {
    const { op, request, response } = DESCRIBE_COMPACTION;
    return this.#app.get(op, request, { log: LOG }, response);
  }

  /** The log must be compacted. It may accept a size limit while it has no leader, but must then ignore it. */
  async tryToLoseKeys(): Promise<void> {
    const app = this.#app;
    const { stage, model } = this.#context;
    const trim = { log: LOG, offset: model.end };
    const dropRead = { log: LOG, budgetBytes: NONE, dropRead: DropRead.ON };
    const attempts = {
      trim: () => app.call(Op.TRIM, messages.trimRequest, trim, NO_RESPONSE),
      'drop-read': () => app.call(SET_BUDGET.op, SET_BUDGET.request, dropRead, NO_RESPONSE),
      'no key index': () =>
        app.call(SET_KEY_INDEX.op, SET_KEY_INDEX.request, { log: LOG, enabled: 0 }, NO_RESPONSE),
      'size limit': () =>
        app.call(Op.ALTER_LOG, messages.alterLogRequest, { ...UNCHANGED, retainBytes: 1 }, NO_RESPONSE),
    };
    const [name, attempt] = stage.prng.pick(Object.entries(attempts));
    const { ok } = await attempt();
    demand(!ok || name === 'size limit', 'refusal', () => `a compacted log has accepted "${name}"`);
  }
}

// The way from one process of the edge to a simulated hub. It stands in for src/upstream/sidelog.ts.
import type { CursorAnswer, CursorAppend, SidelogUpstream } from '../../../src/forward/upstream.ts';
import { ErrorCode } from '../../../src/wire/errors.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { Op } from '../../../src/wire/ops.ts';
import { appendOriginRequest, appendOriginResponse } from '../../../src/wire/origin.ts';
import type { SimProcess } from '../node/process.ts';
import { App } from './app.ts';
import type { Installation, Stage } from './stage.ts';

export const HUB_LOG = 'all-orders';
const TIMEOUT_US = 3_000_000;
const NO_BYTES = Buffer.alloc(0);

export class HubUpstream implements SidelogUpstream {
  readonly kind = 'sidelog';
  readonly #app: App;
  readonly #process: SimProcess;
  readonly #told: (cursor: number) => void;

  /** `told` hears of each cursor that the hub has vouched for. */
  constructor(stage: Stage, hub: Installation, process: SimProcess, told: (cursor: number) => void) {
    this.#app = new App(stage, `${process.name}>hub`, hub.nodes);
    this.#process = process;
    this.#told = told;
  }

  async identify(): Promise<string> {
    return (await this.#ask('nobody')).logUid.toString('hex');
  }

  async cursor(origin: string) {
    const { cursor, check } = await this.#ask(origin);
    this.#told(cursor);
    return cursor === NONE ? null : { next: cursor, check };
  }

  async append(move: CursorAppend): Promise<CursorAnswer> {
    const outcome = await this.#send({ ...move, expected: move.expected ?? NONE });
    if (outcome.ok) {
      this.#told(move.next);
      return { outcome: 'appended' };
    }
    const { code, error } = outcome;
    if (code === ErrorCode.BATCH_TOO_LARGE) return { outcome: 'refused', reason: error.message };
    if (code !== ErrorCode.CURSOR_MISMATCH) throw error;
    const { nextOffset: next, check = NO_BYTES } = error.detail;
    this.#told(next ?? NONE);
    return { outcome: 'mismatch', cursor: next === undefined ? null : { next, check } };
  }

  close(): void {
    this.#app.link.close();
  }

  async #ask(origin: string) {
    const outcome = await this.#send({
      origin,
      expected: NONE,
      next: NONE,
      check: NO_BYTES,
      batch: NO_BYTES,
    });
    if (!outcome.ok) throw outcome.error;
    return outcome.value;
  }

  /** A request that has timed out may still reach the hub, as it may over a real network. */
  #send(move: CursorAppend & { expected: number }) {
    const request = { log: HUB_LOG, ...move };
    const sent = this.#app.call(Op.APPEND_ORIGIN, appendOriginRequest, request, appendOriginResponse);
    return new Promise<Awaited<typeof sent>>((resolve, reject) => {
      this.#process.later(TIMEOUT_US, () => reject(new Error('the hub did not answer in time')));
      void sent.then((outcome) => {
        if (!outcome.ok && outcome.code !== ErrorCode.CURSOR_MISMATCH) this.#app.link.leave();
        this.#process.later(0, () => resolve(outcome));
      });
    });
  }
}

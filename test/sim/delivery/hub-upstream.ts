// The way from one process of the edge to a simulated hub. It stands in for src/features/forwards/targets/sidelog.ts.
import type { CursorAnswer, CursorAppend, SidelogUpstream } from '../../../src/features/forwards/upstream.ts';
import { batchCount } from '../../../src/wire/batch.ts';
import { ErrorCode } from '../../../src/wire/errors.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { Op } from '../../../src/wire/ops.ts';
import {
  appendOriginRequest,
  appendOriginResponse,
  LETTER_ORIGIN_SUFFIX,
} from '../../../src/wire/forwards/origin.ts';
import type { Prng } from '../../support/prng.ts';
import type { SimProcess } from '../node/process.ts';
import { App } from './app.ts';
import type { Installation, Stage } from './stage.ts';

export const HUB_LOG = 'all-orders';
const TIMEOUT_US = 3_000_000;
const NO_BYTES = Buffer.alloc(0);

/** What the world knows of the hub. */
export interface HubWatcher {
  /** The hub has vouched for this cursor of the log's records. */
  hubHas(cursor: number): void;
  /** Whether it refuses these records, as if one were too large. It takes their dead letters. */
  hubRefuses(from: number, to: number): boolean;
}

export class HubUpstream implements SidelogUpstream {
  readonly kind = 'sidelog';
  readonly #app: App;
  readonly #process: SimProcess;
  readonly #watcher: HubWatcher;
  readonly #prng: Prng;

  constructor(stage: Stage, hub: Pick<Installation, 'nodes'>, process: SimProcess, watcher: HubWatcher) {
    this.#app = new App(stage, `${process.name}>hub`, hub.nodes);
    this.#process = process;
    this.#watcher = watcher;
    this.#prng = stage.prng.fork();
  }

  async identify(): Promise<string> {
    return (await this.#ask('nobody')).logUid.toString('hex');
  }

  async cursor(origin: string) {
    const { cursor, check } = await this.#ask(origin);
    this.#report(origin, cursor);
    return cursor === NONE ? null : { next: cursor, check };
  }

  async append(move: CursorAppend): Promise<CursorAnswer> {
    const isLetter = move.origin.endsWith(LETTER_ORIGIN_SUFFIX);
    const hasRecords = move.batch.length > 0 && !isLetter;
    if (hasRecords && this.#watcher.hubRefuses(move.next - batchCount(move.batch, 0), move.next)) {
      await new Promise<void>((resolve) => this.#process.later(1000, resolve));
      return { outcome: 'refused', reason: 'the batch is too large' };
    }
    const outcome = await this.#send({ ...move, expected: move.expected ?? NONE });
    if (outcome.ok) {
      // Letters are so few that the faults of the network seldom hit one.
      if (isLetter && this.#prng.chance(0.2)) throw new Error('the connection was reset');
      this.#report(move.origin, move.next);
      return { outcome: 'appended' };
    }
    const { code, error } = outcome;
    if (code === ErrorCode.BATCH_TOO_LARGE) return { outcome: 'refused', reason: error.message };
    if (code !== ErrorCode.CURSOR_MISMATCH) throw error;
    const { nextOffset: next, check = NO_BYTES } = error.detail;
    this.#report(move.origin, next ?? NONE);
    return { outcome: 'mismatch', cursor: next === undefined ? null : { next, check } };
  }

  close(): void {
    this.#app.link.close();
  }

  #report(origin: string, cursor: number): void {
    if (!origin.endsWith(LETTER_ORIGIN_SUFFIX)) this.#watcher.hubHas(cursor);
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

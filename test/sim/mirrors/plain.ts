// The clients and checks of a plain log or a partition. The value of each record is its offset at the hub.
import type { Progress } from '../../../src/replica/modules/mirror.ts';
import { ErrorCode } from '../../../src/wire/errors.ts';
import { NONE } from '../../../src/wire/limits.ts';
import * as messages from '../../../src/wire/messages.ts';
import { Op } from '../../../src/wire/ops.ts';
import { demand } from '../core/failure.ts';
import type { App } from '../delivery/app.ts';
import type { Stage } from '../delivery/stage.ts';
import { appending } from './requests.ts';

const { produceRequest, produceResponse, getPositionRequest, getPositionResponse } = messages;

export class PlainLog {
  readonly log: string;
  end = 0;
  /** Set before the promotion is requested. */
  mayBePromoted = false;
  readonly #stage: Stage;
  readonly #hub: App;
  readonly #gateway: App;
  #trimmedTo = 0;
  /** The highest position that the hub's readers may have stored. */
  #readTo = 0;
  /** Each observed copy of a position, with `#readTo` at that time. */
  readonly #copies: [local: number, source: number][] = [];
  #ownPosition: number | null = null;
  #promotedEnd: number | null = null;

  constructor(stage: Stage, log: string, hub: App, gateway: App) {
    this.log = log;
    this.#stage = stage;
    this.#hub = hub;
    this.#gateway = gateway;
  }

  async write(): Promise<void> {
    const { log, end } = this;
    const { prng } = this.#stage;
    const size = prng.pick([1, 1, 100, 6000]);
    const records = Array.from({ length: prng.between(1, 9) }, (_, i) => ({
      value: String(end + i).padEnd(size),
    }));
    const request = appending(log, records, end);
    await this.#hub.insist(Op.PRODUCE, produceRequest, request, produceResponse, [ErrorCode.OFFSET_MISMATCH]);
    this.end += records.length;
    if (prng.chance(0.2)) {
      this.#readTo = prng.between(this.#readTo, this.end);
      for (const name of ['reader', 'shared']) await this.#put(this.#hub, name, this.#readTo);
    }
    if (!prng.chance(0.01)) return;
    this.#trimmedTo = end;
    await this.#hub.get(Op.TRIM, messages.trimRequest, { log, offset: end }, messages.trimResponse);
  }

  /** The append expects an impossible offset, so that it stores nothing even after a promotion. */
  async useLocally(): Promise<void> {
    const request = appending(this.log, [{ value: 'local' }], 2 ** 40);
    const outcome = await this.#gateway.call(Op.PRODUCE, produceRequest, request, produceResponse);
    const isAdmitted = outcome.ok || outcome.code === ErrorCode.OFFSET_MISMATCH;
    demand(this.mayBePromoted || !isAdmitted, 'mark', () => `${this.log} admits local appends`);
    const copied = await this.#position('reader');
    if (copied !== null) this.#copies.push([copied, this.#readTo]);
    const shared = await this.#position('shared');
    if (shared === null) return;
    if (this.#ownPosition === null) await this.#put(this.#gateway, 'shared', shared);
    this.#ownPosition ??= shared;
    // A promotion takes the source's value if that is ahead, and has changed later.
    const isTakenOver = this.mayBePromoted && shared > this.#ownPosition;
    if (isTakenOver) this.#copies.push([shared, this.#readTo]);
    demand(
      shared === this.#ownPosition || isTakenOver,
      'positions',
      () => `a copy replaced a local position with ${shared}`,
    );
  }

  async promoted(): Promise<void> {
    this.#promotedEnd = (await this.#gateway.readAll(this.log)).length;
  }

  async check({ next, lost }: Progress): Promise<void> {
    const offsets = (await this.#gateway.readAll(this.log)).map(({ value }) => Number(String(value)));
    this.#stage.counters.recordsRead += offsets.length;
    offsets.forEach((offset, i) => {
      const previous = offsets[i - 1] ?? -1;
      const isNext = offset === previous + 1 || (offset > previous && offset <= this.#trimmedTo);
      demand(isNext, 'records', () => `record ${offset} follows ${previous}`);
    });
    const { length } = offsets;
    demand(length + lost === next, 'records', () => `${length} stored and ${lost} lost, of ${next}`);
    demand(
      (this.#promotedEnd ?? length) === length,
      'promotion',
      () => 'records arrived after the promotion',
    );
    for (const [local, source] of this.#copies) {
      const isSafe = local === 0 || offsets[local - 1]! < source;
      demand(isSafe, 'positions', () => `the position ${source} became ${local}, which skips records`);
    }
  }

  async #position(name: string): Promise<number | null> {
    const request = { log: this.log, name };
    const found = await this.#gateway.call(Op.GET_POSITION, getPositionRequest, request, getPositionResponse);
    return found.ok ? found.value.offset : null;
  }

  async #put(app: App, name: string, offset: number): Promise<void> {
    const request = { log: this.log, name, offset, expected: NONE };
    await app.get(Op.PUT_POSITION, messages.putPositionRequest, request, messages.putPositionResponse);
  }
}

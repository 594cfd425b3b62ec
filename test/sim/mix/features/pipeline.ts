// An application that passes records between logs. It appends one record to each output log for every order, and then
// stores its position. After a restore or a takeover, no output log may end before that position.
import { buildBatch } from '../../../../src/wire/batch.ts';
import { ErrorCode } from '../../../../src/wire/errors.ts';
import { NONE } from '../../../../src/wire/limits.ts';
import type { Logs } from '../../../../src/wire/session/logs.ts';
import { NO_NOTE } from '../../../../src/wire/streams/stream.ts';
import { demand } from '../../core/failure.ts';
import { type Feature, ignore, type Mix } from '../mix.ts';

const INPUT = 'purchases';
/** A backup starts in name order, so the first of these is copied long before the input. */
const OUTPUTS = ['bills', 'receipts'];
const POSITION = 'billing';

export class Pipeline implements Feature {
  readonly logs = OUTPUTS;
  readonly #mix: Mix;

  constructor(mix: Mix) {
    this.#mix = mix;
  }

  async setUp(): Promise<void> {
    for (const log of [INPUT, ...OUTPUTS]) await this.#mix.createLog(log);
  }

  start(): void {
    this.#mix.whileFaulty(600, () => this.#mix.call((logs) => processOrder(logs)));
  }

  async finish(): Promise<void> {
    await this.#mix.retry((logs) => processOrder(logs));
  }
}

/** Uses one server, so a restore ends the call. A repeated call finds the records of the earlier one. */
async function processOrder(logs: Logs): Promise<void> {
  const stored = await logs.position({ log: INPUT }, POSITION).catch(ignore(ErrorCode.POSITION_NOT_FOUND));
  const done = stored ?? 0;
  for (const log of [INPUT, ...OUTPUTS]) {
    const { nextOffset } = await logs.confirmedState({ log });
    demand(nextOffset >= done, 'output lost', () => `${done} orders are done, but ${log} has ${nextOffset}`);
    const batch = buildBatch([{ value: `order-${done}` }]);
    if (nextOffset === done) await logs.append({ log }, { batch, note: NO_NOTE, expectedOffset: done });
  }
  await logs.putPosition({ log: INPUT }, POSITION, done + 1, NONE);
}

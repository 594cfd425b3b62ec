// Appends and reads the records of a takeover. Each value is unique, and names its writer and its offset there.
import { ErrorCode } from '../../../src/wire/errors.ts';
import * as messages from '../../../src/wire/messages.ts';
import { Op } from '../../../src/wire/ops.ts';
import type { Stage } from '../delivery/stage.ts';
import { appending, tryReadAll } from '../mirrors/requests.ts';
import type { Site } from './site.ts';

/** The only writer of a log on one site. */
export class Writer {
  readonly values: string[] = [];
  end: number;
  readonly #site: Site;
  readonly #log: string;

  constructor(site: Site, log: string, end = 0) {
    this.#site = site;
    this.#log = log;
    this.end = end;
  }

  async append(count: number): Promise<void> {
    const values = Array.from({ length: count }, (_, i) => `${this.#site.name}:${this.end + i}`);
    const request = appending(
      this.#log,
      values.map((value) => ({ value })),
      this.end,
    );
    const { produceRequest, produceResponse } = messages;
    await this.#site.app.insist(Op.PRODUCE, produceRequest, request, produceResponse, [
      ErrorCode.OFFSET_MISMATCH,
    ]);
    this.values.push(...values);
    this.end += count;
  }

  async trim(): Promise<void> {
    const request = { log: this.#log, offset: this.end };
    await this.#site.app.get(Op.TRIM, messages.trimRequest, request, messages.trimResponse);
  }
}

export const offsetOf = (value: string): number => Number(value.split(':')[1]);

export async function valuesOf(stage: Stage, { app }: Site, log: string): Promise<string[]> {
  for (; ; await stage.sleep(100)) {
    const records = await tryReadAll(app, log);
    if (records !== null) return records.map(({ value }) => String(value));
  }
}

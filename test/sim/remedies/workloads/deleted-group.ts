// A group that was deleted with a backlog. The next group of its name must skip no unfinished job, and must repeat a
// finished one only if an entry is erased.
import { ErrorCode } from '../../../../src/wire/errors.ts';
import { contentOf, Settle } from '../../../../src/wire/groups/groups.ts';
import { NONE } from '../../../../src/wire/limits.ts';
import {
  CLAIM,
  DEFINE_GROUP,
  DELETE_GROUP,
  INSPECT_GROUPS,
  SETTLE,
} from '../../../../src/wire/operations/groups.ts';
import { From } from '../../../../src/wire/ops.ts';
import { ignore } from '../../mix/mix.ts';
import type { Footprint } from '../loss.ts';
import type { Recorder } from '../recorder.ts';
import { append, countOf, create } from '../requests.ts';
import type { Client } from '../site.ts';
import type { Branch } from '../workload.ts';

export class DeletedGroup {
  readonly #names: { readonly log: string; readonly group: string };
  readonly #values: string[] = [];
  #deletion: Footprint = new Map();

  constructor(log: string) {
    this.#names = { log, group: 'report' };
  }

  async build(recorder: Recorder): Promise<void> {
    const { client } = recorder;
    const write = (): Promise<unknown> => {
      this.#values.push(recorder.newValue());
      return recorder.track(() => append(client, this.#names.log, { value: this.#values.at(-1)! }));
    };
    await create(client, this.#names.log);
    await recorder.track(() => this.#define(client));
    await recorder.shuffle(3, 5, [write]);
    await recorder.track(() => this.#finish(client, 2));
    this.#deletion = await recorder.track(() => client.invoke(DELETE_GROUP, this.#names));
    await recorder.shuffle(0, 3, [write]);
  }

  async resume({ site, client, loss, facts }: Branch): Promise<void> {
    const runs: string[] = [];
    // `cluster recover` deletes a log that has no intact entry.
    if (loss.log.name === this.#names.log) await create(client, this.#names.log);
    await this.#define(client).catch(ignore(ErrorCode.GROUP_EXISTS));
    await site.until('the recreated group finishes its backlog', async () => {
      runs.push(...(await this.#finish(client, 50)));
      return (await client.invoke(INSPECT_GROUPS, this.#names)).groups[0]!.backlog === 0;
    });
    for (const value of this.#values) {
      const count = countOf(runs, value);
      facts.add(`the run count of ${value} in the recreated group`, count, {
        records: count === 0 && loss.hasRecord(value),
        definitions: count === 1 && loss.erases(this.#deletion),
      });
    }
  }

  #define(client: Client): Promise<unknown> {
    const start = { from: From.EARLIEST, value: 0, isDefaultStart: true } as const;
    return client.invoke(DEFINE_GROUP, { ...this.#names, ...start, flags: 0, changes: {} });
  }

  /** Completes the available jobs, and returns their values. */
  async #finish(client: Client, maxRecords: number): Promise<string[]> {
    const claim = { ...this.#names, maxRecords, maxBytes: 0, waitMs: 100, leaseMs: 2_000 };
    const { records } = await client.invoke(CLAIM, claim);
    const settlements = records.map(({ token }) => ({
      token,
      action: Settle.DONE,
      delayMs: NONE,
      error: '',
    }));
    if (settlements.length > 0) await client.invoke(SETTLE, { ...this.#names, settlements });
    return records.map(({ record }) => String(contentOf(record)!.value));
  }
}

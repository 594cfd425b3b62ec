// A compacted log. Each key must keep the value of its last intact record, also after further passes.
import { keyedRecordAt } from '../../../../src/features/key-index/records.ts';
import { COMPACTION_TAIL } from '../../../../src/replica/modules/compaction/compaction-tail.ts';
import { COMPACTION } from '../../../../src/replica/modules/compaction/compaction.ts';
import type { AnyModule } from '../../../../src/replica/modules/module.ts';
import { RECORD_AGES } from '../../../../src/replica/modules/record-ages.ts';
import { FETCH_KEY_LAST, FETCH_KEY_LINEARIZABLE } from '../../../../src/wire/keys.ts';
import { DESCRIBE_COMPACTION } from '../../../../src/wire/operations/compaction.ts';
import { FETCH_KEY } from '../../../../src/wire/operations/keys.ts';
import type { Recorder } from '../recorder.ts';
import { alter, append, create, latestValue, readAll, stateOf } from '../requests.ts';
import type { Client, RemedySite } from '../site.ts';
import type { Branch, Workload } from '../workload.ts';

export const TABLE_KEYS = Array.from({ length: 12 }, (_, number) => `key-${number}`);

export class TableWorkload implements Workload {
  readonly log: string = 'table';
  readonly modules: readonly AnyModule[] = [COMPACTION, COMPACTION_TAIL, RECORD_AGES];

  async build(recorder: Recorder): Promise<void> {
    const { site, client, prng } = recorder;
    const write = (key: string, value: string | null): Promise<unknown> =>
      recorder.track(() => append(client, this.log, { key, value }));
    const update = (): Promise<unknown> =>
      write(prng.pick(TABLE_KEYS), prng.chance(0.25) ? null : recorder.newValue());
    await this.define(recorder);
    for (const key of TABLE_KEYS) await write(key, recorder.newValue());
    await recorder.shuffle(2, 8, [update]);
    await recorder.track(() => this.#compact(site));
    await recorder.shuffle(0, 16, [update]);
  }

  async runDegraded({ client }: RemedySite): Promise<void> {
    await append(client, this.log, { key: 'unused', value: null });
  }

  resume(branch: Branch): Promise<void> {
    return this.observe(branch, 'the remedy');
  }

  async probe(branch: Branch, value: string): Promise<void> {
    await append(branch.client, this.log, { key: 'probe', value });
    await this.#compact(branch.site);
    await this.observe(branch, value);
  }

  protected async define({ client }: Recorder): Promise<void> {
    await create(client, this.log);
    await alter(client, this.log, { compact: true, retainMs: 2_000 });
  }

  protected async observe({ client, loss, facts }: Branch, moment: string): Promise<void> {
    facts.add(`compaction after ${moment}`, (await stateOf(client, this.log)).compact);
    const records = await readAll(client, this.log);
    for (const key of [...TABLE_KEYS, 'probe']) {
      const value = latestValue(records, key);
      facts.add(`${key} after ${moment}`, value, { keys: loss.revertsKey(key, value) });
      facts.add(
        `the read of ${key} by key after ${moment} agrees`,
        (await this.#readKey(client, key)) === value,
      );
    }
  }

  async #readKey(client: Client, key: string): Promise<string | null> {
    const flags = FETCH_KEY_LAST | FETCH_KEY_LINEARIZABLE;
    const request = { log: this.log, key: Buffer.from(key), flags, from: 0, maxRecords: 0, maxBytes: 0 };
    const [found] = (await client.invoke(FETCH_KEY, request)).records;
    return found === undefined ? null : (keyedRecordAt(found.record, 0)!.value()?.toString() ?? null);
  }

  /** A tombstone forces a pass once it has expired. */
  async #compact(site: RemedySite): Promise<void> {
    const { log } = this;
    const offset = await append(site.client, log, { key: 'unused', value: null });
    let failure = '';
    await site.until(
      () => `compaction completes a pass (${failure})`,
      async () => {
        ({ failure } = await site.client.invoke(DESCRIBE_COMPACTION, { log }));
        return (await stateOf(site.client, log)).logStart > offset;
      },
    );
  }
}

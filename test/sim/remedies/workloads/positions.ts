// A plain log with positions, trims and a budget. At the end, retention must get past the damage.
import { ErrorCode } from '../../../../src/wire/errors.ts';
import { NONE } from '../../../../src/wire/limits.ts';
import { ignore } from '../../mix/mix.ts';
import type { Version } from '../loss.ts';
import type { Recorder } from '../recorder.ts';
import { alter, append, countOf, create, readAll, readValues, stateOf, TRIM } from '../requests.ts';
import type { Client } from '../site.ts';
import type { Branch, Workload } from '../workload.ts';

export class PositionWorkload implements Workload {
  readonly log = 'events';
  readonly modules = [];
  readonly #values: string[] = [];
  readonly #positions = new Map<string, Version<number>[]>([
    ['billing', []],
    ['search', []],
  ]);
  readonly #starts: Version<number>[] = [];
  readonly #budgets: Version<number>[] = [];

  async build(recorder: Recorder): Promise<void> {
    const { client, prng } = recorder;
    const { log } = this;
    const write = (): Promise<unknown> => {
      this.#values.push(recorder.newValue());
      return recorder.track(() => append(client, log, { value: this.#values.at(-1)! }));
    };
    const set = async (
      versions: Version<number>[],
      value: number,
      send: (value: number) => Promise<unknown>,
    ) => versions.push({ value, footprint: await recorder.track(() => send(value)) });
    const moves = [...this.#positions].map(
      ([name, versions]) =>
        () =>
          set(versions, prng.chance(0.15) ? NONE : this.#values.length, (offset) =>
            this.#move(client, name, offset),
          ),
    );
    await create(client, log);
    await recorder.shuffle(2, 6, [
      write,
      write,
      write,
      ...moves,
      () => set(this.#starts, this.#values.length >> 2, (offset) => client.invoke(TRIM, { log, offset })),
      () =>
        set(this.#budgets, (64 + this.#budgets.length) << 20, (budgetBytes) =>
          alter(client, log, { budgetBytes }),
        ),
    ]);
  }

  async resume({ client, loss, facts }: Branch): Promise<void> {
    const { log } = this;
    const { logStart, nextOffset, rules } = await stateOf(client, log);
    const isCandidate = (found: number, initial: number, versions: readonly Version<number>[]): boolean =>
      loss
        .candidates(initial, versions)
        .some((value) => found === (value === NONE ? NONE : Math.min(value, nextOffset)));
    facts.add('the end', nextOffset, { records: nextOffset >= loss.cutOffset });
    facts.add('the budget', rules.budgetBytes, {
      stream: loss.candidates(0, this.#budgets).includes(rules.budgetBytes),
    });
    const positions = await client.call((logs) => logs.positions({ log }));
    for (const [name, versions] of this.#positions) {
      const offset = positions.find((one) => one.name === name)?.offset ?? NONE;
      facts.add(`position ${name}`, offset, { positions: isCandidate(offset, NONE, versions) });
    }
    const records = await readAll(client, log);
    const startMin = loss.candidates(0, this.#starts)[0]!;
    for (const [offset, value] of this.#values.entries()) {
      const found = records.find((record) => record.offset === offset)?.value?.toString() ?? null;
      facts.add(`record ${offset}`, found, {
        records: found === null && loss.hasRecord(value),
        trims: found === value && logStart >= startMin,
      });
    }
  }

  async probe({ site, client, facts }: Branch, value: string): Promise<void> {
    const { log } = this;
    const offset = await append(client, log, { value });
    facts.add(`the count of ${value}`, countOf(await readValues(client, log), value));
    await this.#move(client, 'billing', offset);
    await alter(client, log, { retainMs: 1_000 });
    await site.until('retention trims the log', async () => (await stateOf(client, log)).logStart > offset);
  }

  #move(client: Client, name: string, offset: number): Promise<unknown> {
    const request = client.call((logs) => logs.putPosition({ log: this.log }, name, offset, NONE));
    return request.catch(ignore(ErrorCode.POSITION_NOT_FOUND));
  }
}

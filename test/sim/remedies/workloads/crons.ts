// Crons that are set, changed and deleted. Each must keep its last intact definition, and run once for each due time.
import { CRONS } from '../../../../src/replica/modules/schedules/crons.ts';
import { DELETE_CRON, LIST_CRONS, SET_CRON } from '../../../../src/wire/operations/cron.ts';
import { CronHeader } from '../../../../src/wire/schedules/cron.ts';
import { cronRequest, encoded } from '../../../features/cron/requests.ts';
import type { Version } from '../loss.ts';
import type { Recorder } from '../recorder.ts';
import { create, readAll, stateOf } from '../requests.ts';
import type { Client } from '../site.ts';
import type { Branch, Workload } from '../workload.ts';

const LOG = 'ticks';

export class CronWorkload implements Workload {
  readonly log = LOG;
  readonly modules = [CRONS];
  /** The intervals of each cron. 0 stands for a deletion. */
  readonly #crons = new Map<string, Version<number>[]>([
    ['report', []],
    ['cleanup', []],
  ]);

  async build(recorder: Recorder): Promise<void> {
    const { site, client, prng } = recorder;
    const changes = [...this.#crons].map(([name, versions]) => async () => {
      const value = versions.length === 1 && prng.chance(0.5) ? 0 : 1_000 * (versions.length + 2);
      versions.push({ value, footprint: await recorder.track(() => setCron(client, name, value)) });
    });
    const wait = (): Promise<unknown> => recorder.track(() => site.sleep(600));
    await create(client, LOG);
    await recorder.shuffle(1, 3, [...changes, wait, wait, wait]);
  }

  async resume({ client, loss, facts }: Branch): Promise<void> {
    const { crons } = await client.invoke(LIST_CRONS, { log: LOG, flags: 0, name: '', after: '' });
    for (const [name, versions] of this.#crons) {
      const everyMs = crons.find((cron) => cron.name === name)?.everyMs ?? 0;
      facts.add(`the interval of ${name}`, everyMs, {
        definitions: loss.candidates(0, versions).includes(everyMs),
      });
      if (everyMs === 0) await setCron(client, name, 3_000);
    }
  }

  async probe({ site, client, loss, facts }: Branch, value: string): Promise<void> {
    const { nextOffset } = await stateOf(client, LOG);
    await site.sleep(5_000);
    const records = await readAll(client, LOG);
    for (const name of this.#crons.keys()) {
      const runs = records.filter((record) => String(record.value) === name);
      const dueTimes = runs.map(({ headers }) => String(headers.find(([key]) => key === CronHeader.DUE)));
      const repeats = runs.length - new Set(dueTimes).size;
      facts.add(
        `a run of ${name} after ${value}`,
        runs.some(({ offset }) => offset >= nextOffset),
      );
      facts.add(`the repeat count of ${name} after ${value}`, repeats, {
        crons: repeats === 1 && loss.hitsModule(CRONS),
      });
    }
  }
}

function setCron(client: Client, name: string, everyMs: number): Promise<unknown> {
  if (everyMs === 0) return client.invoke(DELETE_CRON, { log: LOG, name });
  return client.invoke(SET_CRON, {
    ...cronRequest({ name, everyMs, record: encoded({ value: name }) }),
    log: LOG,
  });
}

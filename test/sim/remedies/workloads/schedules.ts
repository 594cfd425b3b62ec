// Scheduled records that are appended, canceled, debounced or still pending when their log or its hidden log is damaged.
import {
  CANCELED_KEYS,
  SCHEDULE_HISTORY,
} from '../../../../src/replica/modules/schedules/schedule-history.ts';
import { SCHEDULE } from '../../../../src/replica/modules/schedules/schedule.ts';
import { buildBatch } from '../../../../src/wire/batch.ts';
import { digestOf } from '../../../../src/wire/idempotency.ts';
import { NONE } from '../../../../src/wire/limits.ts';
import {
  CANCEL_SCHEDULED,
  LIST_SCHEDULED,
  RUN_SCHEDULED,
  SCHEDULE as SCHEDULE_RECORDS,
  STATISTICS_ONLY,
} from '../../../../src/wire/operations/schedules.ts';
import { SCHEDULE_AFTER } from '../../../../src/wire/schedules/schedules.ts';
import type { Version } from '../loss.ts';
import type { Recorder } from '../recorder.ts';
import { countOf, create, readValues } from '../requests.ts';
import type { Client, RemedySite } from '../site.ts';
import type { Branch, Workload } from '../workload.ts';

const LOG = 'reminders';
const HOUR_MS = 3_600_000;

export class ScheduleWorkload implements Workload {
  readonly log = LOG;
  readonly modules = [SCHEDULE, SCHEDULE_HISTORY, CANCELED_KEYS];
  /** Each footprint has the entries that appended, canceled or replaced the record. */
  readonly #records: (Version<string> & { readonly state: string })[] = [];
  /** The debounce keys. */
  readonly #bursts: string[] = [];

  async build(recorder: Recorder): Promise<void> {
    const { site, client } = recorder;
    const step = (state: string, end: (ids: number[]) => Promise<unknown>) => async () => {
      const value = recorder.newValue();
      const id = await schedule(client, LOG, value, HOUR_MS);
      this.#records.push({ value, state, footprint: await recorder.track(() => end([id])) });
    };
    const debounce = async (): Promise<void> => {
      const [value, last] = [recorder.newValue(), recorder.newValue()];
      const key = `burst ${this.#bursts.length}`;
      await recorder.track(() => schedule(client, LOG, value, HOUR_MS, key));
      const footprint = await recorder.track(() => schedule(client, LOG, last, HOUR_MS, key));
      this.#records.push({ value, state: 'replaced', footprint });
      this.#records.push({ value: last, state: 'debounced', footprint: new Map() });
      this.#bursts.push(key);
    };
    await create(client, LOG);
    await recorder.shuffle(3, 7, [
      step('pending', async () => {}),
      step('appended', (ids) => client.invoke(RUN_SCHEDULED, { log: LOG, ids }).then(() => site.sleep(200))),
      step('canceled', (ids) => client.invoke(CANCEL_SCHEDULED, { log: LOG, flags: 0, ids })),
      debounce,
    ]);
  }

  async resume({ site, client, loss, facts }: Branch): Promise<void> {
    const continued = this.#bursts.filter((_, i) => i % 2 === 0);
    for (const key of continued) await schedule(client, LOG, `<end of ${key}>`, HOUR_MS, key);
    const values = await deliverPending(site, LOG);
    for (const key of continued)
      facts.add(`the count of the end of ${key}`, countOf(values, `<end of ${key}>`));
    for (const { value, state, footprint } of this.#records) {
      const count = countOf(values, value);
      const isLost = count === 0 && loss.hasRecord(value);
      facts.add(`the count of the ${state} record ${value}`, count, {
        records: isLost && loss.log.name === LOG,
        'scheduled records': isLost || (count > 0 && loss.hits(footprint)),
      });
    }
  }

  async probe({ site, client, facts }: Branch, value: string): Promise<void> {
    const before = await readValues(client, LOG);
    await schedule(client, LOG, value, 300);
    facts.add(`the list of records after ${value}`, (await drain(site, LOG)).slice(before.length));
  }
}

/** Resolves with the record's id. */
export async function schedule(
  client: Client,
  log: string,
  value: string,
  time: number,
  debounceKey?: string,
): Promise<number> {
  const call = { maxWaitMs: NONE, caller: 0, sequence: 0, ageMs: 0 };
  const request = {
    log,
    flags: SCHEDULE_AFTER,
    time,
    idempotencyKey: digestOf(value),
    debounce: debounceKey === undefined ? undefined : { ...call, key: Buffer.from(debounceKey) },
    batch: buildBatch([{ value }]),
  };
  return (await client.invoke(SCHEDULE_RECORDS, request)).firstId;
}

/** Makes every pending record due, and resolves with the log's values. */
export async function deliverPending(site: RemedySite, log: string): Promise<string[]> {
  const { records } = await site.client.invoke(LIST_SCHEDULED, { log, ...STATISTICS_ONLY, maxRecords: 100 });
  if (records.length > 0) await site.client.invoke(RUN_SCHEDULED, { log, ids: records.map(({ id }) => id) });
  return drain(site, log);
}

async function drain(site: RemedySite, log: string): Promise<string[]> {
  let blocked = '';
  await site.until(
    () => `the due records are appended (${blocked})`,
    async () => {
      const statistics = await site.client.invoke(LIST_SCHEDULED, { log, ...STATISTICS_ONLY });
      blocked = statistics.blocked;
      return statistics.pending === 0;
    },
  );
  return readValues(site.client, log);
}

// Scheduled records that are already appended, canceled or still pending when their log or its hidden log is damaged.
import {
  CANCELED_KEYS,
  SCHEDULE_HISTORY,
} from '../../../../src/replica/modules/schedules/schedule-history.ts';
import { SCHEDULE } from '../../../../src/replica/modules/schedules/schedule.ts';
import { buildBatch } from '../../../../src/wire/batch.ts';
import { digestOf } from '../../../../src/wire/idempotency.ts';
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
  /** Each footprint has the entries that appended or canceled the record. */
  readonly #records: (Version<string> & { readonly state: string })[] = [];

  async build(recorder: Recorder): Promise<void> {
    const { site, client } = recorder;
    const step = (state: string, end: (ids: number[]) => Promise<unknown>) => async () => {
      const value = recorder.newValue();
      const id = await schedule(client, value, HOUR_MS);
      this.#records.push({ value, state, footprint: await recorder.track(() => end([id])) });
    };
    await create(client, LOG);
    await recorder.shuffle(3, 7, [
      step('pending', async () => {}),
      step('appended', (ids) => client.invoke(RUN_SCHEDULED, { log: LOG, ids }).then(() => site.sleep(200))),
      step('canceled', (ids) => client.invoke(CANCEL_SCHEDULED, { log: LOG, flags: 0, ids })),
    ]);
  }

  async resume({ site, client, loss, facts }: Branch): Promise<void> {
    const { records } = await client.invoke(LIST_SCHEDULED, {
      log: LOG,
      ...STATISTICS_ONLY,
      maxRecords: 100,
    });
    if (records.length > 0)
      await client.invoke(RUN_SCHEDULED, { log: LOG, ids: records.map(({ id }) => id) });
    const values = await drain(site);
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
    await schedule(client, value, 300);
    facts.add(`the list of records after ${value}`, (await drain(site)).slice(before.length));
  }
}

async function schedule(client: Client, value: string, time: number): Promise<number> {
  const request = {
    log: LOG,
    flags: SCHEDULE_AFTER,
    time,
    idempotencyKey: digestOf(value),
    batch: buildBatch([{ value }]),
  };
  return (await client.invoke(SCHEDULE_RECORDS, request)).firstId;
}

async function drain(site: RemedySite): Promise<string[]> {
  let blocked = '';
  await site.until(
    () => `the due records are appended (${blocked})`,
    async () => {
      const statistics = await site.client.invoke(LIST_SCHEDULED, { log: LOG, ...STATISTICS_ONLY });
      blocked = statistics.blocked;
      return statistics.pending === 0;
    },
  );
  return readValues(site.client, LOG);
}

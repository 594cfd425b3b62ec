// Scheduled records, of which some are delivered, canceled or still pending at a move. The promoted log must deliver every
// record that a wait has confirmed. After a planned move, it must deliver each exactly once, and none that was canceled.
import { buildBatch } from '../../../src/wire/batch.ts';
import { MIRROR_ROLE } from '../../../src/wire/operations/mirrors.ts';
import {
  CANCEL_SCHEDULED,
  LIST_SCHEDULED,
  RUN_SCHEDULED,
  SCHEDULE,
} from '../../../src/wire/operations/schedules.ts';
import { SCHEDULE_AFTER, ScheduledOutcome } from '../../../src/wire/schedules/schedules.ts';
import { demand } from '../core/failure.ts';
import type { Stage } from '../delivery/stage.ts';
import { invoke } from '../mirrors/requests.ts';
import { valuesOf } from './records.ts';
import type { Site } from './site.ts';

export const REMINDERS = 'reminders';
const YEAR_MS = 365 * 86_400_000;

export class Reminders {
  readonly #stage: Stage;
  #site: Site;
  #count = 0;
  /** The names that were scheduled at the current site, and those among them that were or may have been canceled. */
  #scheduled: string[] = [];
  readonly #canceled = new Set<string>();
  readonly #doubtful = new Set<string>();
  /** The number of `#scheduled` that the standby has confirmed. */
  #confirmed = 0;

  constructor(stage: Stage, hub: Site) {
    this.#stage = stage;
    this.#site = hub;
  }

  create(): Promise<unknown> {
    return this.#site.app.create(REMINDERS);
  }

  /** A large record makes the mirror's records lag, and lets the source compact its schedule log. */
  async step(): Promise<void> {
    const [{ app }, { prng }] = [this.#site, this.#stage];
    const name = `reminder-${this.#count++}`;
    const batch = buildBatch([{ value: name.padEnd(prng.pick([0, 0, 0, 30_000])) }]);
    const time = prng.pick([0, 0, prng.next(4_000), YEAR_MS]);
    const request = { log: REMINDERS, flags: SCHEDULE_AFTER, time, batch, idempotencyKey: Buffer.from(name) };
    const stored = await app.call(SCHEDULE.op, SCHEDULE.request, request, SCHEDULE.response);
    if (!stored.ok) return;
    if (prng.chance(0.25)) {
      this.#doubtful.add(name);
      const { outcomes } = await invoke(app, CANCEL_SCHEDULED, {
        log: REMINDERS,
        flags: 0,
        ids: [stored.value.firstId],
      });
      if (outcomes[0] === ScheduledOutcome.OK) this.#canceled.add(name);
    }
    this.#scheduled.push(name);
  }

  /** Makes one request of `log wait`, and resolves with whether the standby has everything. */
  async wait({ app }: Site): Promise<boolean> {
    const { length } = this.#scheduled;
    const request = { log: REMINDERS, promotes: 0, waitedMs: 0 } as const;
    const waited = await app.call(MIRROR_ROLE.op, MIRROR_ROLE.request, request, MIRROR_ROLE.response);
    if (!waited.ok || waited.value.lacks !== '') return false;
    this.#confirmed = length;
    return true;
  }

  /** Checks a promoted site, at which the clients then continue. A planned move follows a wait on a quiet log. */
  async moveTo(site: Site, isPlanned: boolean): Promise<void> {
    await deliverAll(this.#stage, site);
    const delivered = (await valuesOf(this.#stage, site, REMINDERS)).map((value) => value.trimEnd());
    const timesOf = (name: string): number => delivered.filter((other) => other === name).length;
    for (const name of this.#scheduled.slice(0, this.#confirmed)) {
      const times = timesOf(name);
      const isLost = times === 0 && !this.#doubtful.has(name);
      const isWrong = isLost || (times > 0 && this.#canceled.has(name)) || (isPlanned && times > 1);
      demand(!isWrong, 'scheduled records', () => `${site.name} has delivered ${name} ${times} times`);
    }
    [this.#site, this.#scheduled, this.#confirmed] = [site, [], 0];
  }
}

async function deliverAll(stage: Stage, { app }: Site): Promise<void> {
  for (; ; await stage.sleep(100)) {
    const request = { log: REMINDERS, afterDue: 0, afterId: 0, maxRecords: 100 };
    const { pending, records } = await invoke(app, LIST_SCHEDULED, request);
    if (pending === 0) return;
    if (records.length > 0)
      await invoke(app, RUN_SCHEDULED, { log: REMINDERS, ids: records.map(({ id }) => id) });
  }
}

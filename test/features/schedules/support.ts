// One simulated node with the log `jobs`, and its typed service.
import { buildBatch } from '../../../src/wire/batch.ts';
import { SCHEDULE_LOG_PREFIX } from '../../../src/wire/schedules/schedule-log.ts';
import { DEFAULT_SETTINGS } from '../../../src/wire/session/logs.ts';
import { ADMIN, Site } from '../forwards/edge.ts';
import { World } from '../../replica/support.ts';
import { schedulesOf } from './calls.ts';

export const JOBS = { log: 'jobs' };
export const MINUTE = 60_000;
export const YEAR = 365 * 24 * 60 * MINUTE;

export const batchOf = (values) => buildBatch([values].flat().map((value) => ({ value })));

export class Shop extends Site {
  static async start(options = {}, settings = {}) {
    const shop = new Shop();
    shop.world = await World.start(options);
    await shop.run(shop.logs.create('jobs', { ...DEFAULT_SETTINGS, ...settings }));
    return shop;
  }

  as(name) {
    return this.world.service.open({ ...ADMIN, name });
  }

  get schedules() {
    return schedulesOf(this.as('admin'));
  }

  get nowMs() {
    return this.world.clock.wall;
  }

  /** The schedule logs that are in use. */
  get hidden() {
    return this.world.node.directory.list(SCHEDULE_LOG_PREFIX);
  }

  /** `due` is a delay, or `{ at }`. */
  add(values, due, key = undefined, ref = JOBS) {
    const idempotencyKey = key === undefined ? undefined : Buffer.from(key);
    const when = typeof due === 'number' ? { afterMs: due } : due;
    return this.run(this.schedules.add(ref, { batch: batchOf(values), due: when, idempotencyKey }));
  }

  stats(ref = JOBS) {
    return this.run(this.schedules.stats(ref));
  }

  entered(log = 'jobs') {
    return this.values(log);
  }

  said(event) {
    return this.world.events.filter((told) => told.event === event).length;
  }
}

/** Resolves with the error that `work` must end with. */
export function refusalOf(work) {
  return work.then(
    () => Promise.reject(new Error('it was not refused')),
    (error) => error,
  );
}

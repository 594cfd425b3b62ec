// A log with the group `mail`, and shorthands that put its jobs into each state.
import * as assert from 'uvu/assert';
import { until } from '../../../support/sidecar.ts';

export const HOUR_MS = 3_600_000;

export const offsetsOf = (jobs) => jobs.map(({ offset }) => offset);
export const range = (count) => Array.from({ length: count }, (_, at) => at);

export function job(key, task = null, value = 'v') {
  return { key, value, headers: task === null ? [] : [['task', Buffer.from(task)]] };
}

export function errorOf(promise) {
  return promise.then(
    () => assert.unreachable('the call succeeded'),
    (error) => error,
  );
}

let logCount = 0;

export class Queue {
  constructor(client, log) {
    this.client = client;
    this.log = log;
    this.deadLog = `${log}.mail.dead`;
  }

  static async create(client, records, settings = {}, logSettings = {}) {
    const queue = new Queue(client, `jobs${++logCount}`);
    await client.logs.create(queue.log, logSettings);
    await queue.call('create', { leaseMs: HOUR_MS, ...settings });
    await queue.add(records);
    return queue;
  }

  /** Calls a method of `client.groups` for this group. */
  call(method, ...rest) {
    return this.client.groups[method](this.log, 'mail', ...rest);
  }

  async add(records) {
    for (let at = 0; at < records.length; at += 1_000) {
      await this.client.produce(this.log, records.slice(at, at + 1_000));
    }
  }

  claim(limit = 1) {
    return this.client.claim(this.log, 'mail', { limit, maxWaitMs: 20_000 });
  }

  /** Claims `count` jobs and settles them. Returns their offsets. */
  async work(count, settlementOf = (_offset) => ({})) {
    const offsets = [];
    while (offsets.length < count) {
      const jobs = await this.claim(Math.min(1_000, count - offsets.length));
      assert.ok(jobs.length > 0, 'a job is ready');
      const settlements = jobs.map(({ token, record }) => ({ token, ...settlementOf(record.offset) }));
      await this.client.settle(this.log, 'mail', settlements);
      offsets.push(...jobs.map(({ record }) => record.offset));
    }
    return offsets;
  }

  async fail(count, errorAt = (_offset) => 'failed') {
    const { dead } = await this.call('describe');
    const offsets = await this.work(count, (offset) => ({ action: 'dead', error: errorAt(offset) }));
    await until(async () => (await this.call('describe')).dead === dead + count, 120_000);
    return offsets;
  }

  async pages(search) {
    const pages = [await this.call('findJobs', search)];
    while (pages.at(-1).next !== null) {
      pages.push(await this.call('findJobs', { ...search, cursor: pages.at(-1).next }));
    }
    return pages;
  }

  async find(search = {}) {
    return (await this.pages(search)).flatMap(({ jobs }) => jobs);
  }

  async offsets(search = {}) {
    return offsetsOf(await this.find(search));
  }
}

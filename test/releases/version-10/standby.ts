// Mirrors that the release has created get a soft position, and their source's readers and scheduled records.
import * as assert from 'uvu/assert';
import type { Client } from '../../../src/client/client.ts';
import { readValues } from '../../support/clients.ts';
import { until } from '../../support/sidecar.ts';
import { current } from '../release.ts';
import { DAY_MS, type Deployment, type Feature, finishJob, WAIT_MS } from './feature.ts';

async function expectAtStandby({ standby }: Deployment, log: string, values: string[]): Promise<void> {
  const read = (): Promise<string[]> => standby.ask((client) => readValues(client, log));
  await until(async () => (await read().catch(() => [])).at(-1) === values.at(-1), WAIT_MS);
  assert.equal(await read(), values);
}

/** A drop-read log has a local reader, and a mirror without a position. */
export class MirrorSoftPosition implements Feature {
  readonly logs = ['feed'];
  readonly mirroredLogs = this.logs;
  readonly #values: string[] = [];

  async create({ client }: Deployment): Promise<void> {
    await client.logs.create('feed', { dropRead: true });
    await client.positions.put('feed', 'local', 0);
  }

  async useBeforeFinalize(deployment: Deployment): Promise<void> {
    await this.#append(deployment.client);
    await expectAtStandby(deployment, 'feed', this.#values);
    await deployment.client.positions.put('feed', 'local', this.#values.length);
  }

  async useAfterFinalize({ client }: Deployment): Promise<void> {
    // An idle mirror would ask for its soft position only after its long poll.
    await until(async () => {
      await this.#append(client);
      return (await client.positions.list('feed')).some(({ soft }) => soft);
    }, WAIT_MS);
  }

  async check(deployment: Deployment): Promise<void> {
    const { client, standby } = deployment;
    await standby.end('SIGKILL');
    await this.#append(client);
    await client.positions.put('feed', 'local', this.#values.length);
    await deployment.startStandby();
    await expectAtStandby(deployment, 'feed', this.#values);
    await until(async () => (await readValues(client, 'feed')).length === 0, WAIT_MS);
  }

  async #append(client: Client): Promise<void> {
    this.#values.push(`value ${this.#values.length}`);
    await client.produce('feed', { value: this.#values.at(-1)! });
  }
}

/** Each step appends two jobs and finishes one, and schedules a record. The standby is promoted at the end. */
export class Promotion implements Feature {
  readonly logs = ['events'];
  readonly mirroredLogs = this.logs;
  readonly #jobs: string[] = [];
  readonly #reminders: string[] = [];

  async create({ client }: Deployment): Promise<void> {
    await client.logs.create('events');
    await client.groups.create('events', 'ship', { maxAttempts: 7 });
    await client.cron.set('events', 'yearly', { value: 'tick' }, { everyMs: 365 * DAY_MS });
  }

  async useBeforeFinalize(deployment: Deployment): Promise<void> {
    const { client } = deployment;
    const step = this.#reminders.length;
    for (const value of [`job ${2 * step}`, `job ${2 * step + 1}`]) {
      this.#jobs.push(value);
      await client.produce('events', { value });
    }
    assert.is(await finishJob(client, 'events', 'ship'), this.#jobs[step]);
    await client.positions.put('events', 'audit', step);
    this.#reminders.push(`reminder ${step}`);
    await client.schedule('events', { value: `reminder ${step}` }, { afterMs: DAY_MS });
    await expectAtStandby(deployment, 'events', this.#jobs);
  }

  async useAfterFinalize(deployment: Deployment): Promise<void> {
    await this.useBeforeFinalize(deployment);
    await current.command(['log', 'wait', 'events', '--to', deployment.standby.address]);
  }

  async check({ standby }: Deployment): Promise<void> {
    const steps = this.#reminders.length;
    await current.command(['log', 'promote', 'events', '--to', standby.address]);
    await standby.ask(async (client) => {
      assert.is(await client.positions.get('events', 'audit'), steps - 1);
      assert.is((await client.groups.describe('events', 'ship')).maxAttempts, 7);
      assert.is(await finishJob(client, 'events', 'ship'), this.#jobs[steps]);
      assert.is((await client.cron.list('events'))[0]?.name, 'yearly');
      for (const { id } of (await client.schedules.list('events')).records) {
        await client.schedules.run('events', id);
      }
      await until(async () => (await client.schedules.describe('events')).pending === 0, WAIT_MS);
      assert.equal((await readValues(client, 'events')).sort(), [...this.#jobs, ...this.#reminders].sort());
    });
  }
}

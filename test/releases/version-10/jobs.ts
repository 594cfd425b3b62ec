// Deleted groups, debounced tasks, a task's own limit of attempts, and its hook for dead jobs.
import * as assert from 'uvu/assert';
import type { Client, Queue } from '../../../src/client/client.ts';
import { drain, failureOf } from '../../client/tasks/queues.ts';
import { until } from '../../support/sidecar.ts';
import { type Build, current } from '../release.ts';
import { DAY_MS, type Deployment, type Feature, finishJob, WAIT_MS } from './feature.ts';

export class DeletedGroups implements Feature {
  readonly logs = ['mail'];

  async create({ client }: Deployment): Promise<void> {
    await client.logs.create('mail');
    await client.produce('mail', [{ value: 'first' }, { value: 'second' }]);
  }

  async useBeforeFinalize({ client }: Deployment): Promise<void> {
    assert.is(await runOneJob(client), 'first');
  }

  useAfterFinalize(deployment: Deployment): Promise<void> {
    return this.useBeforeFinalize(deployment);
  }

  async check({ client }: Deployment): Promise<void> {
    assert.is(await runOneJob(client), 'second');
  }
}

async function runOneJob(client: Client): Promise<string> {
  await client.groups.create('mail', 'send');
  const value = await finishJob(client, 'mail', 'send');
  await client.groups.delete('mail', 'send');
  return value;
}

const DEBOUNCE = { debounce: { key: 'page', ms: DAY_MS } };

/** The application has the library of the leader's build. Only this build's has the limit and the hook. */
export class Tasks implements Feature {
  readonly logs = ['shop', 'shop.tasks.dead'];
  readonly #delayed: string[] = [];
  readonly #runs: string[] = [];
  readonly #failing: string[] = [];
  readonly #attempts: string[] = [];
  readonly #deaths = new Set<string>();

  create(deployment: Deployment): Promise<void> {
    // The hook covers the deaths after its first setup, which a server of the release accepts too.
    return this.#withApp(deployment, current, ({ queue }) => queue.setup());
  }

  async useBeforeFinalize(deployment: Deployment): Promise<void> {
    await this.#withApp(deployment, current, async ({ index }) => {
      assert.is((await failureOf(index.enqueue('refused', DEBOUNCE))).code, 'UNSUPPORTED_FEATURE');
    });
    await this.#withApp(deployment, deployment.leader, async ({ queue, index, charge }) => {
      const input = `input ${this.#delayed.length}`;
      this.#delayed.push(input);
      this.#failing.push(input);
      await index.enqueue(input, { afterMs: DAY_MS });
      await charge.enqueue(input);
      await drain(queue);
      const attempts = this.#attempts.filter((one) => one === input).length;
      assert.is(attempts, deployment.leader === current ? 1 : 2);
    });
  }

  useAfterFinalize(deployment: Deployment): Promise<void> {
    return this.#withApp(deployment, current, async ({ index }) => {
      for (const input of ['edit 1', 'edit 2']) await index.enqueue(input, DEBOUNCE);
    });
  }

  check(deployment: Deployment): Promise<void> {
    const { schedules } = deployment.client;
    return this.#withApp(deployment, current, async ({ queue, index }) => {
      await index.enqueue('edit 3', DEBOUNCE);
      const ids = (await schedules.list('shop')).records.map(({ id }) => id);
      await schedules.run('shop', ids);
      await until(async () => (await schedules.describe('shop')).pending === 0, WAIT_MS);
      await drain(queue);
      assert.equal(this.#runs.toSorted(), [...this.#delayed, 'edit 3'].sort());
      assert.equal([...this.#deaths].sort(), this.#failing.toSorted());
    });
  }

  async #withApp(
    { addresses }: Deployment,
    build: Build,
    use: (app: { queue: Queue; index: Task; charge: Task }) => Promise<unknown>,
  ): Promise<void> {
    const queue: Queue = new build.library.Queue('shop', {
      connection: addresses,
      maxAttempts: 2,
      delayMs: 0,
    });
    const onDead = (input: string): void => void this.#deaths.add(input);
    const index = queue.task('index', (input: string) => void this.#runs.push(input));
    const charge = queue.task(
      'charge',
      build === current ? { maxAttempts: 1, onDead } : {},
      (input: string) => {
        this.#attempts.push(input);
        throw new Error('declined');
      },
    );
    await use({ queue, index, charge }).finally(() => queue.close());
  }
}

interface Task {
  enqueue(input: string, options?: object): Promise<unknown>;
}

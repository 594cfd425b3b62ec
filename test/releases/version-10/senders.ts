// Deduplication: more idempotency keys than release 0.10 keeps, and more producers than a log remembers.
import { randomUUID } from 'node:crypto';
import * as assert from 'uvu/assert';
import type { Client } from '../../../src/client/client.ts';
import { PRODUCERS_MAX } from '../../../src/wire/limits.ts';
import { readValues } from '../../support/clients.ts';
import { current } from '../release.ts';
import { DAY_MS, type Deployment, type Feature, inBulk } from './feature.ts';

const KEYS_OF_RELEASE = 100_000;
/** The release evicts the oldest keys while it leads, but fewer than this number. */
const OLDEST_KEPT_KEY = 200;

export class IdempotencyKeys implements Feature {
  readonly logs = ['keyed'];
  #count = 0;

  async create({ client }: Deployment): Promise<void> {
    await client.logs.create('keyed');
    await client.logs.alter('keyed', { idempotencyWindowMs: DAY_MS });
    await this.#add(client, 2 * OLDEST_KEPT_KEY);
  }

  async useBeforeFinalize({ client, leader }: Deployment): Promise<void> {
    if (leader === current && this.#count < KEYS_OF_RELEASE) {
      await this.#add(client, KEYS_OF_RELEASE + 100 - this.#count);
      await this.#repeat(client, 0);
    }
    await this.#add(client, 1);
    await this.#repeat(client, OLDEST_KEPT_KEY);
    await this.#repeat(client, this.#count - 2);
  }

  useAfterFinalize({ client }: Deployment): Promise<void> {
    return this.#add(client, 2 * OLDEST_KEPT_KEY);
  }

  async check({ client }: Deployment): Promise<void> {
    await this.#repeat(client, OLDEST_KEPT_KEY);
    const values = await readValues(client, 'keyed');
    assert.equal([values.length, new Set(values).size], [this.#count, this.#count]);
  }

  async #add(client: Client, count: number): Promise<void> {
    await inBulk(this.#count, this.#count + count, (key) => appendWithKey(client, key));
    this.#count += count;
  }

  async #repeat(client: Client, key: number): Promise<void> {
    await appendWithKey(client, key);
    const { committedEnd } = await client.logs.describe('keyed');
    assert.is(committedEnd, this.#count, `the request with the key ${key} was stored twice`);
  }
}

function appendWithKey(client: Client, key: number): Promise<unknown> {
  return client.produce('keyed', { value: `${key}` }, { idempotencyKey: `key-${key}` });
}

/** `produce --resume` sends a growing file, while short-lived producers fill the log's table. */
export class EvictedProducers implements Feature {
  readonly logs = ['imported'];
  readonly #lines: string[] = [];
  #isFull = false;

  async create({ client }: Deployment): Promise<void> {
    await client.logs.create('imported');
  }

  async useBeforeFinalize(deployment: Deployment): Promise<void> {
    const fills = deployment.leader === current && !this.#isFull;
    // Below active version 10, a log evicts the least recently used producer, so the import must stay in use.
    for (const count of fills ? [PRODUCERS_MAX / 2, PRODUCERS_MAX / 2 + 10] : [10]) {
      await runShortLivedProducers(deployment.client, count);
      await this.#import(deployment);
    }
    this.#isFull ||= fills;
  }

  useAfterFinalize({ client }: Deployment): Promise<void> {
    return runShortLivedProducers(client, PRODUCERS_MAX + 10);
  }

  check(deployment: Deployment): Promise<void> {
    return this.#import(deployment);
  }

  async #import({ client, addresses }: Deployment): Promise<void> {
    this.#lines.push(`line ${this.#lines.length}`);
    const input = this.#lines.map((line) => `${line}\n`).join('');
    await current.command(['produce', 'imported', '--resume', 'lines.txt', '--to', addresses.join()], {
      input,
    });
    const values = await readValues(client, 'imported');
    assert.equal(
      values.filter((value) => value !== ''),
      this.#lines,
    );
  }
}

function runShortLivedProducers(client: Client, count: number): Promise<void> {
  return inBulk(0, count, async () => {
    const producer = client.producer('imported', { name: `python-${randomUUID()}` });
    producer.append({ value: '' });
    await producer.close();
  });
}

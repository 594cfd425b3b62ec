// Kafka's groups on a drop-read log, and a forward to Kafka.
import * as assert from 'uvu/assert';
import { KafkaCode } from '../../../src/kafka-wire/errors.ts';
import { LEAVE_GROUP } from '../../../src/kafka/requests/membership.ts';
import { kafkaFlags } from '../../features/forwards/kafka/flags.ts';
import { checksum, LOG, readAll, series } from '../../features/forwards/processes.ts';
import { KafkaClient } from '../../kafka/support/client.ts';
import { commit, committed, joinGroup, type Member } from '../../kafka/support/groups.ts';
import { readValues, withClient } from '../../support/clients.ts';
import { until } from '../../support/sidecar.ts';
import { type Deployment, type Feature, WAIT_MS } from './feature.ts';

/** The group `billing` continues from its offset in each step. The group `audit` joins, but does not commit. */
export class KafkaGroups implements Feature {
  readonly logs = ['clicks'];
  #end = 0;

  async create(deployment: Deployment): Promise<void> {
    await deployment.client.logs.create('clicks', { dropRead: true });
    await asMember(deployment, 'billing', (kafka, member) => commitAt(kafka, member, 0));
  }

  async useBeforeFinalize(deployment: Deployment): Promise<void> {
    await this.#appendAndRead(deployment, 'read');
    await untilEmpty(deployment);
  }

  useAfterFinalize(deployment: Deployment): Promise<void> {
    return this.#appendAndRead(deployment, 'unread');
  }

  async check(deployment: Deployment): Promise<void> {
    await this.#appendAndRead(deployment, 'unread too');
    assert.equal(await readValues(deployment.client, 'clicks'), ['unread', 'unread too']);
    await asMember(deployment, 'audit', (kafka, member) => commitAt(kafka, member, this.#end));
    await untilEmpty(deployment);
  }

  async #appendAndRead(deployment: Deployment, value: string): Promise<void> {
    await asMember(deployment, 'audit', (kafka) => expectOffset(kafka, 'audit', -1));
    await deployment.client.produce('clicks', { value });
    await asMember(deployment, 'billing', async (kafka, member) => {
      await expectOffset(kafka, 'billing', this.#end);
      await commitAt(kafka, member, ++this.#end);
    });
  }
}

async function untilEmpty({ client }: Deployment): Promise<void> {
  await until(async () => (await readValues(client, 'clicks')).length === 0, WAIT_MS);
}

async function expectOffset(kafka: KafkaClient, group: string, offset: number): Promise<void> {
  assert.equal(await committed(kafka, group, 'clicks'), { error: KafkaCode.NONE, offset });
}

async function commitAt(kafka: KafkaClient, member: Member, offset: number): Promise<void> {
  assert.is(await commit(kafka, member, 'clicks', offset), KafkaCode.NONE);
}

async function asMember(
  { addresses }: Deployment,
  group: string,
  use: (kafka: KafkaClient, member: Member) => Promise<void>,
): Promise<void> {
  const kafka = await KafkaClient.connect(addresses[0]!);
  try {
    // The request fails until the groups' log has a leader.
    const member = await until(() => joinGroup(kafka, group, ['clicks']).catch(() => null), WAIT_MS);
    await use(kafka, member);
    await kafka.call(LEAVE_GROUP, member);
  } finally {
    kafka.close();
  }
}

/** The forward is held before the upgrade is finalized, and the release runs without it. */
export class KafkaForward implements Feature {
  readonly logs = [LOG];
  readonly newFlags: readonly string[];
  readonly #target: { readonly address: string };
  #count = 0;

  /** `address` belongs to a server that accepts Kafka's protocol. */
  constructor(address: string) {
    this.#target = { address };
    this.newFlags = kafkaFlags(address, { keepTimes: true });
  }

  async create({ client }: Deployment): Promise<void> {
    await withClient(this.#target, ({ logs }) => logs.create(LOG));
    await client.logs.create(LOG);
  }

  async useBeforeFinalize(deployment: Deployment): Promise<void> {
    await this.#append(deployment);
    assert.equal(await readAll(this.#target), []);
  }

  useAfterFinalize(deployment: Deployment): Promise<void> {
    return this.#append(deployment);
  }

  async check(deployment: Deployment): Promise<void> {
    await this.#append(deployment);
    await until(async () => (await readAll(this.#target)).length >= this.#count, WAIT_MS);
    assert.is(checksum(await readAll(this.#target)), checksum(series('a', 0, this.#count)));
  }

  async #append({ client }: Deployment): Promise<void> {
    await client.produce(LOG, series('a', this.#count, this.#count + 10));
    this.#count += 10;
  }
}

// The load of Kafka's clients: an idempotent producer and a consumer group for each library. See logs.ts for the form.
import * as assert from 'uvu/assert';
import { Group } from '../../external/kafka/faults/consumers.ts';
import { TOPIC } from '../../external/kafka/faults/nodes.ts';
import { ProducerLoad } from '../../external/kafka/faults/producers.ts';
import { readAll } from '../../support/clients.ts';
import { Prng, testSeed } from '../../support/prng.ts';
import { until } from '../../support/sidecar.ts';
import { WAIT_MS } from './loops.ts';

const seed = testSeed('the mixed load of Kafka producers');

/** A group may read a record again after a restart, but never skips one. */
export async function kafkaClients({ loops, clients, addresses, onClose }, libraries) {
  await clients.old.logs.create(TOPIC);
  const load = new ProducerLoad(libraries, addresses, new Prng(seed));
  const groups = libraries.map((library) => new Group(library, [addresses]));
  const members = groups.flatMap((group) => group.members);
  const drivers = [...members, ...load.producers.map(({ driver }) => driver)];
  onClose.push(() => Promise.all(drivers.map((driver) => driver.end())));
  for (const producer of load.producers) {
    loops.watch(`the producer of ${producer.driver.name}`, () => {
      producer.driver.assertAlive();
      return producer.lastStored;
    });
  }
  for (const group of groups) loops.watch(`the group of ${group.name}`, () => group.highest);

  let finishing = null;
  return async (client) => {
    finishing ??= load.finish();
    await finishing;
    const records = await readAll(client, TOPIC);
    load.assertAllStored(records);
    for (const { name, offsets } of groups) {
      await until(async () => (await client.positions.get(TOPIC, name)) === records.length, WAIT_MS);
      await until(() => offsets.has(records.length - 1), WAIT_MS);
      assert.is(offsets.size, records.length, `${name} must not skip a record`);
    }
    for (const member of members) member.assertAlive();
  };
}

// A real broker passes the scenarios that the simulator's model of Kafka passes in scenarios.test.ts.
import { setTimeout as delay } from 'node:timers/promises';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { KafkaCluster } from '../../../../src/features/forwards/targets/kafka/cluster.ts';
import { parseAddress } from '../../../../src/text/units.ts';
import { endAll, until } from '../../../support/sidecar.ts';
import { hasKafka, RealKafka } from './real.ts';
import { play, SCENARIOS, type Subject } from './scenarios.ts';

const test = suite('kafka/forward/model');
/** Several times the interval of the broker's periodic checks. */
const CHECKS_MS = 1500;

async function realSubject(kafka: RealKafka, topic: string): Promise<Subject> {
  await kafka.createTopic(topic, 1);
  const route = { addresses: kafka.addresses.map(parseAddress), topic, timeoutMs: 30_000 };
  const client = new KafkaCluster({
    ...route,
    allowsPlaintext: false,
    isCompressed: false,
    tls: null,
    login: null,
  });
  return {
    client,
    async configure(name, value) {
      await kafka.configure(topic, { [name]: value });
      await until(async () => (await client.describe()).configs!.get(name) === value);
      await delay(CHECKS_MS);
    },
    async recreate() {
      const { topicId } = (await client.describe()).destination;
      await kafka.administer((admin) => admin.deleteTopics({ topics: [topic] }));
      await until(() =>
        client.describe().then(
          () => false,
          () => true,
        ),
      );
      await kafka.createTopic(topic, 1);
      assert.is.not((await client.describe()).destination.topicId, topicId);
    },
    check: () => delay(CHECKS_MS),
    values: async () => (await kafka.read(topic)).map(({ payload }) => payload),
  };
}

let kafka: RealKafka | undefined;
test.after(async () => {
  await kafka?.stop();
  await endAll();
});

for (const [at, [title, [scenario, ...expected]]] of Object.entries(SCENARIOS).entries()) {
  test(title, async () => {
    if (!hasKafka()) return;
    kafka ??= await RealKafka.start(1, { 'auto.create.topics.enable': false });
    assert.equal(await play(scenario, await realSubject(kafka, `topic-${at}`)), expected);
  });
}

test.run();

import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { ModelClient, ModelKafka } from '../../../sim/kafka-forward/model.ts';
import { play, SCENARIOS, type Subject } from './scenarios.ts';

const test = suite('kafka/forward/scenarios');

function modelSubject(): Subject {
  const kafka = new ModelKafka(1, Date.now);
  return {
    client: new ModelClient(kafka),
    configure: async (name, value) => void kafka.configs.set(name, value),
    recreate: async () => void kafka.recreateTopic(),
    check: async () => kafka.expireProducers(),
    values: async () => kafka.records.map(({ value }) => value),
  };
}

for (const [title, [scenario, ...expected]] of Object.entries(SCENARIOS)) {
  test(title, async () => assert.equal(await play(scenario, modelSubject()), expected));
}

test.run();

// Kafka's console tools.
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { home } from '../../../support/script-processes.mjs';

const MAIN_CLASSES = {
  topics: 'org.apache.kafka.tools.TopicCommand',
  'console-producer': 'org.apache.kafka.tools.ConsoleProducer',
  'console-consumer': 'org.apache.kafka.tools.consumer.ConsoleConsumer',
  'consumer-groups': 'org.apache.kafka.tools.consumer.group.ConsumerGroupCommand',
  'get-offsets': 'org.apache.kafka.tools.GetOffsetShell',
  configs: 'org.apache.kafka.tools.ConfigCommand',
  'delete-records': 'org.apache.kafka.tools.DeleteRecordsCommand',
  'log-dirs': 'org.apache.kafka.tools.LogDirsCommand',
  cluster: 'org.apache.kafka.tools.ClusterTool',
};

/**
 * Returns a function that runs a command line, in which TOPIC and GROUP stand for the scenario's names. The function
 * resolves with the output, which has the same placeholders and single spaces.
 */
function shellOf(t) {
  const client = t.startProcess();
  return async (line, input = '') => {
    const [tool, ...args] = line.replace('TOPIC', t.topic).replace('GROUP', t.group).split(' ');
    args.push('--bootstrap-server', t.server.address);
    const { output } = await client.call('tool', { mainClass: MAIN_CLASSES[tool], args, input });
    return output
      .replaceAll(t.group, 'GROUP')
      .replaceAll(t.topic, 'TOPIC')
      .replace(/[ \t]+/g, ' ');
  };
}

export const TOOL_SCENARIOS = {
  'kafka-topics and kafka-configs': {
    needs: 'tools',
    async run(t) {
      const sh = shellOf(t);
      assert.match(
        await sh('topics --create --topic TOPIC --config retention.ms=60000'),
        /Created topic TOPIC/,
      );
      await t.until('the topic is listed', async () => /^TOPIC$/m.test(await sh('topics --list')));
      const description = await sh('topics --describe --topic TOPIC');
      assert.match(description, /PartitionCount: 1 ReplicationFactor: 1 Configs: .*retention.ms=60000/);
      assert.match(description, /Partition: 0 Leader: \d Replicas: \d Isr: \d/);
      assert.match(await sh('configs --describe --topic TOPIC'), /retention.ms=60000/);
      assert.match(await sh('configs --describe --all --topic TOPIC'), /cleanup.policy=delete/);
      await sh('topics --delete --topic TOPIC');
      await t.until('the topic is not listed', async () => !/^TOPIC$/m.test(await sh('topics --list')));
    },
  },

  'the console producer and consumer, kafka-get-offsets and kafka-consumer-groups': {
    needs: 'tools',
    async run(t) {
      const sh = shellOf(t);
      const consume = (count) =>
        sh(`console-consumer --topic TOPIC --group GROUP --from-beginning --max-messages ${count}`);
      await t.setup.createTopic();
      await sh('console-producer --topic TOPIC --sync', 'a\nb\nc\n');
      assert.match(await sh('get-offsets --topic TOPIC'), /^TOPIC:0:3$/m);
      assert.match(await sh('get-offsets --topic TOPIC --time earliest'), /^TOPIC:0:0$/m);
      assert.match(await consume(2), /^a\nb\n/m);
      assert.match(await sh('consumer-groups --list'), /^GROUP$/m);
      assert.match(await sh('consumer-groups --describe --group GROUP'), /^GROUP TOPIC 0 2 3 1 -/m);
      const reset = await sh(
        'consumer-groups --reset-offsets --group GROUP --topic TOPIC --shift-by -1 --execute',
      );
      assert.match(reset, /^GROUP TOPIC 0 1/m);
      assert.match(await consume(2), /^b\nc\n/m);

      const member = t.client.join({ clientId: 'reader' });
      await t.untilMembers(1);
      assert.match(
        await sh('consumer-groups --describe --group GROUP --members'),
        /^GROUP \S+ \S+ reader 1/m,
      );
      assert.match(await sh('consumer-groups --describe --group GROUP --state'), / range Stable 1/);
      assert.match(
        await sh('consumer-groups --reset-offsets --group GROUP --all-topics --to-earliest --execute'),
        /inactive/,
      );
      await member.stop();
      assert.match(await sh('consumer-groups --delete --group GROUP'), /was successful/);
    },
  },

  'kafka-consumer-groups describes a group under KIP-848': {
    needs: 'tools',
    async run(t) {
      const sh = shellOf(t);
      await t.setup.createTopic();
      await t.setup.produce(['a']);
      t.client.join({ clientId: 'reader', protocol: 'consumer' });
      await t.untilPosition(1);
      assert.match(await sh('consumer-groups --list --type consumer'), /^GROUP Consumer/im);
      assert.match(
        await sh('consumer-groups --describe --group GROUP'),
        /^GROUP TOPIC 0 1 1 0 \S+ \S+ reader/m,
      );
      assert.match(await sh('consumer-groups --describe --group GROUP --state'), / Stable 1/);
    },
  },

  'kafka-configs changes the retention and the cleanup policy': {
    needs: 'tools',
    async run(t) {
      const sh = shellOf(t);
      const untilDescribed = (pattern) =>
        t.until(`the configs match ${pattern}`, async () =>
          pattern.test(await sh('configs --describe --topic TOPIC')),
        );
      await t.setup.createTopic();
      await sh('configs --alter --topic TOPIC --add-config retention.ms=60000');
      await untilDescribed(/retention.ms=60000/);
      await sh('configs --alter --topic TOPIC --delete-config retention.ms');
      await sh('configs --alter --topic TOPIC --add-config cleanup.policy=compact,delete.retention.ms=70000');
      await untilDescribed(
        /^(?!.*retention.ms=60000)(?=.*cleanup.policy=compact)(?=.*delete.retention.ms=70000)/s,
      );
    },
  },

  'kafka-consumer-groups lists by state and deletes offsets': {
    needs: 'tools',
    async run(t) {
      const sh = shellOf(t);
      await t.setup.createTopic();
      await t.setup.produce(['a']);
      await sh('consumer-groups --reset-offsets --group GROUP --topic TOPIC --to-latest --execute');
      assert.match(await sh('consumer-groups --list --state Empty'), /^GROUP Empty/m);
      assert.doesNotMatch(await sh('consumer-groups --list --state Stable'), /^GROUP Empty/m);
      assert.match(
        await sh('consumer-groups --delete-offsets --group GROUP --topic TOPIC'),
        /TOPIC 0 Successful/,
      );
      await t.untilPosition(-1);
    },
  },

  'kafka-get-offsets, kafka-log-dirs and kafka-cluster': {
    needs: 'tools',
    async run(t) {
      const sh = shellOf(t);
      await t.setup.createTopic();
      await t.setup.produce(['a']);
      assert.match(await sh('get-offsets --topic TOPIC --time max-timestamp'), /^TOPIC:0:0$/m);
      assert.match(await sh('log-dirs --describe --topic-list TOPIC'), /"partition":"TOPIC-0","size":[1-9]/);
      assert.match(await sh('cluster cluster-id'), /^Cluster ID: \S{22}$/m);
    },
  },

  'kafka-delete-records at the end of a batch': {
    needs: 'tools',
    expected: 2,
    run: (t) => deleteRecords(t, 2),
  },
  'kafka-delete-records inside a batch': { needs: 'tools', expected: 3, run: (t) => deleteRecords(t, 3) },

  'kafka-topics creates and grows a partitioned topic': {
    needs: 'tools',
    async run(t) {
      const sh = shellOf(t);
      const untilCount = (count) =>
        t.until(`the topic has ${count} partitions`, async () => {
          const ends = await sh('get-offsets --topic TOPIC').catch(() => '');
          return ends.match(/^TOPIC:\d+:\d+$/gm)?.length === count;
        });
      await sh('topics --create --topic TOPIC --partitions 3');
      await untilCount(3);
      await sh('topics --alter --topic TOPIC --partitions 5');
      await untilCount(5);
      const input = ['a', 'b', 'c', 'd', 'e', 'f'].map((key) => `${key}\t${key}\n`).join('');
      await sh('console-producer --topic TOPIC --sync --reader-property parse.key=true', input);
      const output = await sh('console-consumer --topic TOPIC --from-beginning --max-messages 6');
      assert.deepEqual(output.match(/^[a-f]$/gm).sort(), ['a', 'b', 'c', 'd', 'e', 'f']);
      const fewer = await sh('topics --alter --topic TOPIC --partitions 4').catch((error) => error.message);
      assert.match(fewer, /has 5 partition/);
    },
  },

  'kafka-topics adds a partition': {
    needs: 'tools',
    expected: '',
    async run(t) {
      await t.setup.createTopic();
      return shellOf(t)('topics --alter --topic TOPIC --partitions 2').catch((error) => error.message);
    },
  },
};

/** Returns the start of a topic with two batches of two records, after the deletion. */
async function deleteRecords(t, offset) {
  const file = join(home, `${t.topic}.json`);
  writeFileSync(file, JSON.stringify({ version: 1, partitions: [{ topic: t.topic, partition: 0, offset }] }));
  await t.setup.createTopic();
  await t.setup.produce(['a', 'b']);
  await t.setup.produce(['c', 'd']);
  const output = await shellOf(t)(`delete-records --offset-json-file ${file}`);
  return Number(/low_watermark: (\d+)/.exec(output)[1]);
}

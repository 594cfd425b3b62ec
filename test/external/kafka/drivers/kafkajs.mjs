// The driver for kafkajs. README.md describes the operations.
import { readFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { loadKafkajs } from '../programs.mjs';

const { Kafka, CompressionTypes, ConfigResourceTypes, Partitioners, logLevel } = loadKafkajs();
const EARLIEST = -2;
const LATEST = -1;
const LONG_TIMEOUTS = { connectionTimeout: 30_000, authenticationTimeout: 30_000 };

const producers = new Map();
const signals = new Map();
function signal(name) {
  if (!signals.has(name)) {
    const created = {};
    created.promise = new Promise((resolve) => Object.assign(created, { resolve }));
    signals.set(name, created);
  }
  return signals.get(name);
}

function kafkaOf({ address, clientId, ca, user, password }, timeouts = LONG_TIMEOUTS) {
  const security = ca && {
    ssl: { ca: readFileSync(ca) },
    sasl: { mechanism: 'plain', username: user, password },
  };
  return new Kafka({ brokers: [address], clientId, logLevel: logLevel.NOTHING, ...timeouts, ...security });
}

async function using(client, work) {
  try {
    await client.connect();
    return await work(client);
  } finally {
    await client.disconnect();
  }
}

const admin = (work) => (request) => using(kafkaOf(request).admin(), (client) => work(client, request));
const text = (bytes) => bytes?.toString() ?? null;

function recordOf(topic, { offset, key, value, headers, timestamp }) {
  const pairs = Object.entries(headers).flatMap(([name, all]) =>
    [all].flat().map((one) => [name, text(one)]),
  );
  return {
    topic,
    offset: Number(offset),
    key: text(key),
    value: text(value),
    headers: pairs,
    time: Number(timestamp),
  };
}

function messageOf({ key, value, headers, time }) {
  const byName = {};
  for (const [name, one] of headers) byName[name] = [...(byName[name] ?? []), one];
  return { key, value, headers: byName, timestamp: time };
}

/** Resolves with the error after which kafkajs does not restart the consumer. */
function finalCrashOf(consumer) {
  return new Promise((resolve) => {
    consumer.on(consumer.events.CRASH, ({ payload }) => payload.restart || resolve(payload.error));
  });
}

/** Runs a group member until `until` resolves. Rejects if kafkajs gives up. */
function runMember(request, eachMessage, until, afterStart = () => {}) {
  const { group, topics, sessionMs } = request;
  const options = { groupId: group, sessionTimeout: sessionMs, heartbeatInterval: 300, maxWaitTimeInMs: 300 };
  return using(kafkaOf(request).consumer({ ...options, allowAutoTopicCreation: false }), async (consumer) => {
    const crash = finalCrashOf(consumer);
    await consumer.subscribe({ topics, fromBeginning: request.fromBeginning ?? true });
    const running = consumer.run({ autoCommit: false, eachMessage: (one) => eachMessage(one, consumer) });
    afterStart(consumer);
    await running;
    const error = await Promise.race([until, crash]);
    if (error) throw error;
  });
}

function pause({ resumeOn }, emit) {
  emit({ paused: true });
  return signal(resumeOn).promise;
}

const operations = {
  signal: ({ name }) => signal(name).resolve(),

  produce(request, emit) {
    const { topic, records, codec, batchSize, idempotent, transactionalId } = request;
    const options = { idempotent, transactionalId, createPartitioner: Partitioners.DefaultPartitioner };
    return using(kafkaOf(request).producer(options), async (producer) => {
      if (transactionalId) return producer.transaction().then(() => []);
      const compression = codec === 'gzip' ? CompressionTypes.GZIP : CompressionTypes.None;
      // Each call of `send` makes one batch.
      const recordsPerBatch = request.resumeOn ? 1 : Math.ceil(batchSize / JSON.stringify(records[0]).length);
      const offsets = [];
      while (records.length > 0) {
        const messages = records.splice(0, recordsPerBatch).map(messageOf);
        const [{ baseOffset }] = await producer.send({ topic, compression, messages });
        offsets.push(...messages.map((_, i) => Number(baseOffset) + i));
        if (request.resumeOn) await pause(request, emit);
      }
      return offsets;
    });
  },

  // kafkajs cannot assign partitions, so it seeks as the only member of a group.
  async read(request) {
    const { topic, offset, count, id } = request;
    const records = [];
    const complete = signal(`read-${id}`);
    await runMember(
      { ...request, group: `${topic}-reader-${id}`, topics: [topic], sessionMs: 30_000 },
      ({ message }) => records.push(recordOf(topic, message)) === count && complete.resolve(),
      complete.promise,
      (consumer) => consumer.seek({ topic, partition: 0, offset: String(offset) }),
    );
    return records.slice(0, count);
  },

  consume(request, emit) {
    const reportRestarts = (consumer) =>
      consumer.on(
        consumer.events.CRASH,
        ({ payload }) => payload.restart && emit({ restart: payload.error.name }),
      );
    const eachMessage = async ({ topic, message }, consumer) => {
      emit({ record: recordOf(topic, message) });
      if (request.commitOn) await signal(request.commitOn).promise;
      const commit = consumer.commitOffsets([
        { topic, partition: 0, offset: String(Number(message.offset) + 1) },
      ]);
      emit({
        committed: await commit.then(
          () => true,
          () => false,
        ),
      });
    };
    return runMember(request, eachMessage, signal(request.stopOn).promise, reportRestarts);
  },

  async openProducer(request) {
    const producer = kafkaOf(request, {}).producer();
    await producer.connect();
    producers.set(request.topic, producer);
  },

  async send({ topic, key, value }) {
    const [{ partition }] = await producers.get(topic).send({ topic, messages: [{ key, value }] });
    return partition;
  },

  follow: (request, emit) =>
    using(kafkaOf(request, {}).consumer({ groupId: request.group }), async (consumer) => {
      const crash = finalCrashOf(consumer);
      await consumer.subscribe({ topics: request.topics, fromBeginning: true });
      await consumer.run({ eachMessage: ({ topic, message }) => emit({ record: recordOf(topic, message) }) });
      throw await crash;
    }),

  offset: admin(async (client, { topic, time }) => {
    if (time >= 0) return Number((await client.fetchTopicOffsetsByTimestamp(topic, time))[0].offset);
    const [{ low, high }] = await client.fetchTopicOffsets(topic);
    return Number({ [EARLIEST]: low, [LATEST]: high }[time]);
  }),
  createTopic: admin(async (client, { topic, partitions, configs }) => {
    const configEntries = Object.entries(configs).map(([name, value]) => ({ name, value }));
    const topics = [{ topic, numPartitions: partitions, replicationFactor: 1, configEntries }];
    // kafkajs turns TOPIC_ALREADY_EXISTS into `false`.
    if (!(await client.createTopics({ topics, waitForLeaders: false })))
      throw { code: 36, message: 'exists' };
  }),
  deleteTopic: admin((client, { topic }) => client.deleteTopics({ topics: [topic] })),
  listTopics: admin((client) => client.listTopics()),
  topicConfigs: admin(async (client, { topic }) => {
    const { resources } = await client.describeConfigs({
      resources: [{ type: ConfigResourceTypes.TOPIC, name: topic }],
    });
    return Object.fromEntries(resources[0].configEntries.map((one) => [one.configName, one.configValue]));
  }),
  listGroups: admin(async (client) => (await client.listGroups()).groups.map(({ groupId }) => groupId)),
  describeGroup: admin(async (client, { group }) => {
    const [{ state, members }] = (await client.describeGroups([group])).groups;
    return { state, members: members.map(({ memberId, clientId }) => ({ memberId, clientId })) };
  }),
  position: admin(async (client, { group, topic }) => {
    const [{ partitions }] = await client.fetchOffsets({ groupId: group, topics: [topic] });
    return Number(partitions[0].offset);
  }),
  // The first call commits -2, and the second replaces a negative offset with the start or the end.
  rewind: admin(async (client, { group, topic }) => {
    await client.resetOffsets({ groupId: group, topic, earliest: true });
    await client.fetchOffsets({ groupId: group, topics: [topic], resolveOffsets: true });
  }),
  deleteGroup: admin((client, { group }) => client.deleteGroups([group])),
};

/** kafkajs wraps a protocol error in several ways. */
function codeOf(error) {
  if (error === undefined) return null;
  if (error.name === 'KafkaJSSASLAuthenticationError') return 58;
  if (typeof error.code === 'number') return error.code;
  return codeOf(error.cause ?? error.errors?.[0] ?? error.groups?.[0]?.error);
}

for await (const line of createInterface({ input: process.stdin })) {
  const request = JSON.parse(line);
  const send = (fields) => console.log(JSON.stringify({ id: request.id, ...fields }));
  Promise.resolve(operations[request.op](request, (event) => send({ event }))).then(
    (result) => send({ result: result ?? null }),
    (error) => send({ error: { code: codeOf(error), message: error.message } }),
  );
}
process.exit();

// The kafkajs driver. drivers.ts describes its arguments, input and output.
const { createInterface } = require('node:readline');
const { Kafka, logLevel } = require('kafkajs');

const BATCH_RECORDS_MAX = 200;
/** An application that must not fail during a failover raises the default of five retries. */
const PATIENT = { retries: 1000, maxRetryTime: 1000 };

const [role, bootstrap, topic, ...rest] = process.argv.slice(2);
const common = { brokers: bootstrap.split(','), logLevel: logLevel.NOTHING };

async function produce(requestTimeoutMs, deliveryTimeoutMs) {
  // Kafkajs has no delivery timeout. It gives up after its retries, and then reuses the sequence numbers.
  const retry = Number(deliveryTimeoutMs) === 0 ? PATIENT : { retries: 1 };
  // The producer inherits `retry`. Its own option would not apply to reconnecting.
  const kafka = new Kafka({ ...common, retry, requestTimeout: Number(requestTimeoutMs) || undefined });
  let producer = null;
  const queue = [];

  async function send(messages) {
    try {
      producer ??= kafka.producer({ idempotent: true, maxInFlightRequests: 1 });
      await producer.connect();
      const [{ baseOffset }] = await producer.send({ topic, messages });
      for (const [i, { key }] of messages.entries())
        console.log('stored', key, baseOffset === '-1' ? baseOffset : String(Number(baseOffset) + i));
    } catch (error) {
      for (const { key } of messages) console.log('unknown', key, error.message);
      if (error.type !== 'OUT_OF_ORDER_SEQUENCE_NUMBER') return;
      // The producer would send the same sequence number forever.
      await producer.disconnect();
      producer = null;
    }
  }

  createInterface({ input: process.stdin }).on('line', (line) => {
    const [key, size] = line.split(' ');
    queue.push({ key, value: key.padEnd(Number(size), '.') });
  });
  console.log('ready');
  for (;;) {
    if (queue.length > 0) await send(queue.splice(0, BATCH_RECORDS_MAX));
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
}

async function consume(groupId, sessionTimeoutMs) {
  const consumer = new Kafka(common).consumer({
    groupId,
    sessionTimeout: Number(sessionTimeoutMs),
    heartbeatInterval: 1000,
    maxWaitTimeInMs: 500,
  });
  consumer.on(consumer.events.CRASH, ({ payload: { error, restart } }) =>
    console.log(restart ? 'error' : 'fatal', error.message),
  );
  await consumer.connect();
  await consumer.subscribe({ topic, fromBeginning: true });
  console.log('ready');
  await consumer.run({ eachMessage: async ({ message }) => console.log('read', message.offset) });
}

(role === 'produce' ? produce : consume)(...rest);

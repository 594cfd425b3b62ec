// A pull consumer of JetStream with explicit acks as a queue. Stream and consumer have three replicas, on
// servers named n0, n1 and n2. Producers talk to the stream's leader and workers to the consumer's.
import { createReplicated, NatsConnection } from '../nats.mjs';
import { dial, VALUE } from './line.mjs';

const STREAM = 'jobs';

export async function openQueue({ ports, group }) {
  const stream = { name: STREAM, num_replicas: 3, storage: 'file' };
  const port = await createReplicated(ports, `$JS.API.STREAM.CREATE.${STREAM}`, stream);
  const producer = new NatsConnection(dial(port));
  let workerPort;
  return {
    async append() {
      const [answer] = await producer.request(STREAM, VALUE);
      if (answer.includes('"error"')) throw new Error(answer);
    },
    async createGroup(isFromStart) {
      const config = {
        durable_name: group,
        ack_policy: 'explicit',
        deliver_policy: isFromStart ? 'all' : 'new',
      };
      const subject = `$JS.API.CONSUMER.CREATE.${STREAM}.${group}`;
      workerPort = await createReplicated(ports, subject, { stream_name: STREAM, config });
    },
    deleteGroup: () => producer.request(`$JS.API.CONSUMER.DELETE.${STREAM}.${group}`, ''),
    worker: () => openWorker(workerPort, group),
  };
}

function openWorker(port, group) {
  const worker = new NatsConnection(dial(port));
  return {
    claim(limit) {
      worker.publish(
        `$JS.API.CONSUMER.MSG.NEXT.${STREAM}.${group}`,
        `{"batch":${limit}}`,
        `${worker.inbox}.jobs`,
      );
      const subjects = [];
      return new Promise((resolve) => {
        worker.onDelivery = (subject) => subjects.push(subject) === limit && resolve(subjects);
      });
    },
    /** Acks are stored in order, so it is enough to have the last one confirmed. */
    settle(subjects) {
      for (const subject of subjects.slice(0, -1)) worker.publish(subject, '+ACK');
      return worker.request(subjects.at(-1), '+ACK');
    },
  };
}

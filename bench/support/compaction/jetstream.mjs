// One JetStream server for bench/compaction.mjs, whose stream keeps one message per subject. Only reads are timed, so
// the server loads without syncs.
import { freeAddress } from '../processes.mjs';
import { forEachConcurrently, openSocket, VALUE, versionOf, whenReady } from '../keys/data.mjs';
import { NatsConnection } from '../nats.mjs';
import { connectNats } from '../peer-libraries.mjs';

/** The library's default of 100 would make the reader wait for round trips. */
const PULL_MESSAGES = 10_000;

export class LatestMessages {
  #processes;
  #server;
  #connection;
  #library;
  #consumers = 0;

  static async start(processes, program) {
    const system = new LatestMessages();
    const port = (await freeAddress()).split(':')[1];
    const flags = ['-js', '-sd', processes.newFolder(), '-a', '127.0.0.1', '-p', port];
    system.label = `JetStream ${versionOf(program)}`;
    system.#processes = processes;
    system.#server = processes.start(program, flags);
    system.#connection = new NatsConnection(await whenReady(() => openSocket(port)));
    const stream = { name: 's', subjects: ['e.>'], storage: 'file', max_msgs_per_subject: 1 };
    await whenReady(() => system.#request('$JS.API.STREAM.CREATE.s', JSON.stringify(stream)));
    system.#library = await connectNats(port);
    return system;
  }

  load(batches) {
    return forEachConcurrently(batches, 20, (keys) => {
      for (const key of keys.slice(0, -1)) this.#connection.publish(`e.${key}`, VALUE);
      return this.#request(`e.${keys.at(-1)}`, VALUE);
    });
  }

  /** Reads `count` messages through the library's ordered consumer, and resolves with the number of keys. */
  async readWithLibrary(count) {
    const consumer = await this.#library.client.consumers.get('s');
    const table = new Map();
    let left = count;
    for await (const message of await consumer.consume({ max_messages: PULL_MESSAGES })) {
      table.set(message.subject, message.data);
      if (--left === 0) break;
    }
    return table.size;
  }

  /** Reads `count` messages through a push consumer without acks, and resolves with the number of keys. */
  async readWithMinimalClient(count) {
    const connection = this.#connection;
    const table = new Map();
    const delivered = new Promise((resolve) => {
      let left = count;
      connection.onDelivery = (_reply, subject, buffer, start, end) => {
        table.set(subject, buffer.subarray(start, end));
        if (--left === 0) resolve();
      };
    });
    const deliver_subject = `table${++this.#consumers}`;
    connection.subscribe(deliver_subject);
    const config = { deliver_subject, ack_policy: 'none', mem_storage: true, num_replicas: 1 };
    await this.#request('$JS.API.CONSUMER.CREATE.s', JSON.stringify({ stream_name: 's', config }));
    await delivered;
    return table.size;
  }

  async #request(subject, body) {
    const [reply] = await this.#connection.request(subject, body);
    const { error } = JSON.parse(reply);
    if (error !== undefined) throw new Error(error.description);
  }

  async end() {
    this.#connection.close();
    await this.#library.close();
    await this.#processes.stop(this.#server);
  }
}

// What a scenario works with: the client under test, a second client that prepares and inspects the server, and names
// that no other scenario uses.
import { setTimeout as sleep } from 'node:timers/promises';
import { ClientError } from './drivers/driver.mjs';
import { RawDriver } from './drivers/raw.mjs';

const POLL_EVERY_MS = 200;
/** A member that waits for this session timeout exceeds the time limit of its scenario. */
export const LONG_SESSION_MS = 200_000;

const DEFAULTS = {
  produce: { codec: 'none', idempotent: false, batchSize: 1_000_000, transactionalId: '', resumeOn: '' },
  consume: {
    sessionMs: LONG_SESSION_MS,
    cooperative: false,
    protocol: 'classic',
    assignor: '',
    commitOn: '',
  },
  createTopic: { partitions: 1, configs: {} },
};

let nameCount = 0;

export const range = (from, to) => Array.from({ length: to - from }, (_, i) => from + i);

/** Completes a record. A string stands for a record with only a value. */
export function recordOf(given) {
  return {
    key: null,
    headers: [],
    time: Date.now(),
    ...(typeof given === 'string' ? { value: given } : given),
  };
}

/** Resolves with 'ok', with Kafka's error code, or with the client's message if it hides the code. */
export async function outcomeOf(promise) {
  try {
    await promise;
    return 'ok';
  } catch (error) {
    if (error instanceof ClientError) return error.code ?? error.message;
    throw error;
  }
}

/** A driver, together with the address and the credentials that it uses. */
class Client {
  constructor(context, driver, connection) {
    this.context = context;
    this.driver = driver;
    this.connection = { clientId: 'test', ca: '', ...connection };
  }

  /** Returns a client with other connection settings. */
  with(connection) {
    return new Client(this.context, this.driver, { ...this.connection, ...connection });
  }

  call(op, fields = {}, onEvent = undefined) {
    const { topic, group } = this.context;
    this.context.lastStep = op;
    return this.driver.call({ op, topic, group, ...this.connection, ...DEFAULTS[op], ...fields }, onEvent);
  }

  produce(records, fields = {}) {
    return this.call('produce', { records: records.map(recordOf), ...fields });
  }

  /** Creates a topic, and waits until the topic has a leader, which Kafka elects after its response. */
  async createTopic(fields = {}) {
    await this.call('createTopic', fields);
    const hasLeader = async () => (await this.call('end', fields)) !== null;
    await this.context.until('the topic has a leader', hasLeader);
  }

  async recreateTopic() {
    await this.call('deleteTopic');
    await this.context.until('the topic is gone', async () => (await this.call('end')) === null);
    await this.createTopic();
  }

  /** Starts a group member. Kafka's range assignor prefers the member with the lowest `clientId`. */
  join(fields = {}) {
    const stopOn = `stop-${++nameCount}`;
    const member = { values: [], commits: [], restarts: [], isRunning: true };
    const onEvent = ({ record, restart, committed }) => {
      if (record) member.values.push(record.value);
      else if (restart) member.restarts.push(restart);
      else member.commits.push(committed);
    };
    member.ended = this.call('consume', { topics: [this.context.topic], stopOn, ...fields }, onEvent);
    member.ended
      .catch((error) => Object.assign(member, { error }))
      .finally(() => Object.assign(member, { isRunning: false }));
    member.stop = () => Promise.all([this.call('signal', { name: stopOn }), member.ended]);
    member.receives = (value) =>
      this.context.until(`a member receives ${value}`, () => {
        if (member.error) throw member.error;
        return member.values.includes(value);
      });
    this.context.members.push(member);
    return member;
  }
}

export class Context {
  members = [];
  /** The latest operation or wait, for the report of a timeout. */
  lastStep = '';
  #cleanups = [];
  #isClosed = false;
  #startDriver;

  constructor({ server, clientName, startDriver, driver, newerNode }) {
    this.server = server;
    this.clientName = clientName;
    this.newerNode = newerNode;
    this.topic = `${clientName}-${++nameCount}`;
    this.group = `${this.topic}-group`;
    this.client = new Client(this, driver, { address: server.address });
    this.setup = new Client(this, new RawDriver(), { address: server.address });
    this.#startDriver = startDriver;
  }

  /** Starts the client under test in a process of its own, which the scenario can kill or freeze. */
  startProcess() {
    const driver = this.#startDriver();
    this.onClose(() => driver.kill());
    return new Client(this, driver, this.client.connection);
  }

  /** Directs both clients to a server that only this scenario uses. */
  useServer(server) {
    this.onClose(server.stop);
    this.client = this.client.with({ address: server.address });
    this.setup = this.setup.with({ address: server.address });
    return server;
  }

  /** Sends a request to sidelog's HTTP API, for the scenario's log. */
  async http(method, path = '', body = undefined) {
    const url = `http://${this.client.connection.address}/v1/logs/${this.topic}${path}`;
    const headers = { 'content-type': 'application/json' };
    const response = await fetch(url, { method, headers, body: JSON.stringify(body) });
    if (!response.ok) throw new Error(`${method} ${url}: ${await response.text()}`);
    return response.status === 204 ? null : response.json();
  }

  async until(description, holds) {
    while (!(await holds())) {
      if (this.#isClosed) throw new Error('the scenario has ended');
      this.lastStep = `the wait until ${description}`;
      await sleep(POLL_EVERY_MS);
    }
  }

  untilPosition(offset, fields = {}) {
    return this.until(
      `the position is ${offset}`,
      async () => (await this.setup.call('position', fields)) === offset,
    );
  }

  /** Returns the id of the group's only member. */
  async memberId() {
    await this.untilMembers(1);
    return (await this.setup.call('describeGroup')).members[0].memberId;
  }

  untilMembers(count) {
    return this.until(`the group has ${count} members`, async () => {
      const { state, members } = await this.setup.call('describeGroup');
      return state === 'Stable' && members.length === count;
    });
  }

  onClose(cleanup) {
    this.#cleanups.push(cleanup);
  }

  async close() {
    this.#isClosed = true;
    // A member of a killed process cannot respond, so nothing waits for the members.
    for (const member of this.members) if (member.isRunning) member.stop().catch(() => {});
    await Promise.all(this.#cleanups.map((cleanup) => cleanup()));
  }
}

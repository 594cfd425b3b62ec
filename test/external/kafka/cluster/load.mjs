// Producers and consumer groups that have one bootstrap address and the default settings of their libraries.
import { setTimeout as sleep } from 'node:timers/promises';
import { CLIENTS } from '../clients.mjs';
import { ClientError } from '../drivers/driver.mjs';
import { PARTITIONS } from './clusters.mjs';
import { until } from './until.mjs';

export const CLIENT_NAMES = [
  'java-3.9',
  'java',
  'confluent-kafka',
  'aiokafka',
  'kafkajs',
  'franz-go',
  'sarama',
];
const SEND_EVERY_MS = 500;

export async function buildDrivers(names) {
  for (const build of new Set(names.map((name) => CLIENTS[name].build))) await build?.();
}

/** Returns when the last partition had its first event for a record sent after `sinceMs`, or else null. */
function resumedAt(events, sinceMs) {
  const firsts = PARTITIONS.map((partition) =>
    events.find(({ record }) => record.partition === partition && record.sentMs > sinceMs),
  );
  return firsts.includes(undefined) ? null : Math.max(...firsts.map(({ atMs }) => atMs));
}

/** One producer, which writes to the topic with the name of its library, and the groups that read that topic. */
export class Load {
  /** Every record that was sent. Its value is its index, and it has a `partition` once it is acknowledged. */
  records = [];
  /** The messages of the failed sends. As an application would, the load continues with the same producer. */
  errors = new Set();
  #acknowledgments = [];
  #connection;
  #drivers = [];
  #writers = [];
  #failure = null;
  #isWriting = true;

  constructor(name, cluster, { address }) {
    this.name = name;
    this.#connection = { address, clientId: name, topic: name, topics: [name], ...cluster.credentials };
    this.driver = this.startDriver();
  }

  startDriver() {
    const driver = CLIENTS[this.name].start();
    this.#drivers.push(driver);
    return driver;
  }

  call(op, fields = {}, driver = this.driver, onEvent = undefined) {
    return driver.call({ op, ...this.#connection, ...fields }, onEvent);
  }

  /** Resolves when every partition has a writer. */
  async start() {
    this.#findKeys().catch((error) => this.#fail(error));
    await this.#until('every partition has a record', () => this.#writers.length > 0);
  }

  /** Resolves with the time from `sinceMs` until every partition had acknowledged a newer record. */
  async writesAfter(sinceMs, limitMs) {
    const check = () => resumedAt(this.#acknowledgments, sinceMs);
    return (await this.#until('the producer writes to every partition', check, limitMs)) - sinceMs;
  }

  async stopWriting() {
    this.#isWriting = false;
    await this.#until('every send has an outcome', () => this.records.every(({ isPending }) => !isPending));
  }

  close() {
    this.#isWriting = false;
    for (const driver of this.#drivers) driver.kill();
  }

  /** The libraries hash keys differently, so the load tries keys until it has one for each partition. */
  async #findKeys() {
    await this.call('openProducer');
    const keys = new Map();
    while (keys.size < PARTITIONS.length) {
      const key = `key-${this.records.length}`;
      const { partition } = await this.#send(key);
      if (partition === null) await sleep(SEND_EVERY_MS);
      else keys.set(partition, key);
    }
    this.#writers = [...keys.values()].map((key) => this.#write(key).catch((error) => this.#fail(error)));
  }

  async #write(key) {
    while (this.#isWriting) await Promise.all([this.#send(key), sleep(SEND_EVERY_MS)]);
  }

  async #send(key) {
    const record = {
      value: `${this.records.length}`,
      sentMs: performance.now(),
      partition: null,
      isPending: true,
    };
    this.records.push(record);
    try {
      record.partition = await this.call('send', { key, value: record.value });
      this.#acknowledgments.push({ record, atMs: performance.now() });
    } catch (error) {
      if (!(error instanceof ClientError)) throw error;
      this.errors.add(error.message);
    }
    record.isPending = false;
    return record;
  }

  #fail(error) {
    this.#failure ??= error;
  }

  #until(description, check, limitMs) {
    return until(
      `${description} (${this.name})`,
      () => (this.#failure ? Promise.reject(this.#failure) : check()),
      limitMs,
    );
  }
}

export class Group {
  #load;
  #fields;
  #members = new Set();
  #reads = [];

  /** `fields` can give the members another `address`, or `settings` for their library. */
  constructor(load, name = load.name, fields = {}) {
    this.name = name;
    this.#load = load;
    this.#fields = { group: name, settings: {}, ...fields };
  }

  /** Starts a member, by default in the producer's process. Its `kill` ends the whole process. */
  join(driver = this.#load.driver) {
    const member = {
      failure: null,
      kill: () => {
        this.#members.delete(member);
        driver.kill();
      },
    };
    const onEvent = ({ record }) => {
      this.#reads.push({
        record: this.#load.records[Number(record.value)],
        member,
        atMs: performance.now(),
      });
    };
    this.#members.add(member);
    this.#load.call('follow', this.#fields, driver, onEvent).catch((error) => {
      member.failure = error;
    });
    return member;
  }

  untilBalanced() {
    return this.#until('every member reads a partition', () => {
      const latest = PARTITIONS.map((partition) =>
        this.#reads.findLast(({ record }) => record.partition === partition),
      );
      return (
        !latest.includes(undefined) && new Set(latest.map(({ member }) => member)).size === this.#members.size
      );
    });
  }

  /** Resolves with the time from `sinceMs` until the group had read a newer record from every partition. */
  async readsAfter(sinceMs, limitMs) {
    const check = () => resumedAt(this.#reads, sinceMs);
    return (await this.#until('the group reads every partition', check, limitMs)) - sinceMs;
  }

  untilAllRead() {
    return this.#until('the group has read every acknowledged record', () => {
      const read = new Set(this.#reads.map(({ record }) => record));
      return this.#load.records.every((record) => record.partition === null || read.has(record));
    });
  }

  #until(description, check, limitMs) {
    const checkMembers = () => {
      for (const { failure } of this.#members) if (failure) throw failure;
      return check();
    };
    return until(`${description} (${this.name})`, checkMembers, limitMs);
  }
}

/** Starts the producer and a group with one member, and returns the group once it reads. */
export async function startReading(load) {
  const group = new Group(load);
  await load.start();
  group.join();
  await group.untilBalanced();
  return group;
}

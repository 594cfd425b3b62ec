// A Kafka producer and three consumer groups on two partitioned topics, one of which is compacted.
import { resolve } from 'node:path';
import * as assert from 'uvu/assert';
import type { Client } from '../../../src/client/client.ts';
import { Driver } from '../../external/kafka/faults/drivers.ts';
import { readTopic } from '../../external/kafka/faults/kcat.ts';
import { PYTHON } from '../../external/kafka/programs.mjs';
import { compactedFor } from '../../kafka/compaction/support.ts';
import { KafkaClient } from '../../kafka/support/client.ts';
import { createTopic } from '../../kafka/support/server.ts';
import { until } from '../../support/sidecar.ts';
import { Loops, retrying, WAIT_MS } from '../mixed-load/loops.ts';

const [EVENTS, TABLE] = ['events', 'table'];
const PARTITIONS = [0, 1, 2];
const TOMBSTONE = 'NULL';
const RETAIN_MS = 4_000;
/** This group commits on the first build, and has no member again until the end. */
const PAUSED = 'paused';
const DRIVER = [PYTHON, resolve('test/releases/kafka-topics/driver.py')];

/** The records that one client or group has seen. */
class View {
  /** The events of each partition, as "OFFSET VALUE", without repetitions. */
  readonly events = PARTITIONS.map(() => new Set<string>());
  readonly table = new Map<string, string>();
  count = 0;

  add([topic, partition, offset, key, value]: string[]): void {
    this.count++;
    if (topic === EVENTS) this.events[Number(partition)]!.add(`${offset} ${value}`);
    else if (value === TOMBSTONE) this.table.delete(`${partition} ${key}`);
    else this.table.set(`${partition} ${key}`, value!);
  }

  eventLists(): string[][] {
    return this.events.map((events) => [...events]);
  }
}

/** Each step writes a key that is never updated, so only the copies of a pass keep it. Half of them are deleted. */
function recordsOfStep(step: number): string[] {
  return PARTITIONS.flatMap((partition) => [
    `${EVENTS} ${partition} event ${step}`,
    `${TABLE} ${partition} hot ${step}`,
    `${TABLE} ${partition} cold-${step} ${step}`,
    ...(step % 2 === 0 ? [] : [`${TABLE} ${partition} cold-${(step - 1) / 2} ${TOMBSTONE}`]),
  ]);
}

export class TopicLoad {
  readonly loops = new Loops();
  readonly #addresses: string[];
  readonly #client: Client;
  readonly #drivers = new Set<Driver>();
  readonly #acked = new View();
  /** Each group is named after its protocol. */
  readonly #groups = Object.entries({ classic: new View(), consumer: new View() });
  #pausedAt: number[] = [];

  constructor(addresses: string[], client: Client) {
    this.#addresses = addresses;
    this.#client = client;
  }

  async start(): Promise<void> {
    const admin = await KafkaClient.connect(this.#addresses[0]!);
    for (const topic of [{ name: EVENTS }, { name: TABLE, configs: compactedFor(RETAIN_MS) }]) {
      const { error, message } = await createTopic(admin, {
        ...topic,
        partitionCount: PARTITIONS.length,
        replicationFactor: -1,
      });
      assert.is(error, 0, String(message));
    }
    admin.close();
    const producer = this.#launch(this.#acked, 'produce');
    const write = async (step: number): Promise<void> => {
      const records = recordsOfStep(step);
      const goal = this.#acked.count + records.length;
      producer.write(`${records.join()}\n`);
      await this.#until('the acks', () => this.#acked.count === goal);
    };
    for (const [name, view] of this.#groups) {
      for (let i = 0; i < 2; i++) this.#launch(view, 'consume', name, name, EVENTS, TABLE);
      for (const at of PARTITIONS)
        this.loops.watch(`${name} on partition ${at}`, () => view.events[at]!.size);
    }
    await write(0);
    const paused = this.#launch(new View(), 'consume', PAUSED, 'classic', EVENTS);
    this.#pausedAt = await this.#untilCommitted(PAUSED);
    this.#drivers.delete(paused);
    await paused.end();
    this.loops.repeat('the producer', (i) => write(i + 1));
  }

  /** Waits until the running groups have committed the events so far, and passes have trimmed the table's records. */
  async untilCommittedAndCompacted(): Promise<void> {
    const describe = (at: number) => retrying(() => this.#client.logs.describe(`${TABLE}.p${at}`));
    const before = await Promise.all(PARTITIONS.map(describe));
    await this.loops.advance();
    for (const [name] of this.#groups) await this.#untilCommitted(name);
    for (const at of PARTITIONS) {
      await this.#until('a pass', async () => (await describe(at)).logStart >= before[at].committedEnd);
    }
  }

  async check(): Promise<void> {
    await this.loops.stop();
    this.loops.throwFailure();
    const events = this.#acked.eventLists();
    const table = [...this.#acked.table].sort();
    for (const address of this.#addresses) {
      const stored = new View();
      for (const topic of [EVENTS, TABLE]) {
        for (const line of await readTopic(address, topic, '%t %p %o %k %s')) stored.add(line.split(' '));
      }
      assert.equal(stored.eventLists(), events, `the events at ${address}`);
      assert.equal([...stored.table].sort(), table, `the table at ${address}`);
    }
    for (const [name, view] of this.#groups) {
      await this.#checkGroup(name, view, events);
      // A member can miss a tombstone during an outage that exceeds the retention time, so extra keys are allowed.
      await this.#until(`the table of ${name}`, () =>
        table.every(([key, value]) => view.table.get(key) === value),
      );
    }
    const resumed = new View();
    this.#launch(resumed, 'consume', PAUSED, 'classic', EVENTS);
    await this.#checkGroup(
      PAUSED,
      resumed,
      events.map((list, at) => list.slice(this.#pausedAt[at])),
    );
    console.log(`# ${this.#acked.count} records were acknowledged, and ${table.length} keys remain`);
  }

  async close(): Promise<void> {
    await Promise.all([this.loops.stop(), ...[...this.#drivers].map((driver) => driver.end())]);
  }

  /** The members print through separate pipes, so the order of a group's events is unknown. */
  async #checkGroup(name: string, view: View, expected: string[][]): Promise<void> {
    await this.#untilCommitted(name);
    for (const [at, events] of view.events.entries()) {
      await this.#until(`the last event of ${name}`, () => events.has(expected[at]!.at(-1)!));
      assert.equal([...events].sort(), expected[at]!.toSorted(), `the events of ${name} in partition ${at}`);
    }
  }

  /** Returns the offsets that the group has reached at least. */
  async #untilCommitted(group: string): Promise<number[]> {
    const ends = this.#acked.events.map(({ size }) => size);
    for (const [at, end] of ends.entries()) {
      const position = () => this.#client.positions.get(`${EVENTS}.p${at}`, group);
      await this.#until(`a commit of ${group}`, async () => (await retrying(position)) >= end);
    }
    return ends;
  }

  #launch(view: View, role: string, ...args: string[]): Driver {
    const library = { name: [role, ...args].join(' '), command: DRIVER };
    const driver = new Driver(library, [role, this.#addresses.join(), ...args], (_, words) =>
      view.add(words),
    );
    this.#drivers.add(driver);
    return driver;
  }

  async #until(goal: string, isDone: () => boolean | Promise<boolean>): Promise<void> {
    const failed = () => [...this.#drivers].find(({ fatalError }) => fatalError !== null);
    await until(() => failed() !== undefined || isDone(), WAIT_MS).catch((cause: Error) => {
      throw new Error(`the wait for ${goal} failed: ${cause.message}`, { cause });
    });
    failed()?.assertAlive();
  }
}

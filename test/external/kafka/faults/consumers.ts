// One consumer group for each client library, with two members on different nodes, and a native writer.
import { setTimeout as delay } from 'node:timers/promises';
import * as assert from 'uvu/assert';
import type { Client } from '../../../../src/client/client.ts';
import { until } from '../../../support/sidecar.ts';
import { Driver, type Library, secondsSince, waitForAll } from './drivers.ts';
import { type KafkaNodes, TOPIC, WAIT_MS } from './nodes.ts';
import { CommitHistory } from './observers.ts';

/** The lowest value that Kafka's brokers accept by default. */
export const SESSION_TIMEOUT_MS = 6_000;
const WRITE_EVERY_MS = 200;

export class Group {
  readonly name: string;
  readonly members: Driver[];
  readonly offsets = new Set<number>();
  readonly errors: string[] = [];
  /** Each stored position that differed from the one before. */
  readonly positions: number[] = [];
  highest = -1;
  readCount = 0;
  #reader: Driver | null = null;

  /** `bootstrapLists` has one list for each member. */
  constructor(library: Library, bootstrapLists: readonly (readonly string[])[]) {
    this.name = library.name;
    this.members = bootstrapLists.map((brokers) => {
      const args = ['consume', brokers.join(','), TOPIC, this.name, `${SESSION_TIMEOUT_MS}`];
      const driver: Driver = new Driver(library, args, (event, words) => this.#onEvent(driver, event, words));
      return driver;
    });
  }

  /** Kills the member that has read the latest record. */
  killReader(): Promise<void> {
    return this.members.splice(this.members.indexOf(this.#reader!), 1)[0]!.end();
  }

  #onEvent(driver: Driver, event: string, words: string[]): void {
    if (event !== 'read') {
      this.errors.push(words.join(' '));
      return;
    }
    this.#reader = driver;
    this.readCount++;
    this.offsets.add(Number(words[0]));
    this.highest = Math.max(this.highest, Number(words[0]));
  }
}

export class ConsumerLoad {
  readonly groups: readonly Group[];
  readonly #client: Client;
  readonly #producer: ReturnType<Client['producer']>;
  readonly #background: Promise<unknown>;
  readonly #commits: CommitHistory;
  #count = 0;
  #isRunning = true;

  /** The first member of each group knows only the first broker, and the second member knows the others. */
  constructor(libraries: readonly Library[], { brokers, client, proxies }: KafkaNodes) {
    this.#commits = new CommitHistory(proxies);
    this.groups = libraries.map((library) => new Group(library, [brokers.slice(0, 1), brokers.slice(1)]));
    this.#client = client;
    this.#producer = client.producer(TOPIC, { name: 'writer', deliveryTimeoutMs: Infinity });
    this.#background = Promise.all([
      this.#repeat(() => this.#producer.append({ value: `${this.#count++}` })),
      ...this.groups.map((group) => this.#repeat(() => this.#samplePosition(group))),
    ]);
  }

  /** Waits until each group has read a record that is written after this call, and prints how long that took. */
  async progress(label: string): Promise<void> {
    const [offset, startMs] = [this.#count, performance.now()];
    const times = this.groups.map(async (group) => {
      const members = group.members.map((driver) => ({ driver }));
      await waitForAll(
        members,
        `read after ${label}`,
        ({ driver }) => driver.isReady && group.highest >= offset,
      );
      return `${group.name} ${secondsSince(startMs)}`;
    });
    console.log(`# ${label}: ${(await Promise.all(times)).join(', ')}`);
  }

  /** Stops the writer, and checks that each group has read and committed every record. */
  async finish(): Promise<void> {
    await this.stop();
    await this.#producer.flush();
    for (const group of this.groups) {
      const { name, offsets, positions, errors } = group;
      await until(async () => (await this.#samplePosition(group)) === this.#count, WAIT_MS);
      await until(() => group.highest === this.#count - 1, WAIT_MS);
      console.log(`# ${name}: ${this.#count} records, ${group.readCount - offsets.size} read again`);
      for (const error of new Set(errors)) console.log(`#   ${error}`);
      assert.is(offsets.size, this.#count, `${name} must not skip a record`);
      for (const [i, from] of positions.slice(0, -1).entries()) {
        const to = positions[i + 1]!;
        if (to > from) continue;
        assert.ok(
          this.#commits.isOwnRewind(name, from, to),
          `the position of ${name} moved back from ${from} to ${to}:\n${this.#commits.describe(name, from, to)}`,
        );
        console.log(`#   the reading member has committed ${to} after ${from}`);
      }
      for (const member of group.members) member.assertAlive();
    }
  }

  async stop(): Promise<void> {
    this.#isRunning = false;
    await this.#background;
  }

  async #repeat(work: () => unknown): Promise<void> {
    while (this.#isRunning) await Promise.all([work(), delay(WRITE_EVERY_MS)]);
  }

  async #samplePosition({ name, positions }: Group): Promise<number | null> {
    const position = await this.#client.positions.get(TOPIC, name).catch(() => null);
    if (position !== null && position !== positions.at(-1)) positions.push(position);
    return position;
  }
}

// Real Apache Kafka brokers for the tests of a forward, with what those tests administer and read.
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { hasProgram, skipUnless, temporaryFolder, until } from '../../../support/sidecar.ts';
import { freePorts, newClusterId, startBroker } from '../broker.mjs';
import { CLASS_PATH, JARS, KCAT, loadKafkajs, QUICK_JVM } from '../programs.mjs';

const SMALL_JVM = [...QUICK_JVM, '-Xmx256m'];
const TOPIC_RESOURCE = 2;
const OUTPUT = { maxBuffer: 2 ** 28, timeout: 120_000 };

/** Kafka checks retention and the producers' ages every few minutes by default. The limits themselves keep their defaults. */
const QUICK_CHECKS = {
  'log.initial.task.delay.ms': 0,
  'log.retention.check.interval.ms': 200,
  'producer.id.expiration.check.interval.ms': 200,
  'log.cleaner.dedupe.buffer.size': 2 ** 21,
};

export interface TopicRecord {
  readonly partition: number;
  readonly ts: number;
  readonly key: string | null;
  readonly payload: string | null;
  /** Names and values, in turn. */
  readonly headers?: (string | null)[];
}

export function hasKafka(): boolean {
  return skipUnless(
    hasProgram('java') && hasProgram(KCAT) && existsSync(JARS),
    'it needs Java, kcat and the jars of Kafka',
  );
}

/** Returns a function that calls `start` once, or resolves with false without Kafka. A hook of uvu would hide its error. */
export function onFirstUse(start: () => Promise<void>): () => Promise<boolean> {
  let started: Promise<boolean> | undefined;
  return () => {
    started ??= hasKafka() ? start().then(() => true) : undefined;
    return started ?? Promise.resolve(false);
  };
}

export async function runTool(tool: string, ...args: string[]): Promise<string> {
  return (await promisify(execFile)('java', [...SMALL_JVM, '-cp', CLASS_PATH, tool, ...args], OUTPUT)).stdout;
}

export class RealKafka {
  /** The addresses of a plain listener, which the test itself uses. */
  readonly addresses: string[];
  readonly #options: Parameters<typeof startBroker>[0][];
  readonly #brokers: Awaited<ReturnType<typeof startBroker>>[] = [];

  /** `listeners` returns a broker's further listeners, each as `NAME://HOST:PORT`, with the one that it advertises. */
  static async start(
    count: number,
    properties = {},
    listeners = (_index: number): [string, string][] => [],
  ): Promise<RealKafka> {
    const kafka = new RealKafka(await freePorts(2 * count), properties, listeners);
    await Promise.all(kafka.addresses.map((_, index) => kafka.start(index)));
    return kafka;
  }

  private constructor(ports: number[], properties: object, listeners: (index: number) => [string, string][]) {
    const controllerPorts = ports.splice(ports.length / 2);
    const clusterId = newClusterId();
    this.addresses = ports.map((port) => `127.0.0.1:${port}`);
    this.#options = this.addresses.map((address, index) => {
      const all = [[`PLAINTEXT://${address}`, `PLAINTEXT://${address}`], ...listeners(index)];
      const own = {
        'node.id': index + 1,
        'controller.quorum.voters': controllerPorts.map((port, at) => `${at + 1}@127.0.0.1:${port}`).join(),
        listeners: [
          ...all.map(([bound]) => bound),
          `CONTROLLER://127.0.0.1:${controllerPorts[index]}`,
        ].join(),
        'advertised.listeners': all.map(([, advertised]) => advertised).join(),
      };
      const folder = join(temporaryFolder(), 'kafka');
      const settings = { ...QUICK_CHECKS, ...own, ...properties };
      return {
        folder,
        clusterId,
        ports: [ports[index], controllerPorts[index]],
        jvmOptions: SMALL_JVM,
        properties: settings,
      };
    });
  }

  async start(index: number): Promise<void> {
    this.#brokers[index] = await startBroker(this.#options[index]!);
  }

  kill(index: number): Promise<void> {
    return this.#brokers[index]!.stop();
  }

  async stop(): Promise<void> {
    await Promise.all(this.#brokers.map((broker) => broker.stop()));
  }

  /** `use` gets the admin client of kafkajs. */
  async administer<T>(use: (admin) => Promise<T>): Promise<T> {
    const { Kafka, logLevel } = loadKafkajs();
    const admin = new Kafka({ brokers: this.addresses, logLevel: logLevel.NOTHING }).admin();
    await admin.connect();
    return use(admin).finally(() => admin.disconnect());
  }

  async createTopic(
    topic: string,
    numPartitions: number,
    configs: Record<string, unknown> = {},
  ): Promise<void> {
    const topics = [
      { topic, numPartitions, replicationFactor: this.addresses.length, configEntries: entriesOf(configs) },
    ];
    await this.administer((admin) => admin.createTopics({ topics, waitForLeaders: false }));
    await until(() => this.read(topic).catch(() => null));
  }

  /** Replaces all of the topic's configs. */
  async configure(name: string, configs: Record<string, unknown>): Promise<void> {
    const resources = [{ type: TOPIC_RESOURCE, name, configEntries: entriesOf(configs) }];
    await this.administer((admin) => admin.alterConfigs({ resources }));
  }

  /** Returns the records in the order of each partition. Kcat verifies their checksums. */
  async read(topic: string): Promise<TopicRecord[]> {
    const settings = ['-X', 'check.crcs=true', '-X', 'fetch.wait.max.ms=10'];
    const args = ['-C', '-b', this.addresses.join(), '-t', topic, '-e', '-q', '-J', ...settings];
    const { stdout } = await promisify(execFile)(KCAT, args, OUTPUT);
    return stdout.split('\n').flatMap((line) => (line === '' ? [] : JSON.parse(line)));
  }
}

function entriesOf(configs: Record<string, unknown>): { name: string; value: string }[] {
  return Object.entries(configs).map(([name, value]) => ({ name, value: String(value) }));
}

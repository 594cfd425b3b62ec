// One node of sidelog or of Apache Kafka, on which a test causes compaction passes.
import { execFile } from 'node:child_process';
import { connect } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import { promisify } from 'node:util';
import * as assert from 'uvu/assert';
import { INCREMENTAL_ALTER_CONFIGS } from '../../../../src/kafka/requests/configs.ts';
import { encodeBatch, type RecordInput } from '../../../kafka/support/batches.ts';
import { KafkaClient } from '../../../kafka/support/client.ts';
import { createTopic } from '../../../kafka/support/server.ts';
import { ClusterNode } from '../../../support/cluster.ts';
import { temporaryFolder, until } from '../../../support/sidecar.ts';
import { freePorts, newClusterId, startBroker } from '../broker.mjs';
import { KCAT } from '../programs.mjs';
import { APP_WAIT_MS } from './apps.ts';

const TOPIC_RESOURCE = 2;
const EAGER_CONFIGS = {
  'segment.ms': '1000',
  'min.cleanable.dirty.ratio': '0',
  'delete.retention.ms': '3000',
};

type Stop = () => Promise<unknown>;

export class CompactingBroker {
  readonly address: string;
  stop: Stop = async () => {};
  readonly #port: number;
  readonly #launch: () => Promise<Stop>;
  #passCount = 0;

  private constructor(port: number, launch: () => Promise<Stop>) {
    this.address = `127.0.0.1:${port}`;
    this.#port = port;
    this.#launch = launch;
  }

  /** Creates the topics with one partition and `cleanup.policy=compact`. */
  static async start(kind: 'sidelog' | 'Apache Kafka', topics: readonly string[]): Promise<CompactingBroker> {
    const ports = await freePorts(2);
    const node = new ClusterNode('n1', `127.0.0.1:${ports[0]}`, ['--kafka']);
    const properties = { 'log.cleaner.backoff.ms': 200 };
    const options = { folder: temporaryFolder(), ports, clusterId: newClusterId(), properties };
    const broker = new CompactingBroker(ports[0], async () => {
      if (kind === 'Apache Kafka') return (await startBroker(options)).stop;
      await node.start();
      return () => node.end('SIGKILL');
    });
    await broker.restart();
    const configs = [{ name: 'cleanup.policy', value: 'compact' }];
    for (const name of topics) {
      assert.is((await broker.#use((client) => createTopic(client, { name, configs }))).error, 0);
      await until(() => broker.#use(async (client) => (await client.fetch(name, 0)).error === 0));
    }
    return broker;
  }

  async restart(): Promise<void> {
    await this.stop();
    this.stop = await this.#launch();
  }

  async append(topic: string, records: readonly RecordInput[]): Promise<void> {
    assert.is((await this.#use((client) => client.produce(topic, encodeBatch(records)))).error, 0);
  }

  async values(topic: string): Promise<string[]> {
    const args = ['-b', this.address, '-C', '-e', '-q', '-t', topic];
    return (await promisify(execFile)(KCAT, args, { timeout: APP_WAIT_MS })).stdout.split('\n');
  }

  /** Appends a value, and repeats its tombstone until a pass has removed the value. Applications ignore its key. */
  async compact(topic: string): Promise<void> {
    const configs = Object.entries(EAGER_CONFIGS).map(([name, value]) => ({ name, value, operation: 0 }));
    const request = { resources: [{ type: TOPIC_RESOURCE, name: topic, configs }], validateOnly: false };
    await this.#use((client) => client.call(INCREMENTAL_ALTER_CONFIGS, request));
    const marker = `{"pass":${++this.#passCount}}`;
    await this.append(topic, [{ key: 'marker', value: marker, timestamp: Date.now() }]);
    await until(async () => {
      await this.append(topic, [{ key: 'marker', value: null, timestamp: Date.now() }]);
      await delay(300);
      return !(await this.values(topic)).includes(marker);
    }, APP_WAIT_MS);
  }

  #use<Result>(work: (client: KafkaClient) => Promise<Result>): Promise<Result> {
    const client = new KafkaClient(connect(this.#port, '127.0.0.1'));
    return work(client).finally(() => client.close());
  }
}

// Three nodes of sidelog or three brokers of Apache Kafka, on loopback, behind one interface.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdtempSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { BUILT, whenReady } from '../../../support/launcher.mjs';
import { home, kill, start } from '../../../support/script-processes.mjs';
import { freePorts, newClusterId, startBroker } from '../broker.mjs';
import { range } from '../context.mjs';
import { RawDriver } from '../drivers/raw.mjs';
import { until } from './until.mjs';

const REQUEST_TIMED_OUT = 7;
const TOPIC_ALREADY_EXISTS = 36;
const NODE_COUNT = 3;
export const PARTITIONS = range(0, NODE_COUNT);

const raw = new RawDriver();
const addressOf = (port) => `127.0.0.1:${port}`;
const sidelog = (...args) => promisify(execFile)(process.execPath, [BUILT, ...args]);

class Cluster {
  /** Each node has `address`, `pid`, `output()` and `stop()`, which kills it. */
  nodes = [];
  /** The fields that a driver needs besides an address. */
  credentials = { ca: '' };

  call(op, fields, { address } = this.nodes[0]) {
    return raw.call({ op, address, ...this.credentials, ...fields });
  }

  async createTopics(topics) {
    const shape = { partitions: PARTITIONS.length, replicas: NODE_COUNT, configs: {} };
    for (const topic of topics) {
      await until(`${topic} exists`, async () => {
        const code = await this.call('tryToCreateTopic', { topic, ...shape });
        assert.ok(
          [0, REQUEST_TIMED_OUT, TOPIC_ALREADY_EXISTS].includes(code),
          `CreateTopics got error ${code}`,
        );
        return code !== REQUEST_TIMED_OUT;
      });
    }
  }

  stop() {
    return Promise.all(this.nodes.map((node) => node.stop()));
  }
}

export class KafkaCluster extends Cluster {
  name = 'Kafka';

  /** Every broker is also a controller. As in sidelog, one node coordinates all groups. All timeouts are defaults. */
  async start() {
    const ports = await freePorts(2 * NODE_COUNT);
    const controllerPorts = ports.splice(NODE_COUNT);
    const clusterId = newClusterId();
    const common = {
      'controller.quorum.voters': controllerPorts.map((port, i) => `${i}@${addressOf(port)}`).join(),
      'offsets.topic.replication.factor': NODE_COUNT,
      'min.insync.replicas': 2,
      'group.initial.rebalance.delay.ms': 3000,
    };
    const starting = ports.map((port, i) =>
      startBroker({
        folder: mkdtempSync(join(home, 'broker-')),
        properties: { ...common, 'node.id': i },
        ports: [port, controllerPorts[i]],
        clusterId,
      }),
    );
    this.nodes = await Promise.all(starting);
  }

  /** Returns the node that coordinates all groups. */
  coordinator() {
    return until('the groups have a coordinator', async () => {
      const address = await this.call('coordinatorAddress', { group: 'probe' });
      return this.nodes.find((node) => node.address === address);
    });
  }

  /** Kafka spreads the leaders and places all replicas when it creates a topic. */
  async prepareLoss() {}
}

export class SidelogCluster extends Cluster {
  name = 'sidelog';
  #folder = mkdtempSync(join(home, 'cluster-'));
  #commandFlags = [];

  async start({ flags = ['--kafka-brokers', 'cluster'], hasTls = false } = {}) {
    const addresses = (await freePorts(NODE_COUNT)).map(addressOf);
    const securityOf = hasTls ? await this.#createCertificates() : this.#createSecret();
    const common = ['serve', '--kafka', '--join', addresses.join(), '--bootstrap-expect', `${NODE_COUNT}`];
    const starting = addresses.map(async (address, i) => {
      const name = `n${i}`;
      const own = ['--node-name', name, '--listen', address, '--data-dir', join(this.#folder, name)];
      const child = start(process.execPath, [BUILT, ...common, ...own, ...securityOf(name), ...flags]);
      const { pid, output } = await whenReady(child, 60_000);
      return { name, address, pid, output: () => output.stderr, stop: () => kill(child) };
    });
    this.nodes = await Promise.all(starting);
  }

  async createTopics(topics) {
    await this.#untilReplicated();
    await super.createTopics(topics);
    // The first member of any group causes the creation of the coordinator's log.
    const probe = { group: 'probe', topic: topics[0] };
    await until('a member has joined', () => this.call('becomeMember', probe).catch(() => null));
    await this.#untilReplicated();
  }

  /** Returns the node that coordinates all groups. */
  coordinator() {
    return until('the groups have a coordinator', async () => {
      const log = (await this.#logs())?.find(({ name }) => name === '$kafka-groups');
      return this.nodes.find(({ name }) => name === log?.leader);
    });
  }

  /** Makes the node lead a partition of each topic, so that its loss affects every client. */
  async prepareLoss(node, topics) {
    for (const topic of topics) {
      await until(`${node.name} leads a partition of ${topic}`, async () => {
        const logs = await this.#logs();
        if (logs?.some(({ name, leader }) => name.startsWith(`${topic}.p`) && leader === node.name))
          return true;
        const transfer = ['cluster', 'transfer', `${topic}.p0`, node.name, '--to', node.address];
        // The command fails during an election.
        return sidelog(...transfer, ...this.#commandFlags).catch(() => false);
      });
    }
  }

  #untilReplicated() {
    const isReplicated = ({ replicas }) => replicas.filter(({ votes }) => votes).length === NODE_COUNT;
    return until('every log has three voters', async () => (await this.#logs())?.every(isReplicated));
  }

  /** Returns undefined if the node cannot report the cluster's status now. */
  async #logs() {
    const response = await fetch(`http://${this.nodes[0].address}/cluster`).catch(() => null);
    return (await response?.json())?.logs;
  }

  /** Returns a function that gives the flags of a node. */
  #createSecret() {
    const secret = join(this.#folder, 'secret');
    writeFileSync(secret, randomBytes(32).toString('hex'), { mode: 0o600 });
    return () => ['--cluster-secret-file', secret];
  }

  /** Returns a function that gives the flags of a node. */
  async #createCertificates() {
    const [certs, tokens] = [join(this.#folder, 'certs'), join(this.#folder, 'tokens.csv')];
    await sidelog('certs', 'init', '--dir', certs, '--name', 'unused');
    for (const i of range(0, NODE_COUNT)) {
      await sidelog('certs', 'issue', 'server', `n${i}`, '--dir', certs, '--host', '127.0.0.1');
    }
    const { stdout } = await sidelog('token', 'create', 'root', '--tokens', tokens);
    this.credentials = { ca: join(certs, 'ca.pem'), user: 'token', password: stdout.trim() };
    this.#commandFlags = ['--tls-dir', certs];
    return (name) => [
      '--tls-dir',
      join(certs, name),
      '--tokens',
      tokens,
      '--no-local-identity',
      '--http-open',
    ];
  }
}

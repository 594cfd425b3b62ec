// Servers go from the latest release to this build, back, and forward again, and then raise their active version.
// Clients and workers of both releases keep a mixed load running meanwhile, and no record may be lost or duplicated.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { withApps } from '../client/tasks/faults/app.ts';
import { availableLibraries } from '../external/kafka/faults/drivers.ts';
import { ClusterNode, TestCluster, transferLeader } from '../support/cluster.ts';
import { freeAddress, until } from '../support/sidecar.ts';
import { current, isLatest, testEachRelease, untilHealthy, withClient } from './release.ts';
import { activeVersionAt, upgrade } from './versions.ts';
import { goApps } from './mixed-load/go.ts';
import * as http from './mixed-load/http.ts';
import { forwardedJobs, forwardFlags, TaskWorkers } from './mixed-load/jobs.ts';
import { kafkaClients } from './mixed-load/kafka.ts';
import * as logs from './mixed-load/logs.ts';
import { Loops, WAIT_MS } from './mixed-load/loops.ts';
import { Table } from './mixed-load/table.ts';

const test = suite('releases/mixed-load');

const [STOP, KILL] = ['SIGTERM', 'SIGKILL'];
/** About twenty client processes share the host, so a node may need more than the default grace period. */
const FLAGS = ['--kafka', '--shutdown-grace', '10s'];

function checkNoErrors(serverLog) {
  const errors = serverLog.split('\n').filter((line) => line.includes('"level":"error"'));
  assert.equal(errors, []);
}

class Scenario {
  loops = new Loops();
  clients = {};
  /** Ends the readers and programs of the loads. */
  onClose = [];
  #table = new Table();
  #trimmed = new logs.TrimmedLog();
  #checks = [];

  constructor(release, nodes, apps) {
    this.builds = { old: release, new: current };
    this.nodes = nodes;
    this.addresses = nodes.map(({ address }) => address);
    this.tasks = new TaskWorkers(apps, this.addresses);
  }

  async start() {
    // The first call compiles drivers and blocks this process, so the server would close its idle connections.
    const kafkaLibraries = availableLibraries();
    await Promise.all(this.nodes.map((node) => this.#startNode(node, this.builds.old)));
    for (const [name, { library }] of Object.entries(this.builds)) {
      this.clients[name] = await library.connect(this.addresses);
    }
    this.#checks.push(
      await this.tasks.start(this),
      await logs.subscribed(this, 'old', 'new'),
      await logs.subscribed(this, 'new', 'old'),
      await logs.conditional(this),
      await logs.scheduled(this),
      await this.#trimmed.start(this),
      await http.appends(this),
      await http.fifoQueue(this),
      await forwardedJobs(this),
      await this.#table.start(this),
      await goApps(this, this.#table),
      await kafkaClients(this, kafkaLibraries),
    );
    await this.loops.advance();
  }

  #startNode(node, { program }) {
    node.options = { program };
    return node.start([...FLAGS, ...forwardFlags(this.addresses)]);
  }

  async #stopNode(node, signal) {
    const { output } = node.server;
    assert.is(await node.end(signal), signal === KILL ? null : 0, output.stderr);
    checkNoErrors(output.stderr);
  }

  /** Restarts each node with the build. The restarted node then leads every log, so the builds meet in both roles. */
  async rollOut(build, signals) {
    const isCluster = this.nodes.length > 1;
    for (const [at, node] of this.nodes.entries()) {
      await this.tasks.interruptJobDuring(async () => {
        await this.#stopNode(node, signals[at]);
        if (isCluster) await this.#trimmed.appendAndTrim().then(() => this.loops.advance());
        await this.#startNode(node, build);
      });
      if (isCluster) {
        await untilHealthy(this);
        const all = await this.clients.new.logs.list();
        await Promise.all(all.map(({ log }) => transferLeader(this.clients.new, log, node.name)));
      }
      await this.#trimmed.appendAndTrim();
      await this.loops.advance();
    }
  }

  async raiseVersion() {
    for (const address of this.addresses)
      assert.is(await activeVersionAt(address), this.builds.old.activeVersion);
    // The command is refused until the catalog has heard of the last node's build.
    await until(async () => (await upgrade(this.addresses[0], '--yes')).code === 0, WAIT_MS);
    for (const address of this.addresses) {
      await until(async () => (await activeVersionAt(address)) === current.activeVersion, WAIT_MS);
    }
    await this.loops.advance();
  }

  async check() {
    await this.loops.stop();
    this.loops.throwFailure();
    for (const address of this.addresses) {
      await withClient(current, address, async (client) => {
        for (const check of this.#checks) await check(client);
      });
    }
    this.loops.throwFailure();
    await this.close();
    for (const { log } of this.nodes) checkNoErrors(log);
    // Nodes that stop together spend half of their grace period on a handover, so a busy host can run out of time.
    await Promise.all(this.nodes.map((node) => node.end()));
    for (const { dataDir } of this.nodes) await current.command(['verify', '--data-dir', dataDir]);
  }

  async close() {
    const ending = this.onClose.splice(0).map((end) => end());
    const closing = Object.values(this.clients).map((client) => client.close());
    await Promise.allSettled([this.loops.stop(), ...ending, ...closing]);
  }
}

/** The rollouts install this build and the release in turn. Each is a list of the signals that end the nodes. */
function upgradeAndRollBack(release, nodes, rollouts) {
  return withApps('TypeScript', async (apps) => {
    const scenario = new Scenario(release, nodes, apps);
    try {
      await scenario.start();
      for (const [at, signals] of rollouts.entries()) {
        await scenario.rollOut(at % 2 === 0 ? current : release, signals);
      }
      await scenario.raiseVersion();
      await scenario.check();
    } finally {
      await scenario.close();
    }
  });
}

async function onOneNode(release) {
  const node = new ClusterNode('n1', await freeAddress(), []);
  await upgradeAndRollBack(release, [node], [[STOP], [KILL], [KILL], [STOP], [STOP]]);
}

async function inCluster(release) {
  const { nodes } = await TestCluster.prepare(3);
  await upgradeAndRollBack(release, nodes, [
    [STOP, STOP, STOP],
    [KILL, STOP, KILL],
    [STOP, KILL, STOP],
  ]);
}

testEachRelease(test, 'a single node is upgraded and rolled back under mixed load', onOneNode, isLatest);

testEachRelease(test, 'a cluster is upgraded and rolled back under mixed load', inCluster, isLatest);

test.run();

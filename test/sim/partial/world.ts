// A cluster whose nodes break halfway, for longer than a client waits: disks stall or fail, and single paths
// break. The faults of ../world.ts last a few seconds and test safety. These runs test that service continues.
import { Cluster } from '../cluster.ts';
import { demand } from '../core/failure.ts';
import { Counters } from '../counters.ts';
import { Apps } from '../operator/apps.ts';
import { createLog } from '../operator/chores.ts';
import { SECOND_US, Site } from '../operator/site.ts';
import type { WorldResult } from '../world.ts';
import { DISK_FAULTS, Faults, PATH_FAULTS } from './faults.ts';
import { noneGainsLead } from './leaders.ts';
import { Liveness } from './liveness.ts';
import { checkStatus } from './status.ts';

const BUSY_LOGS = ['default', 'a', 'b'];
const IDLE_LOGS = ['c', 'd', 'e'];

export class PartialWorld {
  readonly scheduler;
  readonly #seed: number;
  readonly #site: Site;
  readonly #apps: Apps;
  readonly #cluster: Cluster;
  readonly #faults: Faults;
  readonly #liveness: Liveness;
  readonly #counters = new Counters();
  #newLogs = 0;

  constructor(seed: number, lines: ((line: string) => void) | null) {
    const site = new Site(seed, lines, { hasGossip: true });
    this.#seed = seed;
    this.#site = site;
    this.scheduler = site.scheduler;
    this.#apps = new Apps(site);
    this.#cluster = new Cluster(site, site.prng.fork());
    this.#faults = new Faults(site);
    this.#liveness = new Liveness(site, this.#apps, this.#faults, this.#cluster);
  }

  /** Never rejects. A failure is part of the result. */
  async run(): Promise<WorldResult> {
    const result = await this.#site.run(() => this.#work());
    this.#counters.recordsAcked = this.#apps.ackedCount;
    return { ...result, seed: this.#seed, counters: this.#counters };
  }

  async #work(): Promise<void> {
    const site = this.#site;
    await this.#install(this.#seed % 3 === 0 ? 5 : 3);
    if (this.#seed % 4 === 0) await this.#stallEverything();
    else await this.#oneFault();
    await this.#severalFaults();
    await this.#severalFaults();
    await this.#faults.restartFailedNodes();
    await site.allIsWell();
    await this.#apps.check();
  }

  async #install(size: number): Promise<void> {
    const site = this.#site;
    for (const [i, node] of site.nodes.slice(0, size).entries()) site.start(node, 'member', i < 3 ? 3 : 0);
    for (const node of site.members) await site.ready(node);
    for (const log of [...BUSY_LOGS, ...IDLE_LOGS]) await createLog({ site, apps: this.#apps }, log);
    await site.allIsWell();
    this.#liveness.begin();
    for (const log of BUSY_LOGS) this.#liveness.watch(log);
    await site.pass(site.prng.between(SECOND_US, 5 * SECOND_US));
  }

  /** One fault at a leader. Leads must stay away from it while it lasts, and for most of a minute afterwards. */
  async #oneFault(): Promise<void> {
    const site = this.#site;
    const cluster = this.#cluster;
    const victim = cluster.leader(cluster.catalog.named(site.prng.pick(BUSY_LOGS))).node;
    const affected = this.#breakAt(victim);
    await this.#endure();
    await noneGainsLead(site, cluster, affected, 25);
    this.#faults.heal();
    await site.pass(5 * SECOND_US);
    await noneGainsLead(site, cluster, affected, 45);
  }

  /** Overlapping faults, which may begin before the nodes have recovered from the previous ones. */
  async #severalFaults(): Promise<void> {
    const site = this.#site;
    const { prng } = site;
    const victims = prng.shuffle(site.members).slice(0, prng.between(1, site.members.length === 3 ? 2 : 3));
    for (const victim of victims) {
      const percent = prng.next(100);
      if (percent < 15) this.#faults.kill(victim);
      else if (percent < 30) this.#faults.delaySyncs(victim, SECOND_US / 10);
      else this.#breakAt(victim);
      await site.pass(prng.next(4 * SECOND_US));
    }
    await this.#endure();
    this.#faults.heal();
    if (prng.chance(0.5)) await this.#faults.restartFailedNodes();
    await site.pass(prng.between(6, 25) * SECOND_US);
  }

  /** Returns the nodes that the fault affects. */
  #breakAt(victim) {
    const { prng, members } = this.#site;
    if (prng.chance(0.55)) {
      this.#faults.breakDisk(victim, prng.pick(DISK_FAULTS));
      this.#counters.slowDisks++;
      return [victim];
    }
    const pair = prng.shuffle([victim, prng.pick(members.filter((node) => node !== victim))]);
    this.#faults.breakPath(pair[0], pair[1], prng.pick(PATH_FAULTS));
    this.#counters.partitions++;
    return pair;
  }

  /** Lets the faults last beyond the bound of liveness, while an idle log wakes up and a log is created. */
  async #endure(): Promise<void> {
    const site = this.#site;
    const logs = [site.prng.pick(IDLE_LOGS)];
    await site.pass(site.prng.next(6 * SECOND_US));
    this.#liveness.watch(logs[0]);
    if (this.#faults.mustServe(this.#cluster.catalog.own)) {
      logs.push(`new-${++this.#newLogs}`);
      await createLog({ site, apps: this.#apps }, logs[1]);
      this.#liveness.watch(logs[1]);
    }
    await site.pass(24 * SECOND_US);
    await checkStatus(site, this.#faults);
    for (const log of logs) this.#liveness.rest(log);
  }

  /** Storage that all nodes share stalls, or their host does. No lead may move, and every node stays ready. */
  async #stallEverything(): Promise<void> {
    const site = this.#site;
    const kind = site.prng.pick(['hung syncs', 'hung disk', 'slow', 'pause']);
    const delayUs = site.prng.between(1, 12) * SECOND_US;
    const terms = () => this.#cluster.logs.map((log) => this.#cluster.leader(log)?.replica.group.term).join();
    const before = terms();
    for (const node of site.members) {
      if (kind === 'pause') this.#faults.pause(node);
      else this.#faults.breakDisk(node, kind === 'slow' ? 'slow syncs' : kind);
      if (kind === 'slow') this.#faults.delaySyncs(node, delayUs);
      // Spreading the leads is not under test.
      for (const { uid, replica } of node.node.replicas.slots()) {
        node.node.cluster.leads.keep(Buffer.from(JSON.stringify({ uid, term: replica?.group.term })));
      }
    }
    this.#counters.pauses++;
    await this.#allStayReady(site.prng.between(20, 35));
    this.#faults.heal();
    await this.#allStayReady(20);
    demand(terms() === before, 'stable leaders', () => `${kind} changed the terms ${before} to ${terms()}`);
  }

  async #allStayReady(seconds: number): Promise<void> {
    for (let quarter = 0; quarter < 4 * seconds; quarter++) {
      await this.#site.pass(SECOND_US / 4);
      for (const { name, node } of this.#faults.liveNodes) {
        demand(node.cluster.notReady === null, 'readiness', () => `${name}: ${node.cluster.notReady}`);
      }
    }
  }
}

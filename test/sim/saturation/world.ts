// A cluster with tiny write buffers, in which every node leads a log and is written to at full speed. The faults of
// ../world.ts end before a deadlock would show. These runs test that every writer makes progress, also after a crash.
import { NOBODY } from '../../../src/raft/types.ts';
import { Cluster } from '../cluster.ts';
import { Counters } from '../counters.ts';
import { Apps } from '../operator/apps.ts';
import { createLog } from '../operator/chores.ts';
import { SECOND_US, Site } from '../operator/site.ts';
import type { WorldResult } from '../world.ts';
import { SaturatingWriter } from './writers.ts';

const CHECK_EVERY_US = SECOND_US / 10;
/** Syncs take up to 80 ms, which keeps the number of records small. */
const DISK_SLOWNESS = 40;

export class SaturationWorld {
  readonly scheduler;
  readonly #seed: number;
  readonly #site: Site;
  readonly #apps: Apps;
  readonly #writers: SaturatingWriter[] = [];

  constructor(seed: number, lines: ((line: string) => void) | null) {
    this.#seed = seed;
    this.#site = new Site(seed, lines, { memoryLimits: [16_384, 32_768, 65_536] });
    this.scheduler = this.#site.scheduler;
    this.#apps = new Apps(this.#site);
  }

  /** Never rejects. A failure is part of the result. */
  async run(): Promise<WorldResult> {
    const counters = new Counters();
    const result = await this.#site.run(() => this.#work());
    counters.recordsAcked = this.#apps.ackedCount;
    return { ...result, seed: this.#seed, counters };
  }

  async #work(): Promise<void> {
    const site = this.#site;
    const logs = await this.#install(this.#seed % 3 === 0 ? 5 : 3);
    this.#startWriters(logs);
    await this.#allMakeProgress(4);
    const victim = site.prng.pick(site.members);
    await site.stop(victim, site.prng.pick(['kill', 'power']));
    await site.pass(site.prng.next(2 * SECOND_US));
    site.start(victim, 'member');
    await site.ready(victim);
    await site.pass(4 * SECOND_US);
    await this.#allMakeProgress(3);
    this.#apps.isPaused = true;
    await site.until(() => (this.#apps.underWay === 0 ? '' : 'appends are unanswered'));
    await site.until(() => {
      const holder = site.members.find(({ node }) => node.context.memory.bytes !== 0);
      return holder === undefined ? '' : `the memory gate of ${holder.name} still counts bytes`;
    });
    await this.#apps.check();
  }

  /** Returns the logs, once they have at least two different leaders. */
  async #install(size: number): Promise<string[]> {
    const site = this.#site;
    for (const [i, node] of site.nodes.slice(0, size).entries()) site.start(node, 'member', i < 3 ? 3 : 0);
    for (const node of site.members) await site.ready(node);
    const logs = site.members.map((_, i) => `log-${i}`);
    for (const log of logs) await createLog({ site, apps: this.#apps }, log);
    await site.allIsWell();
    const cluster = new Cluster(site, site.prng.fork());
    await site.until(() => {
      const leaders = logs.map((log) => cluster.leader(cluster.catalog.named(log)));
      if (new Set(leaders.map((leader) => leader?.node)).size > 1) return '';
      // The nodes do not balance so few logs.
      leaders[0]?.replica.group.transferLeadership(NOBODY);
      return 'one node leads all logs';
    });
    for (const node of site.members) node.pace.slowness = DISK_SLOWNESS;
    return logs;
  }

  #startWriters(logs: string[]): void {
    const site = this.#site;
    for (const node of site.members) {
      for (const log of site.prng.shuffle(logs).slice(0, 3)) {
        const name = `writer-${this.#writers.length + 1}`;
        this.#writers.push(new SaturatingWriter(site, this.#apps, name, node, log));
      }
    }
  }

  async #allMakeProgress(seconds: number): Promise<void> {
    for (let us = 0; us < seconds * SECOND_US; us += CHECK_EVERY_US) {
      await this.#site.pass(CHECK_EVERY_US);
      for (const writer of this.#writers) writer.checkProgress();
    }
  }
}

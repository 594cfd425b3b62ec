// Appends to every log at every node, and checks the rule of liveness: while a majority of a log's voters can
// talk and sync, and one of them reaches every live node, every ready node accepts its appends within 20 s.
import { ClientLink } from '../clients/link.ts';
import type { Cluster } from '../cluster.ts';
import { Violation } from '../core/failure.ts';
import type { Apps } from '../operator/apps.ts';
import { SECOND_US, type Site } from '../operator/site.ts';
import type { Faults } from './faults.ts';

const BOUND_US = 20 * SECOND_US;
/** Each node gets one append for each log in this time. */
const ROUND_US = 1.5 * SECOND_US;
const NO_EVENTS = { ready: () => {}, lost: () => {} };

export class Liveness {
  readonly #site: Site;
  readonly #apps: Apps;
  readonly #faults: Faults;
  readonly #cluster: Cluster;
  /** The logs that get appends, each with the time at which they began. */
  readonly #logs = new Map<string, number>();

  constructor(site: Site, apps: Apps, faults: Faults, cluster: Cluster) {
    this.#site = site;
    this.#apps = apps;
    this.#faults = faults;
    this.#cluster = cluster;
  }

  begin(): void {
    const site = this.#site;
    for (const node of site.members) {
      const link = new ClientLink(site, `app-${node.name}`, site.prng.fork(), () => [node], NO_EVENTS);
      this.#round({ node, link, ackedUs: new Map(), unreadyUs: 0 });
    }
  }

  watch(log: string): void {
    if (!this.#logs.has(log)) this.#logs.set(log, this.#site.scheduler.nowUs);
  }

  /** Lets the log become idle. */
  rest(log: string): void {
    this.#logs.delete(log);
  }

  #round(app): void {
    const { scheduler, prng } = this.#site;
    scheduler.after(ROUND_US / 2 + prng.next(ROUND_US), () => {
      const isReady = this.#faults.liveNodes.includes(app.node) && app.node.node.cluster.notReady === null;
      if (!isReady) app.unreadyUs = scheduler.nowUs;
      for (const [log, sinceUs] of this.#logs) {
        if (isReady) this.#check(app, log, sinceUs);
        if (!app.link.ready) continue;
        this.#apps.append(app.link, log, (isAcked) => isAcked && app.ackedUs.set(log, scheduler.nowUs));
      }
      this.#round(app);
    });
  }

  #check({ node, ackedUs, unreadyUs }, name: string, sinceUs: number): void {
    const { nowUs } = this.#site.scheduler;
    const faults = this.#faults;
    const { catalog } = this.#cluster;
    const log = catalog.named(name);
    const waitedUs = nowUs - Math.max(faults.changedUs, sinceUs, ackedUs.get(name) ?? 0);
    // A node that has just become ready has not had an append yet.
    if (waitedUs <= BOUND_US || nowUs - unreadyUs < 3 * ROUND_US || !faults.mustServe(log)) return;
    // Only the catalog can tell a node about a new log.
    if (node.node.directory.find(name) === null && !faults.mustServe(catalog.own)) return;
    const leader = this.#cluster.leader(log)?.node.name ?? 'no node';
    const message = `${node.name} is ready, but accepted no append to ${name} for 20 s, while ${leader} leads it`;
    this.#site.failed(new Violation('availability', message));
  }
}

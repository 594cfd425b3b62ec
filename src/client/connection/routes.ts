// The option `direct`: producers use a connection to the leader of their log, subscriptions one to a follower.
//
// That only saves a hop, because any node serves any request. So what is known here may be old, and while the better node is
// unknown or out of reach the client's own connection ("home") is used.
// Invariant: a move ends no connection, so what is under way gets its answer. A producer waits for these before it sends more.
import type { ProtocolError } from '../../wire/errors.ts';
import type { Link, LinkListener, Way } from './link.ts';
import type { LogAdmin } from '../logs.ts';
import type { ClientMachine } from './machine.ts';
import type { SendQueue } from './send-queue.ts';
import type { ClusterDescription } from '../types.ts';
import { performance, queueMicrotask, setTimeout } from '../timers.ts';

/** Pause between two looks at who leads. */
const LOOK_MS = 2_000;
/** For so long a route stays at home after its node could not serve it. */
const SHUN_MS = 30_000;

/** The routes of one client, and the one link to each node that they share. */
export class Routes {
  readonly #home: Link;
  readonly #logs: LogAdmin;
  readonly #describeCluster: () => Promise<ClusterDescription>;
  readonly #inUse = new Set<Route>();
  /** By address. */
  readonly #links = new Map<string, Link>();
  /** Begins at random, so that many clients with one subscription each are spread too. */
  #turn: number;
  #timer: NodeJS.Timeout | null = null;

  constructor(home: Link, logs: LogAdmin, describeCluster: () => Promise<ClusterDescription>) {
    this.#home = home;
    this.#logs = logs;
    this.#describeCluster = describeCluster;
    this.#turn = Math.floor(home.random() * 2 ** 16);
  }

  /** Followers are taken in turn. While a log has none, their routes stay at home. */
  add(log: string, to: 'leader' | 'follower'): Way {
    this.#timer ??= this.#lookIn(0);
    return new Route(this.#home, log, to === 'leader' ? null : this.#turn++, this.#inUse);
  }

  /** To be called when home is closed. */
  async close(): Promise<void> {
    await Promise.all([...this.#links.values()].map((link) => link.close()));
  }

  #lookIn(ms: number): NodeJS.Timeout {
    return setTimeout(async () => {
      // A failure leaves the routes as they are. If it matters, their own requests meet it too.
      await this.#look().catch(() => {});
      this.#timer = this.#inUse.size === 0 || this.#home.isClosing ? null : this.#lookIn(LOOK_MS);
    }, ms).unref();
  }

  async #look(): Promise<void> {
    const { nodes } = await this.#describeCluster();
    const alive = new Map(nodes.filter(({ state }) => state === 'alive').map(({ node, address }) => [node, address]));
    await Promise.allSettled([...new Set([...this.#inUse].map(({ log }) => log))].map(async (log) => {
      const { leader, replicas } = await this.#logs.describe(log, { linearizable: false });
      // A learner may be far behind.
      const followers = replicas.filter(({ node, role }) => role === 'voter' && node !== leader && alive.has(node));
      for (const route of this.#inUse) {
        if (route.log !== log || this.#home.isClosing) continue;
        const node = route.turn === null ? leader : (followers[route.turn % followers.length]?.node ?? '');
        route.prefer(node === this.#home.server!.node ? null : this.#linkTo(alive.get(node)));
      }
    }));
    // A node that is gone is not dialed for ever.
    for (const [address, link] of this.#links) {
      if (link.machine !== null || [...alive.values()].includes(address)) continue;
      this.#links.delete(address);
      void link.close();
    }
  }

  #linkTo(address: string | undefined): Link | null {
    if (address === undefined) return null;
    const link = this.#links.get(address) ?? this.#home.beside(address);
    if (link !== null) this.#links.set(address, link);
    return link;
  }
}

/** The way of one producer or subscription: the preferred link while that is connected, else home. */
class Route implements Way {
  machine: ClientMachine | null;
  readonly log: string;
  /** Chooses among the followers; null = the leader. */
  readonly turn: number | null;
  readonly #home: Link;
  readonly #inUse: Set<Route>;
  #user!: LinkListener;
  /** The user itself hears of the client's end, and is waited for there. */
  #atHome!: LinkListener;
  #preferred: Link | null = null;
  #shunsUntilMs = 0;

  constructor(home: Link, log: string, turn: number | null, inUse: Set<Route>) {
    this.#home = home;
    this.#inUse = inUse;
    this.machine = home.machine;
    this.log = log;
    this.turn = turn;
  }

  get sendQueue(): SendQueue {
    return this.#preferred?.machine === this.machine ? this.#preferred.sendQueue : this.#home.sendQueue;
  }

  /** To be called once, when the route is made. */
  add(user: LinkListener): void {
    this.#user = user;
    this.#atHome = { ...user, linkReady: this.#move, linkLost: this.#move };
    this.#home.add(this.#atHome);
    this.#inUse.add(this);
  }

  remove(): void {
    this.#inUse.delete(this);
    this.#home.remove(this.#atHome);
    this.#preferred?.remove(this.#atPreferred);
  }

  leave(machine: ClientMachine, why: ProtocolError): void {
    // Later, because the caller is just planning its next attempt, and a move begins one.
    queueMicrotask(() => {
      if (machine === this.#home.machine) return this.#home.leave(machine, why);
      this.#shun();
    });
  }

  #shun(): void {
    this.#shunsUntilMs = performance.now() + SHUN_MS;
    this.prefer(null);
  }

  prefer(link: Link | null): void {
    this.#preferred?.remove(this.#atPreferred);
    this.#preferred = performance.now() < this.#shunsUntilMs ? null : link;
    this.#preferred?.add(this.#atPreferred);
    this.#move();
  }

  readonly #move = (): void => {
    const machine = this.#preferred?.machine ?? this.#home.machine;
    if (machine === this.machine) return;
    this.machine = machine;
    this.#user.linkLost?.();
    if (machine === null) return;
    this.#user.linkMoved?.();
    this.#user.linkReady(machine);
  };

  readonly #atPreferred: LinkListener = {
    linkReady: this.#move,
    linkLost: this.#move,
    linkFailed: this.#move,
    linkUnserved: () => this.#shun(),
  };
}

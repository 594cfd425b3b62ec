// The brokers and leaders that one response shows to one client.
//
// Invariants: every leader is a listed broker. A leader is only a hint: every node serves every request, so an outdated
// one costs a hop.
import type { BrokerNode } from '../../node/cluster/facts.ts';
import type { Directory } from '../../node/directory.ts';
import { type Address, parseAddress } from '../../text/units.ts';
import { KAFKA_GROUPS_LOG } from '../../wire/hidden-logs.ts';
import { Role } from '../../wire/ops.ts';
import type { KafkaCaller } from '../connection/caller.ts';

/** The id of a node that a client sees as the only broker, or that the catalog has not registered yet. */
const DEFAULT_ID = 0;

export interface Broker extends Address {
  readonly id: number;
}

/** Whether the client may send some of its requests to other nodes. */
export function seesCluster(caller: KafkaCaller): boolean {
  return brokerNodesOf(caller).length > 0;
}

/** Returns an empty list if the client sees only this node. */
function brokerNodesOf({ entry, front }: KafkaCaller): BrokerNode[] {
  const nodes = entry.mayReachCluster ? (front.service.parts.directory.cluster?.brokers() ?? []) : [];
  return nodes.some(({ isSelf }) => !isSelf) ? nodes : [];
}

export class BrokerView {
  readonly self: Broker;
  readonly listed: readonly Broker[];
  readonly #directory: Directory;
  /** The brokers that may be named as leaders, by node name. */
  readonly #living = new Map<string, Broker>();

  constructor(caller: KafkaCaller) {
    const { directory } = caller.front.service.parts;
    const nodes = brokerNodesOf(caller);
    // A node in a minority may itself be the one that has failed, so its clients must not forget the others.
    const listsAll = nodes.length > 0 && !directory.cluster!.hasLivingMajority;
    const listed: Broker[] = [];
    this.#directory = directory;
    this.self = { id: DEFAULT_ID, ...caller.entry.broker };
    for (const { name, id, address, isSelf, isAlive } of nodes) {
      const broker = { id, ...parseAddress(address) };
      if (isSelf) this.self = broker;
      if (isAlive) this.#living.set(name, broker);
      if (isAlive || listsAll) listed.push(broker);
    }
    this.listed = listed.includes(this.self) ? listed : [this.self, ...listed];
  }

  get controller(): Broker {
    if (this.#living.size === 0) return this.self;
    return this.#living.get(this.#directory.cluster!.describe().catalogLeader) ?? this.self;
  }

  get coordinator(): Broker {
    return this.leaderOf(KAFKA_GROUPS_LOG);
  }

  /** Returns `count` ids: the leader, the other living brokers that have a replica, and then the leader again. */
  replicasOf(log: string, count: number): number[] {
    const leader = this.leaderOf(log).id;
    const place = count > 1 && this.#living.size > 0 ? this.#directory.find(log) : null;
    const replicas = place === null ? [] : this.#directory.cluster!.rolesOf(place).replicas;
    const ids = [...new Set([leader, ...replicas.flatMap(({ node }) => this.#living.get(node)?.id ?? [])])];
    return Array.from({ length: count }, (_, i) => ids[i] ?? leader);
  }

  /**
   * If the leader is not a living broker, or is unknown because of an election or because this node has no replica,
   * returns a substitute on which the nodes agree.
   */
  leaderOf(log: string): Broker {
    const [first] = this.#living.values();
    if (first === undefined) return this.self;
    const place = this.#directory.find(log);
    if (place === null) return first;
    const { leader, replicas } = this.#directory.cluster!.rolesOf(place);
    const voters = replicas.flatMap(({ node, role }) => (role === Role.VOTER ? node : []));
    const name = [leader, ...voters].find((node) => this.#living.has(node));
    return name === undefined ? first : this.#living.get(name)!;
  }
}

// While a node is the only member of its cluster, asks the addresses of `--join` whether another cluster is there
// (catalog/other-cluster.ts).
//
// Invariant: such a node acknowledges nothing until it has asked each address once.
import { setTimeout as delay } from 'node:timers/promises';
import type { FoundingAnswer } from '../../catalog/founding.ts';
import { explainOtherCluster, judgeOtherCluster, type OtherCluster } from '../../catalog/other-cluster.ts';
import { CLUSTER_LOG } from '../../catalog/types.ts';
import type { Cluster } from '../../node/cluster/cluster.ts';
import { type ConfiguredLogs, isUnusedLog } from '../../node/unused-cluster.ts';
import { CallError } from '../../peers/calls.ts';
import type { Peers } from '../../peers/peers.ts';
import { confirmed } from '../../replica/read.ts';
import { resolveAddress } from '../../tls/dial.ts';
import { ignoreError, ProtocolError } from '../../wire/errors.ts';
import { parseJson } from '../../wire/json-shapes.ts';
import type { Parts } from '../parts.ts';

const ASK_EVERY_MS = 1_000;
const ASK_TIMEOUT_MS = 2_000;
const LOOK = Buffer.from(JSON.stringify({ kind: 'look' }));
const ASKING = 'it is alone in its cluster, and is checking whether --join leads to another one';
const JOINING = 'it is empty, and is about to join the cluster that --join names';

export type WatchParts = Pick<Parts, 'settings' | 'logger' | 'identity' | 'node'>;

export class JoinWatch {
  /** Resolves when this node must discard its cluster, and join the other. */
  readonly yielded: Promise<void>;
  readonly #parts: WatchParts;
  readonly #cluster: Cluster;
  readonly #peers: Peers;
  readonly #configured: ConfiguredLogs;
  /** By address. A working cluster that stops responding stays here, because it still lacks this node's records. */
  readonly #others = new Map<string, OtherCluster & { readonly isWorking: boolean }>();
  #yield = (): void => {};

  constructor(parts: WatchParts, peers: Peers, configured: ConfiguredLogs) {
    this.#parts = parts;
    this.#cluster = parts.node.cluster!;
    this.#peers = peers;
    this.#configured = configured;
    this.yielded = new Promise((resolve) => (this.#yield = resolve));
    // Until it is known, the other node must assume that this one yields, or both might.
    this.#cluster.mayYield = this.#isAlone;
    // A founder has only just asked.
    if (this.#isAlone && !parts.identity.fresh) this.#cluster.standing.refuseWrites(ASKING);
  }

  get isYielding(): boolean {
    return this.#cluster.isYielding;
  }

  /** Resolves with `isYielding` after the first round of questions. The rounds continue until `isStopping`. */
  async begin(isStopping: () => boolean): Promise<boolean> {
    await this.#round();
    void this.#repeat(isStopping);
    return this.isYielding;
  }

  async #repeat(isStopping: () => boolean): Promise<void> {
    while (!this.isYielding) {
      await delay(ASK_EVERY_MS, undefined, { ref: false });
      if (isStopping()) return;
      await this.#round();
    }
  }

  get #isAlone(): boolean {
    return this.#peers.list().length === 0 && !this.#cluster.standing.isRetired;
  }

  async #round(): Promise<void> {
    if (this.#isAlone) {
      const addresses = (await Promise.all(this.#parts.settings.join.map(resolveAddress))).flat();
      await Promise.all(addresses.map((address) => this.#ask(address)));
    }
    const isEmpty = this.#isAlone && (await this.#isEmpty());
    if (!this.#isAlone) this.#others.clear();
    this.#cluster.mayYield = isEmpty && this.#isAlone;
    this.#act(isEmpty);
  }

  async #ask(address: string): Promise<void> {
    // This node has responded there itself, and one question a second would keep an idle node busy.
    if (this.#others.get(address)?.clusterId === this.#parts.identity.clusterId) return;
    try {
      const bytes = await this.#peers.askAt(address, LOOK, ASK_TIMEOUT_MS);
      const answer = parseJson(bytes.toString()) as FoundingAnswer | null;
      if (answer?.kind !== 'member') {
        this.#others.delete(address);
        return;
      }
      const { clusterId, mayYield = false, hasLeader = true } = answer;
      this.#others.set(address, {
        clusterId: String(clusterId),
        mayYield,
        isWorking: hasLeader && !mayYield,
      });
    } catch (error) {
      if (!(error instanceof CallError)) throw error;
      if (this.#others.get(address)?.isWorking === false) this.#others.delete(address);
    }
  }

  /** A log that is still replaying may look empty. The restart then finds its records, and keeps the cluster. */
  async #isEmpty(): Promise<boolean> {
    const { replicas } = this.#parts.node;
    const logs = [...this.#cluster.own.catalog.logs.values()].filter(({ name }) => name !== CLUSTER_LOG);
    for (const { uid, name, phase } of logs) {
      const slot = replicas.get(uid);
      if (phase !== 'live' || !this.#configured.has(name) || slot == null) return false;
      await replicas.opener.open(slot);
      const { replica } = slot;
      if (replica === null) return false;
      await confirmed(replica).catch(ignoreError(ProtocolError));
      if (!isUnusedLog(slot.descriptor, replica.state, this.#configured)) return false;
    }
    return true;
  }

  #act(isEmpty: boolean): void {
    const { identity, logger } = this.#parts;
    const { clusterId, formerNodeIds = [], formerClusterIds = [] } = identity;
    const isRecorded = formerClusterIds.length >= formerNodeIds.length;
    const self = { clusterId, isEmpty, formerClusterIds: isRecorded ? formerClusterIds : null };
    const find = (verdict: string) =>
      [...this.#others].find(([, other]) => judgeOtherCluster(self, other) === verdict);
    const [target, conflict] = [find('join'), find('refuse-writes')];
    const { standing } = this.#cluster;
    if (target !== undefined) {
      logger.log('info', 'joining another cluster', { clusterId: target[1].clusterId, through: target[0] });
      this.#cluster.isYielding = true;
      standing.refuseWrites(JOINING);
      this.#yield();
      return;
    }
    const reason = conflict === undefined ? '' : explainOtherCluster(...conflict);
    const isNew = standing.refuseWrites(reason);
    if (isNew && conflict?.[1].mayYield === false)
      logger.log('error', 'join leads to another cluster', { reason });
  }
}

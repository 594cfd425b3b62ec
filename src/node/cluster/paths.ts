// Watches the network paths between this node and the other live members. Gossip can find a way around a
// broken path, but entries and forwarded requests cannot.
//
// Invariant: a path counts as broken only for as long as its other end is known to be alive, so a node that
// was dead or paused does not look like a broken path when it returns.
import type { Id } from '../../catalog/types.ts';
import { NodeState } from '../../wire/ops.ts';
import { Impairment, RECOVERY_MS } from '../impairments.ts';
import type { ClusterParts } from './own-catalog.ts';

const LOOK_EVERY_MS = 250;
/** `whyApart` reports a path only after this time. */
const NOTICED_MS = 5_000;
/** From this duration on, the server log and the status report the path, and leaders move. */
export const APART_MS = 10_000;

export class Paths {
  readonly #parts: ClusterParts;
  /** For how long each broken path has been broken, by the node at its other end. */
  #broken = new Map<Id, number>();
  #lookedMs = 0;
  #suspectAtMs = -Infinity;

  constructor(parts: ClusterParts) {
    this.#parts = parts;
  }

  tick(): void {
    const { peers, context } = this.#parts;
    const { nowMs } = context.diskHealth;
    const elapsedMs = nowMs - this.#lookedMs;
    if (elapsedMs < LOOK_EVERY_MS) return;
    this.#lookedMs = nowMs;
    const before = this.#broken;
    this.#broken = new Map();
    for (const { nodeId, node: peer, alive } of peers.list()) {
      const reason = peers.whyApart?.(nodeId) ?? '';
      const formerMs = before.get(nodeId) ?? NOTICED_MS;
      if (reason === '') {
        if (formerMs >= APART_MS) context.logEvent('info', 'path between nodes works again', { peer });
      } else if (alive || peers.stateOf(nodeId) === NodeState.SUSPECT) {
        const brokenMs = formerMs + (alive ? elapsedMs : 0);
        this.#broken.set(nodeId, brokenMs);
        const isNew = formerMs < APART_MS && brokenMs >= APART_MS;
        if (isNew) context.logEvent('warn', 'path between nodes is broken', { peer, reason });
      }
    }
    if (this.longestMs >= APART_MS) this.#suspectAtMs = nowMs;
  }

  /** For how long the oldest broken path has been broken, or 0 if all paths work. */
  get longestMs(): number {
    return Math.max(0, ...this.#broken.values());
  }

  /** Whether the path to this node has been broken for `APART_MS`. */
  isBroken(nodeId: Id): boolean {
    return (this.#broken.get(nodeId) ?? 0) >= APART_MS;
  }

  /** A note for each such path. */
  get notes(): string[] {
    const broken = this.#parts.peers.list().filter(({ nodeId }) => this.isBroken(nodeId));
    return broken.map(({ node }) => `the network path between this node and ${node} is broken`);
  }

  get impairments(): number {
    const isSuspect = this.#lookedMs - this.#suspectAtMs < RECOVERY_MS;
    return (this.#broken.size > 0 ? Impairment.PATH_BROKEN : 0) | (isSuspect ? Impairment.PATH_SUSPECT : 0);
  }
}

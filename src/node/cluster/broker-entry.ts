// Keeps this node's Kafka address in the catalog up to date. Every node runs this, because one that has been
// restarted without `--kafka-brokers cluster` must withdraw its address.
//
// Invariant: the cluster ticks this only once it is raised, because the command would stop a release before 0.9.
import { ignoreError, ProtocolError } from '../../wire/errors.ts';
import type { ClusterParts } from './own-catalog.ts';

const ASK_MS = 30_000;
const RETRY_MS = 1_000;

export class BrokerEntry {
  readonly #parts: ClusterParts;
  readonly #address: () => string | null;
  #nextAttemptMs = -Infinity;

  constructor(parts: ClusterParts, address: () => string | null) {
    this.#parts = parts;
    this.#address = address;
  }

  tick(nowMs: number): void {
    const { own, context } = this.#parts;
    if (nowMs < this.#nextAttemptMs) return;
    const node = own.catalog.nodes.get(context.raft.nodeId);
    if (node === undefined || node.standing === 'removed') return;
    const address = this.#address();
    if (address !== (node.broker?.address ?? null)) void this.#register(address, nowMs + ASK_MS);
  }

  async #register(address: string | null, deadlineMs: number): Promise<void> {
    const { own, context } = this.#parts;
    const command = { kind: 'setBroker', nodeId: context.raft.nodeId, address } as const;
    this.#nextAttemptMs = Infinity;
    await own.ask({ ask: 'command', command }, deadlineMs).catch(ignoreError(ProtocolError));
    this.#nextAttemptMs = context.clock.monotonicMs() + RETRY_MS;
  }
}

// A node whose disk is full, stalled or failed cannot replicate the catalog's log. Instead it borrows a copy of
// the leader's state and keeps it in memory, so that it can still create logs, discover new ones and forward
// requests.
//
// Invariant: borrowed state is committed state, and it is dropped only when the local replica has applied at
// least as much.
import type { Catalog } from '../../catalog/catalog.ts';
import { CallError } from '../../peers/calls.ts';
import { Topic } from '../../peers/topics.ts';
import { StateError } from '../../replica/control.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { FRAME_SIZE_MAX } from '../../wire/limits.ts';
import type { ClusterPeers } from './ports.ts';

const ASK_EVERY_MS = 200;
const ASK_MS = 5_000;
/** Limits the transfer rate, so that a large catalog is fetched less often. */
const BYTES_PER_MS = 1024;
/** The catalog image must fit in a frame after it is quoted as a JSON string. */
const IMAGE_SIZE_MAX = FRAME_SIZE_MAX / 2;

/** Asks the catalog's leader for a copy of its state. */
interface LoanRequest {
  readonly ask: 'read';
  /** The requesting node already has the catalog's state up to this index. */
  readonly lendAfter: number;
}

interface LoanAnswer {
  readonly index?: unknown;
  readonly image?: unknown;
}

/** Returns the leader's response if `request` asks for a copy of the catalog, and null otherwise. */
export function lend(request: object, { state }: LogReplica): Buffer | null {
  const { lendAfter } = request as Partial<LoanRequest>;
  if (typeof lendAfter !== 'number') return null;
  const image = state.appliedIndex > lendAfter ? state.machine?.encode() : undefined;
  const fits = image !== undefined && image.length <= IMAGE_SIZE_MAX;
  const answer: LoanAnswer = fits ? { index: state.appliedIndex, image: image.toString() } : {};
  return Buffer.from(JSON.stringify(answer));
}

export class CatalogLoan {
  /** The index of the last entry in the borrowed state, or 0 if nothing is borrowed. */
  index = 0;
  #catalog: Catalog | null = null;
  readonly #peers: ClusterPeers;
  readonly #newCatalog: () => Catalog;
  readonly #changed: () => void;
  #askAtMs = 0;

  constructor(peers: ClusterPeers, newCatalog: () => Catalog, changed: () => void) {
    this.#peers = peers;
    this.#newCatalog = newCatalog;
    this.#changed = changed;
  }

  /**
   * Returns the borrowed catalog while it is ahead of the local replica. Once the replica catches up, drops
   * it and returns null.
   */
  newerThan(appliedIndex: number): Catalog | null {
    if (appliedIndex >= this.index) {
      this.#catalog = null;
      this.index = 0;
    }
    return this.#catalog;
  }

  /** Refreshes the borrowed state. Called on each tick while the local replica cannot write. */
  renew(nowMs: number, leaderNode: string, appliedIndex: number): void {
    if (nowMs < this.#askAtMs) return;
    this.#askAtMs = Infinity;
    void this.#borrow(leaderNode, Math.max(appliedIndex, this.index)).then((size) => {
      this.#askAtMs = nowMs + ASK_EVERY_MS + size / BYTES_PER_MS;
    });
  }

  /** Resolves with the size in bytes of the state received, or 0 if none was. */
  async #borrow(leaderNode: string, lendAfter: number): Promise<number> {
    const question = Buffer.from(JSON.stringify({ ask: 'read', lendAfter } satisfies LoanRequest));
    try {
      const bytes = await this.#peers.ask(leaderNode, Topic.CATALOG, question, ASK_MS);
      const { index, image } = (JSON.parse(bytes.toString()) ?? {}) as LoanAnswer;
      if (typeof index !== 'number' || typeof image !== 'string' || index <= lendAfter) return 0;
      const catalog = this.#newCatalog();
      catalog.restore(Buffer.from(image));
      this.#catalog = catalog;
      this.index = index;
      this.#changed();
      return bytes.length;
    } catch (error) {
      if (error instanceof CallError || error instanceof StateError || error instanceof SyntaxError) return 0;
      throw error;
    }
  }
}

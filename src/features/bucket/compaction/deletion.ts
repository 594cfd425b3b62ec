// The deletions of one sweep. An object that cannot be deleted is counted and left for a later sweep.
//
// A retention policy can protect millions of consecutive objects, and one request for each would block
// compaction. After many consecutive failures, the sweep therefore tries only samples, at growing distances,
// until a deletion succeeds. The distances are random, so repeated sweeps reach every object.
import { forEachAtOnce, type Requests } from '../requests.ts';
import { type StoredObject, StoreError } from '../store.ts';

const DELETES_AT_ONCE = 8;
const FAILURES_BEFORE_SAMPLING = 64;

export class Deletion {
  /** The number of objects whose deletion failed or was skipped. */
  undeleted = 0;
  firstError: StoreError | null = null;
  readonly #requests: Requests;
  readonly #isCanceled: () => boolean;

  constructor(requests: Requests, isCanceled: () => boolean) {
    this.#requests = requests;
    this.#isCanceled = isCanceled;
  }

  get isComplete(): boolean {
    return this.undeleted === 0 && !this.#isCanceled();
  }

  /** Considers the keys that sort after `after`. Rejects with StoreError only if the listing fails. */
  async deleteWhere(
    prefix: string,
    isObsolete: (object: StoredObject) => boolean,
    after?: string,
  ): Promise<void> {
    const { randomBytes } = this.#requests.traffic.ports;
    let undeletedInARow = 0;
    let toSkip = 0;
    const deleteOrSkip = async ({ key }: StoredObject): Promise<void> => {
      if (this.#isCanceled()) return;
      if (toSkip > 0) {
        toSkip--;
      } else if (await this.#delete(key)) {
        undeletedInARow = toSkip = 0;
        return;
      } else if (undeletedInARow >= FAILURES_BEFORE_SAMPLING) {
        toSkip = Math.floor((undeletedInARow / 4) * (randomBytes(1)[0]! / 256));
      }
      undeletedInARow++;
      this.undeleted++;
    };
    for await (const objects of this.#requests.scan(prefix, after)) {
      await forEachAtOnce(objects.filter(isObsolete), DELETES_AT_ONCE, deleteOrSkip);
      if (this.#isCanceled()) return;
    }
  }

  async #delete(key: string): Promise<boolean> {
    try {
      await this.#requests.delete(key);
      return true;
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      this.firstError ??= error;
      return false;
    }
  }
}

// Finishes the work of an abandoned instance: claims its marker, takes over its prefix, delivers its backlog,
// and deletes it.
//
// Invariant: a prefix is deleted only by a process that has fenced its instance and then delivered everything
// in it.
import { StoreError } from '../bucket/store.ts';
import { Claim } from './claim.ts';
import { DRAINED_KEY, type InstanceView, listInstances, type Release, storeOf } from './markers.ts';
import { type AdoptedNode, AdoptionError, type PoolPorts } from './ports.ts';

const LOOK_MS_MIN = 50;
const LOOK_MS_MAX = 2_000;

interface AdoptionOptions {
  /** Cancels the adoption. The instance is released to other members. */
  readonly signal: AbortSignal;
  /** Decides whether to release the instance after nothing has been delivered for `stalledMs`. */
  hasTimedOut(stalledMs: number): boolean;
  /** Whether to resend the instance's dead letters. */
  readonly retriesDead?: boolean;
  /** Whether to delete the instance even if dead letters, or records without a forward, remain. */
  readonly discards?: boolean;
}

export interface AdoptionResult {
  readonly instance: string;
  /** `taken` means that another process holds the instance's marker. */
  readonly outcome: 'drained' | 'taken' | Release;
  /** Why the instance was left or parked, or what was discarded. Otherwise ''. */
  readonly reason: string;
}

type Verdict = Omit<AdoptionResult, 'instance'>;

const DRAINED: Verdict = { outcome: 'drained', reason: '' };

export class Adoption {
  /** The number of records still to be sent, or 0 until that is known. */
  unsent = 0;
  readonly #ports: PoolPorts;
  readonly #options: AdoptionOptions;
  readonly #claim: Claim;
  readonly #newestKey: string;
  readonly #over = new AbortController();
  #isLost = false;

  constructor(ports: PoolPorts, view: InstanceView, options: AdoptionOptions) {
    this.#ports = ports;
    this.#options = options;
    this.#newestKey = view.keys.at(-1)!;
    this.#claim = new Claim(ports, view, () => {
      this.#isLost = true;
      this.#over.abort();
    });
  }

  get instance(): string {
    return this.#claim.instance;
  }

  async run(): Promise<AdoptionResult> {
    const { signal } = this.#options;
    const end = (): void => this.#over.abort();
    signal.addEventListener('abort', end);
    try {
      return { instance: this.instance, ...(await this.#claimAndSettle()) };
    } finally {
      signal.removeEventListener('abort', end);
    }
  }

  async #claimAndSettle(): Promise<Verdict> {
    let verdict: Verdict;
    try {
      if (!(await this.#isAsSeen()) || !(await this.#claim.win())) return { outcome: 'taken', reason: '' };
    } catch (error) {
      return leftFor(error);
    }
    try {
      verdict = await this.#judge();
      if (verdict.outcome === 'drained') await this.#claim.erase();
    } catch (error) {
      verdict = leftFor(error);
    }
    if (verdict.outcome === 'drained') return verdict;
    await this.#claim.release(verdict.outcome === 'parked' ? 'parked' : 'left', verdict.reason);
    return this.#isLost ? { outcome: 'taken', reason: '' } : verdict;
  }

  /**
   * Whether no other process has claimed the instance since it was listed, which may be minutes ago. Creating
   * the next marker would not prove that, because old markers are deleted and their numbers become free.
   */
  async #isAsSeen(): Promise<boolean> {
    const [now] = await listInstances(this.#ports.store, this.instance);
    return now?.keys.at(-1) === this.#newestKey;
  }

  async #judge(): Promise<Verdict> {
    const store = storeOf(this.#ports.store, this.instance);
    const isDrained = async (): Promise<boolean> => (await store.get(DRAINED_KEY)) !== null;
    if (await isDrained()) return DRAINED;
    let node: AdoptedNode;
    try {
      node = await this.#ports.adopt(this.instance, store, this.#over.signal);
    } catch (error) {
      if (!(error instanceof AdoptionError && error.isPermanent)) throw error;
      // Objects may be missing because another process has delivered the records and begun to delete them.
      return (await isDrained()) ? DRAINED : { outcome: 'parked', reason: error.message };
    }
    try {
      if (this.#options.retriesDead) await node.retryDead();
      return await this.#deliver(node);
    } finally {
      await node.close();
    }
  }

  async #deliver(node: AdoptedNode): Promise<Verdict> {
    const { clockMs, sleep } = this.#ports;
    const { signal } = this.#over;
    const startMs = clockMs();
    for (let movedMs = startMs; ;) {
      const { unsent, obstacles } = await node.backlog();
      if (unsent !== this.unsent) movedMs = clockMs();
      this.unsent = unsent;
      if (unsent === 0) {
        const isDone = obstacles.length === 0 || this.#options.discards === true;
        return { outcome: isDone ? 'drained' : 'parked', reason: obstacles.join('; ') };
      }
      if (node.isFenced || signal.aborted || this.#options.hasTimedOut(clockMs() - movedMs)) {
        return { outcome: 'left', reason: unsentText(unsent) };
      }
      await sleep(Math.min(LOOK_MS_MAX, LOOK_MS_MIN + (clockMs() - startMs) / 10), signal);
    }
  }
}

export function unsentText(count: number): string {
  return `${count} ${count === 1 ? 'record is' : 'records are'} unsent`;
}

function leftFor(error: unknown): Verdict {
  if (!(error instanceof StoreError || error instanceof AdoptionError)) throw error;
  return { outcome: 'left', reason: error.message };
}

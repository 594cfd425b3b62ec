// A request to the owner that stays valid while the owner uploads, and expires unless its sender renews it.
//
// The key names the writer id of the owner's fence and a time slot of the store's clock. The owner therefore
// finds the signal with one GET, and a renewal needs no overwrite or deletion, which a retention policy would
// reject. A lost or stale signal never affects safety.
import { BadObjectError, unlessStoreError } from '../errors.ts';
import { signalKey } from '../format/objects.ts';
import { Requests, type Traffic } from '../requests.ts';

/** At 2 s per poll, a slot lasts 10 s. A signal covers the current slot and the next one. */
const POLLS_PER_SLOT = 5;

/** The methods ignore failed requests, and reject only with EndedError. */
export class TimedSignal {
  readonly #requests: Requests;
  readonly #prefix: string;
  readonly #slotMs: number;
  readonly #sentKeys = new Set<string>();

  constructor(traffic: Traffic, prefix: string, pollMs: number) {
    this.#requests = new Requests(traffic, () => false);
    this.#prefix = prefix;
    this.#slotMs = POLLS_PER_SLOT * pollMs;
  }

  /** Sends or renews the signal. Repeated calls within one slot send no request. */
  async send(writer: string, contents: object): Promise<void> {
    const slot = this.#slot();
    const keys = [slot, slot + 1].map((one) => signalKey(this.#prefix, one, writer));
    const bytes = Buffer.from(`${JSON.stringify(contents)}\n`);
    const create = async (key: string): Promise<void> => {
      if (!this.#sentKeys.has(key)) await this.#requests.create(key, bytes);
      this.#sentKeys.add(key);
    };
    await Promise.all([this.#deleteExcept(keys), ...keys.map((key) => create(key).catch(unlessStoreError))]);
  }

  withdraw(): Promise<void> {
    return this.#deleteExcept([]);
  }

  /** Resolves with the contents of the current signal for `writer`, or with null. */
  receive(writer: string): Promise<Buffer | null> {
    return readSignal(this.#requests, signalKey(this.#prefix, this.#slot(), writer));
  }

  async #deleteExcept(kept: readonly string[]): Promise<void> {
    const keys = [...this.#sentKeys].filter((key) => !kept.includes(key));
    for (const key of keys) this.#sentKeys.delete(key);
    await Promise.all(keys.map((key) => this.#requests.delete(key).catch(unlessStoreError)));
  }

  #slot(): number {
    const { store, clock } = this.#requests.traffic.ports;
    return Math.floor((store.dateMs() ?? clock.wallMs()) / this.#slotMs);
  }
}

/** Resolves with null if the signal does not exist or cannot be read. */
export async function readSignal(requests: Requests, key: string): Promise<Buffer | null> {
  try {
    return await requests.get(key);
  } catch (error) {
    if (!(error instanceof BadObjectError)) unlessStoreError(error);
    return null;
  }
}

// Keeps simulated nodes at active version 6, where groups use leases, until a test raises it.
import { type ActiveVersion, notUpgraded } from '../../../src/node/active-version.ts';

const LEASES_VERSION = 6;

export class HeldVersion {
  #isRaised = false;
  readonly #informed = new WeakSet<ActiveVersion>();

  get isRaised(): boolean {
    return this.#isRaised;
  }

  /** As in a cluster, a node learns of the new version when it asks for it, or else at some later time. */
  hold(version: ActiveVersion): void {
    const real = Object.getOwnPropertyDescriptor(Object.getPrototypeOf(version), 'current')!.get!.bind(
      version,
    );
    const require = version.require.bind(version);
    const current = (): number => (this.#informed.has(version) ? real() : Math.min(LEASES_VERSION, real()));
    Object.defineProperty(version, 'current', { get: current });
    version.require = async (need) => {
      if (current() >= need.version) return;
      this.inform(version);
      if (need.version > LEASES_VERSION && !this.#isRaised)
        throw notUpgraded(need, LEASES_VERSION, 'raise it');
      await require(need);
    };
  }

  raise(): void {
    this.#isRaised = true;
  }

  inform(version: ActiveVersion): void {
    if (this.#isRaised) this.#informed.add(version);
  }
}

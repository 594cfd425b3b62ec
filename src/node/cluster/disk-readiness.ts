// Decides whether this node is unready because of its disk. An unready sidecar takes its application out of
// service, which helps only while other nodes can serve. Storage that all nodes share stalls all of them.
import { serversOf } from '../../catalog/placement.ts';
import { Impairment } from '../impairments.ts';
import type { ClusterParts } from './own-catalog.ts';

export class DiskReadiness {
  readonly #parts: ClusterParts;
  /** True from the moment when this disk was broken while most others worked, until it has recovered. */
  #wasBrokenAlone = false;

  constructor(parts: ClusterParts) {
    this.#parts = parts;
  }

  tick(): void {
    const { diskHealth } = this.#parts.context;
    if (diskHealth.isBroken) this.#wasBrokenAlone ||= this.#doMostDisksWork;
    else if (diskHealth.hasRecovered) this.#wasBrokenAlone = false;
  }

  /** Why the node is not ready, or null if its disk is no reason. */
  get whyNot(): string | null {
    if (!this.#wasBrokenAlone || !this.#doMostDisksWork) return null;
    return this.#parts.context.diskHealth.problem || 'its disk works again, but not for a full minute yet';
  }

  /** Whether other nodes that report a working disk are a majority of the servers. */
  get #doMostDisksWork(): boolean {
    const { own, peers } = this.#parts;
    const servers = serversOf(own.catalog);
    const working = servers.filter(({ nodeId }) => {
      const impairments = peers.impairmentsOf?.(nodeId) ?? null;
      return impairments !== null && (impairments & Impairment.DISK_STUCK) === 0;
    });
    return working.length * 2 > servers.length;
  }
}

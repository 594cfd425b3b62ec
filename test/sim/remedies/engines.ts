// The forwards and mirrors of one server process. This stands in for src/wiring/forwards/.
import { ENGINE } from '../../../src/features/forwards/engine.ts';
import { Forwards } from '../../../src/features/forwards/forwards.ts';
import { Mirrors } from '../../../src/features/mirrors/mirrors.ts';
import type { SimNode } from '../node/sim-node.ts';
import type { RemedySite } from './site.ts';
import type { Workload } from './workload.ts';

export class Engines {
  readonly forwards: Forwards;
  readonly mirrors: Mirrors;

  constructor(site: RemedySite, node: SimNode, workloads: readonly Workload[]) {
    const forwards = workloads.flatMap((workload) => workload.forwardOn?.(site, node) ?? []);
    const mirrors = workloads.flatMap((workload) => workload.mirrorOn?.(site, node) ?? []);
    const service = node.service!;
    this.forwards = new Forwards({ node: node.node!, service, forwards, engine: ENGINE, random: () => 0.1 });
    this.mirrors = new Mirrors(service, node.features!, mirrors);
  }

  begin(): void {
    void this.forwards.begin();
    this.mirrors.begin();
  }

  stop(): void {
    this.forwards.stop();
    this.mirrors.stop();
  }
}

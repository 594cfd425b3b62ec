// The interface through which a feature takes part in the check of remedies.
import type { Forward } from '../../../src/features/forwards/upstream.ts';
import type { MirrorSettings } from '../../../src/features/mirrors/task.ts';
import type { AnyModule } from '../../../src/replica/modules/module.ts';
import type { SimNode } from '../node/sim-node.ts';
import type { Facts } from './facts.ts';
import type { Loss } from './loss.ts';
import type { Recorder } from './recorder.ts';
import type { Client, RemedySite } from './site.ts';

/** The twin or the damaged site, as one workload sees it. */
export interface Branch {
  readonly site: RemedySite;
  readonly client: Client;
  readonly loss: Loss;
  readonly facts: Facts;
}

/** Only `build` may change a workload's history, because both branches share it. */
export interface Workload {
  /** The name of its main log. The names of its other logs contain this one. */
  readonly log: string;
  /** The state modules that it covers. A run fails unless `build` gives each of them some state. */
  readonly modules: readonly AnyModule[];
  /** The modules that have state only in a cluster. */
  readonly clusterModules?: readonly AnyModule[];
  forwardOn?(site: RemedySite, node: SimNode): Forward;
  mirrorOn?(site: RemedySite, node: SimNode): MirrorSettings;
  build(recorder: Recorder): Promise<void>;
  /** Uses the feature while a file is missing. Its requests may fail. */
  runDegraded?(site: RemedySite): Promise<void>;
  /** Follows the advice for a file that was put back. */
  afterPutBack?(site: RemedySite): Promise<void>;
  /** Observes what is left of the history, finishes pending work, and creates lost definitions again. */
  resume(branch: Branch): Promise<void>;
  /** Checks new work. It is called before and after another restart, each time with another `value`. */
  probe(branch: Branch, value: string): Promise<void>;
}

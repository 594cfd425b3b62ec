// What one node gives to its logs, its directory and its service: the context of a replica, with the node's own classes
// behind some of the ports.
import type { VersionRange } from './active-version.ts';
import type { PeerWatch } from '../peers/watch.ts';
import type { RaftContext, ReplicaContext } from '../replica/context.ts';
import type { WriteJournal } from '../segment/write-journal/journal.ts';
import type { Ages } from './time/ages.ts';
import type { TrustedClock } from './time/clock.ts';
import type { DiskHealth } from './disk/disk-health.ts';
import type { DueClock } from './time/due-clock.ts';
import type { MemoryBudget } from './memory-budget.ts';
import type { Space } from './disk/space.ts';

export interface NodeContext extends ReplicaContext {
  readonly raft: RaftContext & { readonly watch: PeerWatch };
  readonly clock: TrustedClock;
  readonly dueClock: DueClock;
  readonly logsMax: number;
  readonly versions: VersionRange;
  readonly ages: Ages;
  readonly space: Space;
  readonly diskHealth: DiskHealth;
  readonly memoryBudget: MemoryBudget;
  readonly writeJournal: WriteJournal;
}

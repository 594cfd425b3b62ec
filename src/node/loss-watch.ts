// Knows when each forward and group last lost a record. Their counters alone cannot raise an alert for a loss that
// precedes the first scrape, such as one by retention directly after a startup.
import { FORWARD_POSITION_PREFIX, FORWARDS } from '../replica/modules/forwards/forwards.ts';
import { GROUPS } from '../replica/modules/groups/groups.ts';
import { GROUP_POSITION_PREFIX } from '../replica/modules/readers.ts';
import type { ModuleStates } from '../replica/modules/states.ts';
import type { LogReplica } from '../replica/replica.ts';
import type { LeaderService } from './leader-work.ts';
import type { LogSlot } from './logs/opener.ts';
import type { Node } from './node.ts';

interface Losses {
  readonly count: number;
  /** The monotonic time at which the count rose, or null if that happened before this node led the log. */
  readonly atMs: number | null;
}

export class LossWatch implements LeaderService {
  readonly #node: Node;
  /** By the reader's name (replica/modules/readers.ts). A reader without an entry has lost nothing. */
  readonly #losses = new WeakMap<LogSlot, Map<string, Losses>>();
  /** The logs whose counts were noted when this node began to lead them. */
  readonly #led = new WeakSet<LogSlot>();

  constructor(node: Node) {
    this.#node = node;
    node.leaderWork.add(this);
    node.context.onLeading = (replica) => {
      const slot = node.replicas.get(replica.descriptor.uid);
      if (slot) this.#note(slot, replica.overlay.modules, null);
    };
  }

  start(): null {
    return null;
  }

  watch({ group, overlay, context }: LogReplica, slot: LogSlot): void {
    if (group.office !== 'leading') return;
    this.#note(slot, overlay.modules, this.#led.has(slot) ? context.clock.monotonicMs() : null);
  }

  /** Returns the time since the reader's last loss, or null if it is unknown. `count` is the reader's total. */
  ageMs(log: string, kind: 'forward' | 'group', name: string, count: number): number | null {
    const slot = count === 0 ? null : this.#node.directory.find(log)?.here;
    if (!slot || !this.#led.has(slot)) return null;
    const prefix = kind === 'forward' ? FORWARD_POSITION_PREFIX : GROUP_POSITION_PREFIX;
    const known = this.#losses.get(slot)?.get(prefix + name);
    const nowMs = this.#node.context.clock.monotonicMs();
    if (known !== undefined && known.count >= count) return known.atMs === null ? null : nowMs - known.atMs;
    // The log may have been closed before the next sweep.
    this.#losses.set(slot, new Map(this.#losses.get(slot)).set(prefix + name, { count, atMs: nowMs }));
    return 0;
  }

  #note(slot: LogSlot, modules: ModuleStates, atMs: number | null): void {
    const known = this.#losses.get(slot);
    this.#led.add(slot);
    const rows = lossCounts(modules).map(([reader, count]): [string, Losses] => {
      const before = known?.get(reader);
      return [reader, before?.count === count ? before : { count, atMs }];
    });
    if (rows.length > 0) this.#losses.set(slot, new Map(rows));
    else this.#losses.delete(slot);
  }
}

function lossCounts(modules: ModuleStates): [reader: string, count: number][] {
  const counts: [string, number][] = [];
  if (modules.has(FORWARDS))
    for (const { name, lost } of modules.of(FORWARDS).list())
      if (lost > 0) counts.push([FORWARD_POSITION_PREFIX + name, lost]);
  if (modules.has(GROUPS))
    for (const { name, totals } of modules.of(GROUPS).groups())
      if (totals.lost > 0) counts.push([GROUP_POSITION_PREFIX + name, totals.lost]);
  return counts;
}

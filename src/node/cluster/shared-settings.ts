// Compares the settings that the current leader applies to the whole cluster. If they differ between nodes,
// what a client may do can change with each election. A difference is reported but does not count as a
// problem, because every rolling configuration change causes one temporarily.
import type { Id } from '../../catalog/types.ts';
import type { SharedSettings } from './inspector.ts';
import type { ClusterParts } from './own-catalog.ts';
import { askReport } from './survey.ts';

const LOOK_EVERY_MS = 2_000;

/** Its value is 1 if the node has a policy, and otherwise 0. Releases before 0.11 accept only numbers in a report. */
export const POLICY = '--policy';

/**
 * Describes each setting that differs. The caller appends the name of the node that has `ours` to each
 * description.
 */
export function differences(theirs: SharedSettings | undefined, ours: SharedSettings | undefined): string[] {
  return Object.entries(ours ?? {}).flatMap(([flag, own]) => {
    const other = theirs?.[flag] ?? own;
    const show = (value: number): string =>
      flag !== POLICY ? String(value) : value === 1 ? 'set' : 'not set';
    return other === own ? [] : [`its ${flag} is ${show(other)}, but ${show(own)}`];
  });
}

/** Compares settings with each other node once per startup of that node, and logs the differences. */
export class SettingsWatch {
  readonly #parts: ClusterParts;
  readonly #settings: SharedSettings;
  /** For each node, the id of the startup whose settings were last compared. */
  readonly #asked = new Map<Id, string | undefined>();
  /** The nodes that reported no policy at that startup. */
  readonly #withoutPolicy = new Set<Id>();
  #lookedMs = -Infinity;

  constructor(parts: ClusterParts, settings: SharedSettings) {
    this.#parts = parts;
    this.#settings = settings;
  }

  /** Whether a new node needs a policy: this node has one, and no running member is known to lack one. */
  get requiresPolicy(): boolean {
    const { peers } = this.#parts;
    const lacksPolicy = (nodeId: Id): boolean =>
      this.#withoutPolicy.has(nodeId) && this.#asked.get(nodeId) === peers.startOf(nodeId);
    return (
      this.#settings[POLICY] === 1 && !peers.list().some(({ nodeId, alive }) => alive && lacksPolicy(nodeId))
    );
  }

  tick(nowMs: number): void {
    if (nowMs - this.#lookedMs < LOOK_EVERY_MS) return;
    this.#lookedMs = nowMs;
    const { peers, own } = this.#parts;
    for (const nodeId of this.#asked.keys()) {
      if (own.catalog.nodes.has(nodeId)) continue;
      this.#asked.delete(nodeId);
      this.#withoutPolicy.delete(nodeId);
    }
    for (const { nodeId, node, alive } of peers.list()) {
      if (alive && this.#asked.get(nodeId) !== peers.startOf(nodeId)) void this.#compare(nodeId, node);
    }
  }

  async #compare(nodeId: Id, peer: string): Promise<void> {
    const { peers, context } = this.#parts;
    const start = peers.startOf(nodeId);
    const report = await askReport(peers, nodeId);
    if (report === null) return;
    this.#asked.set(nodeId, start);
    if (report.settings?.[POLICY] === 0) this.#withoutPolicy.add(nodeId);
    else this.#withoutPolicy.delete(nodeId);
    const found = differences(report.settings, this.#settings);
    if (found.length === 0) return;
    context.logEvent('warn', 'a setting differs between nodes', {
      peer,
      reason: found.map((difference) => `${difference} here`).join('; '),
      effect: 'the result of a request depends on which node handles it: set the same value on all nodes',
    });
  }
}

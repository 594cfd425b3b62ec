// Compares the settings that the current leader applies to the whole cluster. If they differ between nodes,
// what a client may do can change with each election. A difference is reported but does not count as a
// problem, because every rolling configuration change causes one temporarily.
import type { Id } from '../../catalog/types.ts';
import type { SharedSettings } from './inspector.ts';
import type { ClusterParts } from './own-catalog.ts';
import { askReport } from './survey.ts';

const LOOK_EVERY_MS = 2_000;

/**
 * Describes each setting that differs. The caller appends the name of the node that has `ours` to each
 * description.
 */
export function differences(theirs: SharedSettings | undefined, ours: SharedSettings | undefined): string[] {
  return Object.entries(ours ?? {}).flatMap(([flag, own]) => {
    const other = theirs?.[flag] ?? own;
    return other === own ? [] : [`its ${flag} is ${other}, but ${own}`];
  });
}

/** Compares settings with each other node once per startup of that node, and logs the differences. */
export class SettingsWatch {
  readonly #parts: ClusterParts;
  readonly #settings: SharedSettings;
  /** For each node, the id of the startup whose settings were last compared. */
  readonly #asked = new Map<Id, string | undefined>();
  #lookedMs = -Infinity;

  constructor(parts: ClusterParts, settings: SharedSettings) {
    this.#parts = parts;
    this.#settings = settings;
  }

  tick(nowMs: number): void {
    if (nowMs - this.#lookedMs < LOOK_EVERY_MS) return;
    this.#lookedMs = nowMs;
    const { peers, own } = this.#parts;
    for (const nodeId of this.#asked.keys()) if (!own.catalog.nodes.has(nodeId)) this.#asked.delete(nodeId);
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
    const found = differences(report.settings, this.#settings);
    if (found.length === 0) return;
    context.logEvent('warn', 'a setting differs between nodes', {
      peer,
      reason: found.map((difference) => `${difference} here`).join('; '),
      effect: 'the value of whichever node leads applies: set the same value on all nodes',
    });
  }
}

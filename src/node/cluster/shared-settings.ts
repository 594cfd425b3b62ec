// Settings that act on the whole cluster from whichever node leads. Where they differ, what a client may do
// changes with each election. That is told, and is no problem: every rolling change passes through it.
import type { Id } from '../../catalog/types.ts';
import type { SharedSettings } from './inspector.ts';
import type { ClusterParts } from './own-catalog.ts';
import { askReport } from './survey.ts';

const LOOK_EVERY_MS = 2_000;

/** Each is to be followed by the name of the node that has `ours`. */
export function differences(theirs: SharedSettings | undefined, ours: SharedSettings | undefined): string[] {
  return Object.entries(ours ?? {}).flatMap(([flag, own]) => {
    const other = theirs?.[flag] ?? own;
    return other === own ? [] : [`its ${flag} is ${other}, but ${own}`];
  });
}

/** Compares the settings once with each start of another node, and logs what differs. */
export class SettingsWatch {
  readonly #parts: ClusterParts;
  readonly #settings: SharedSettings;
  /** By node, the id of the start that was asked. */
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
      effect: 'the value of whichever node leads applies: give all nodes the same',
    });
  }
}

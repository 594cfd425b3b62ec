// The copies of one node's replicas together with its copy of the catalog, as the checks of a backup see them.
import type { Catalog } from '../../catalog/catalog.ts';
import { servedNameOf } from '../../wire/partitions.ts';
import { isScheduleLog } from '../../wire/schedules/schedule-log.ts';
import type { CopyFacts } from './copy-facts.ts';

/**
 * - `lag`: a replica on this node is behind. The backup waits for it, and fails if it stays behind.
 * - `absent`: a log has no replica on this node. The backup fails without waiting.
 * - `doubt`: a replica may be behind, or its log may have been replaced. The backup waits briefly, and warns.
 * - `unchecked`: nothing shows whether a replica is behind. The backup warns without waiting.
 */
export type GapKind = 'lag' | 'absent' | 'doubt' | 'unchecked';

export interface Gap {
  readonly kind: GapKind;
  /** The log to copy again, if it is known. */
  readonly uid: string | null;
  readonly message: string;
}

/** What became of the replicas that were found. */
export interface CopyOutcomes {
  readonly copied: readonly CopyFacts[];
  /** The uids of the logs that were found to be deleted. */
  readonly deleted: ReadonlySet<string>;
  /** The uids of the logs that could not be copied. The backup already has a fault for each. */
  readonly failed: ReadonlySet<string>;
}

export interface CatalogCopy {
  readonly catalog: Catalog;
  readonly facts: Pick<CopyFacts, 'lastIndex' | 'configuredNodeId'>;
}

export class Copies {
  readonly all: readonly CopyFacts[];
  readonly catalog: Catalog;
  readonly catalogCopy: CatalogCopy['facts'];
  readonly #outcomes: CopyOutcomes;
  readonly #nodeId: string | null;
  readonly #byUid: Map<string, CopyFacts>;
  readonly #byName: Map<string, CopyFacts>;
  readonly #deletedNames: Set<string>;

  /** `nodeId` is null if the node's identity cannot be read. */
  constructor(outcomes: CopyOutcomes, { catalog, facts }: CatalogCopy, nodeId: string | null) {
    this.all = outcomes.copied;
    this.catalog = catalog;
    this.catalogCopy = facts;
    this.#outcomes = outcomes;
    this.#nodeId = nodeId;
    this.#byUid = new Map(this.all.map((copy) => [copy.descriptor.uid, copy]));
    const live = this.all.filter(({ descriptor }) => !this.isDeleted(descriptor.uid));
    this.#byName = new Map(live.map((copy) => [copy.descriptor.name, copy]));
    for (const copy of live) this.#byName.set(servedNameOf(copy.descriptor), copy);
    const deleted = [...catalog.logs.values()].filter(({ uid }) => this.isDeleted(uid));
    this.#deletedNames = new Set(deleted.map(({ name }) => name));
  }

  byUid(uid: string): CopyFacts | undefined {
    return this.#byUid.get(uid);
  }

  /** Omits deleted logs. */
  byName(name: string): CopyFacts | undefined {
    return this.#byName.get(name);
  }

  isDeleted(uid: string): boolean {
    const phase = this.catalog.logs.get(uid)?.phase;
    return phase === 'deleting' || phase === 'deleted' || phase === 'gone' || this.#outcomes.deleted.has(uid);
  }

  /** Whether the catalog still lists a deleted log of this name. */
  hasDeleted(name: string): boolean {
    return this.#deletedNames.has(name);
  }

  hasFailed(uid: string): boolean {
    return this.#outcomes.failed.has(uid);
  }

  isThisNode(nodeId: string): boolean {
    return this.#nodeId === null || nodeId === this.#nodeId;
  }
}

/** Builds the gap for a target whose copy lacks records that the log `source` has handed off. */
export function lagging(target: CopyFacts, source: string, kind: 'lag' | 'doubt' = 'lag'): Gap {
  const { uid, name } = target.descriptor;
  const records = isScheduleLog(source) ? 'scheduled records' : `records that it received from "${source}"`;
  const lacks = kind === 'lag' ? 'is behind and lacks' : 'may lack';
  return { kind, uid, message: `this node's replica of log "${name}" ${lacks} ${records}` };
}

// The metadata of a bucket as of one pack: a base plus the complete consistent cuts after it, without their
// data. Readers and the owner update it through the same methods.
//
// Invariant: `logs`, `trash` and `node` reflect the last complete cut, while `number` and `writer` are those of
// the last pack.
import { successorOf } from '../../replica/settings.ts';
import type { LogDescriptor } from '../../replica/settings.ts';
import { BadObjectError } from './errors.ts';
import {
  type Base,
  type Changes,
  descriptorOf,
  isSamePoint,
  isSnapshot,
  type LogPoint,
  type NodeRecord,
  type Part,
} from './format/contents.ts';
import { NOBODY, type ObjectHead, ObjectKind, packKey } from './format/objects.ts';

export interface StoredLog {
  readonly descriptor: LogDescriptor;
  readonly end: LogPoint;
  /** The log's earlier uids since the base was read, oldest first. */
  readonly formerUids: readonly string[];
}

export class Ledger {
  /** Null while the prefix is empty. */
  clusterId: string | null = null;
  number = 0;
  writer = NOBODY;
  /** The OwnerFlag bits of the last pack that was added. */
  flags = 0;
  /** Null until the first consistent cut is complete. */
  node: NodeRecord | null = null;
  /** True while a data directory has started its initial upload but not finished it. */
  isUploading = false;
  readonly logs = new Map<string, StoredLog>();
  /** The deleted logs that can still be undeleted. They are not in `logs`. */
  readonly trash = new Map<string, StoredLog>();
  /** The total size of the packs added after the base that this ledger started from. */
  packBytes = 0;
  /**
   * The number of the pack that completed the last consistent cut, or 0 if no cut was completed after the
   * initial base.
   */
  cutNumber = 0;
  /** True if an upload since the ledger's initial base has removed a log or replaced its entries. */
  hasDroppedEntries = false;

  constructor(base: Base | null) {
    if (base === null) return;
    const { nodeId, ack, activeVersion, author, changedAt } = base;
    this.clusterId = base.clusterId;
    this.number = base.number;
    this.writer = base.writer;
    this.node = { nodeId, ack, activeVersion, author, changedAt };
    for (const { descriptor, end } of base.logs)
      this.#put({ descriptor: descriptorOf(descriptor), end, formerUids: [] });
  }

  /** Returns a copy of `logs` and `trash` together. */
  withTrash(): Map<string, StoredLog> {
    return new Map([...this.logs, ...this.trash]);
  }

  /** Looks in both `logs` and `trash`. */
  find(uid: string): StoredLog | undefined {
    return this.logs.get(uid) ?? this.trash.get(uid);
  }

  /**
   * Whether the given pack is the successor of the last pack. A pack that reuses the number of a deleted pack
   * may not be.
   */
  isContinuedBy({ clusterId, writerBefore }: ObjectHead): boolean {
    return writerBefore === this.writer && clusterId === (this.clusterId ?? clusterId);
  }

  addPack({ kind, flags, clusterId, writer, number }: ObjectHead, size: number): void {
    this.clusterId = clusterId;
    this.number = number;
    this.writer = writer;
    this.flags = flags;
    this.packBytes += size;
    if (kind === ObjectKind.UPLOAD_FENCE && this.node === null) this.isUploading = true;
  }

  /**
   * Applies the changes of the consistent cut that began with pack `first` and ends with the pack added last.
   */
  change(changes: Changes, first: number): void {
    const { nodeId, ack, activeVersion } = changes;
    const changedAt = changesLogs(changes) ? first : (this.node?.changedAt ?? 0);
    this.node = { nodeId, ack, activeVersion, author: this.writer, changedAt };
    this.isUploading = false;
    this.cutNumber = this.number;
    this.hasDroppedEntries ||= changes.removed.length > 0;
    for (const uid of changes.removed) this.#remove(uid);
    for (const { from, to } of changes.renamed) {
      const log = this.find(from);
      if (log === undefined) continue;
      const descriptor = successorOf(log.descriptor, to);
      this.#remove(from);
      this.#put({ descriptor, end: log.end, formerUids: [...log.formerUids, from] });
    }
    for (const { descriptor: stored, start } of changes.logs) {
      const descriptor = descriptorOf(stored);
      const log = this.find(descriptor.uid);
      const end = start ?? log?.end;
      this.hasDroppedEntries ||= start !== null && log !== undefined;
      if (end !== undefined) this.#put({ descriptor, end, formerUids: log?.formerUids ?? [] });
    }
  }

  /** Throws BadObjectError unless the part continues from the end of its log. */
  checkPart(part: Part): void {
    const log = this.find(part.uid);
    if (log !== undefined && (isSnapshot(part) || isSamePoint(part.from, log.end))) return;
    throw new BadObjectError(
      packKey(this.number),
      `does not continue log ${log?.descriptor.name ?? part.uid}`,
    );
  }

  addPart(part: Part): void {
    const log = this.find(part.uid);
    if (log !== undefined && !isSnapshot(part)) this.#put({ ...log, end: part.to });
  }

  #put(log: StoredLog): void {
    const [to, from] = isDeleted(log) ? [this.trash, this.logs] : [this.logs, this.trash];
    from.delete(log.descriptor.uid);
    to.set(log.descriptor.uid, log);
  }

  #remove(uid: string): void {
    this.logs.delete(uid);
    this.trash.delete(uid);
  }
}

/** Whether the log is in the trash. */
export function isDeleted({ descriptor }: { readonly descriptor: LogDescriptor }): boolean {
  return descriptor.deletedMs !== undefined;
}

/** Whether the changes create, alter, rename, remove or reset any log. */
export function changesLogs({ removed, renamed, logs }: Changes): boolean {
  return removed.length + renamed.length + logs.length > 0;
}

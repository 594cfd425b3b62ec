// The faults of an aging disk: how each is applied, whether it is still there, and how a temporary one ends.
import { baseName, parentPath } from '../../../src/index/disk.ts';
import { RECORD_SIZE } from '../../../src/segment/raft-state/journal-format.ts';
import type { SimDisk } from '../../support/sim-disk.ts';
import { BLOCK_SIZE, SECTOR_SIZE, type SimFolderNode, type SimNode } from '../../support/sim-media.ts';

export type Kind = 'flip' | 'zero' | 'unreadable' | 'absent';

export class Fault {
  readonly kind: Kind;
  /** The part of the storage format that it was aimed at. */
  readonly target: string;
  readonly path: string;
  /** The bytes that it affects. */
  readonly start: number;
  readonly end: number;
  /** The file's content before a flip or a zeroed block. */
  #original: Buffer = Buffer.alloc(0);
  #removed: SimNode | null = null;

  constructor(kind: Kind, target: string, path: string, position: number) {
    this.kind = kind;
    this.target = target;
    this.path = path;
    const blockStart = position - (position % BLOCK_SIZE);
    this.start = kind === 'absent' ? 0 : kind === 'flip' ? position : blockStart;
    this.end = kind === 'absent' ? Infinity : this.start + (kind === 'flip' ? 1 : BLOCK_SIZE);
  }

  /** Whether it affects a byte of this range of a file. */
  touches(path: string, start = 0, end = Infinity): boolean {
    if (this.kind === 'absent') return path === this.path || path.startsWith(`${this.path}/`);
    return path === this.path && this.start < end && start < this.end;
  }

  apply(disk: SimDisk): void {
    const { kind, path, start } = this;
    if (kind === 'absent') {
      this.#removed = disk.media.find(path);
      disk.vanish(path);
      return;
    }
    this.#original = disk.contents(path);
    if (kind === 'flip') disk.corrupt(path, start, this.#mask);
    else if (kind === 'zero') disk.zeroBlock(path, start / BLOCK_SIZE);
    else disk.makeUnreadable(path, start / BLOCK_SIZE);
  }

  /** Whether the file may still have this fault. New content that looks the same counts too. */
  remains(disk: SimDisk): boolean {
    const { kind, path, start, end } = this;
    const file = disk.media.file(path);
    if (kind === 'absent' || file === null || file.size <= start) return false;
    if (kind === 'unreadable') return file.unreadable.has(start / BLOCK_SIZE);
    const bytes = disk.contents(path);
    if (kind === 'flip') return bytes[start] === (this.#original[start]! ^ this.#mask);
    // A running node appends its next raft-state record to the zeroed sector.
    const size = this.target === 'raft-state' ? RECORD_SIZE : SECTOR_SIZE;
    for (let at = start; at < end; at += size) {
      if (isZero(bytes, at, size) && !isZero(this.#original, at, size)) return true;
    }
    return false;
  }

  /** Ends an absence, or makes the file readable again. What the server has since created under the name stays. */
  undo(disk: SimDisk): void {
    const { media } = disk;
    if (this.kind === 'unreadable' && media.file(this.path) !== null) disk.makeReadable(this.path);
    if (this.#removed === null || media.find(this.path) !== null) return;
    // A node removes the folder when it replaces the replica with a copy from another node.
    const folder = media.find(parentPath(this.path)) as SimFolderNode | null;
    if (folder === null) return;
    makeNamesDurable(this.#removed);
    media.change([{ folder, name: baseName(this.path), node: this.#removed }]);
    media.syncFolder(folder);
  }

  toString(): string {
    return `${this.kind} ${this.target} (${this.path}${this.kind === 'absent' ? '' : ` at ${this.start}`})`;
  }

  get #mask(): number {
    return 1 << (this.start % 7);
  }
}

function isZero(bytes: Buffer, at: number, size: number): boolean {
  return bytes.subarray(at, at + size).every((byte) => byte === 0);
}

function makeNamesDurable(node: SimNode): void {
  if (node.kind === 'file') return;
  node.durable = new Map(node.entries);
  for (const child of node.entries.values()) makeNamesDurable(child);
}

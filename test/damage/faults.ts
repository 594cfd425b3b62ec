// Chooses and applies damage to the files of nodes that are killed or frozen.
//
// Invariant: until the cluster has healed, only one node, the victim, gets damage that can hide the end of a log. Each
// entry has a keeper among the other two, whose copy is never touched.
import { closeSync, existsSync, openSync, readFileSync, statSync, writeSync } from 'node:fs';
import { join, relative } from 'node:path';
import { MARK_POSITIONS, MARK_SLOT_SIZE } from '../../src/segment/head.ts';
import { JOURNAL_PATHS } from '../../src/segment/raft-state/journal.ts';
import { WRITE_JOURNAL_PATHS } from '../../src/segment/write-journal/format.ts';
import type { ClusterNode } from '../support/cluster.ts';
import type { Prng } from '../support/prng.ts';
import { type Replica, readReplica, type Segment } from './files.ts';

const BLOCK_BYTES = 4096;
/** See faulty-disk.cjs. */
const UNREADABLE_MARKER = 'UNREADABLE BLOCK';
/** The consecutive entries that have the same keeper. Small entries need more, to fill a block. */
const stripeOf = ({ length }: Buffer): number => (length > 2000 ? 8 : 64);

export const KINDS = ['flip', 'zero', 'unreadable'] as const;
export const TARGETS = ['entry', 'head', 'index', 'snapshot', 'raft-state', 'write journal'] as const;
export type Kind = (typeof KINDS)[number];
export type Target = (typeof TARGETS)[number];

interface Place {
  readonly path: string;
  readonly position: number;
}

/** The faults between two states in which the cluster is intact. */
export class Faults {
  readonly victim: ClusterNode;
  readonly #prng: Prng;
  readonly #keepers: readonly ClusterNode[];
  /** Selects the heads, mark slots and header slots that may be damaged, so that their neighbors stay intact. */
  readonly #parity: number;
  /** The copy of raft-state that may be damaged. */
  readonly #raftState: string;
  readonly #replicas = new Map<string, Replica | null>();

  constructor(prng: Prng, nodes: readonly ClusterNode[]) {
    this.#prng = prng;
    [this.victim, ...this.#keepers] = prng.shuffle([...nodes]) as [ClusterNode, ...ClusterNode[]];
    this.#parity = prng.next(2);
    this.#raftState = prng.pick(JOURNAL_PATHS);
  }

  /** Call when the nodes have been frozen, because their files have changed since the last round. */
  beginRound(): void {
    this.#replicas.clear();
  }

  #replicaOf({ name, dataDir }: ClusterNode, uid: string): Replica | null {
    const key = `${name} ${uid}`;
    if (!this.#replicas.has(key)) this.#replicas.set(key, readReplica(dataDir, uid));
    return this.#replicas.get(key) ?? null;
  }

  /** Damages one place and describes it. Returns null if the place that it has drawn must stay intact. */
  tryDamage(node: ClusterNode, uid: string, target: Target, kind: Kind): string | null {
    const replica = this.#replicaOf(node, uid);
    const place = replica && this.#draw(node, uid, replica, target, kind);
    if (place === null || !apply(place, kind, this.#prng)) return null;
    return `${node.name}: ${kind} in ${relative(node.dataDir, place.path)} at ${place.position}`;
  }

  #draw(node: ClusterNode, uid: string, replica: Replica, target: Target, kind: Kind): Place | null {
    switch (target) {
      case 'entry':
        return this.#drawEntry(node, uid, this.#prng.pick(replica.segments), kind);
      case 'head':
        return this.#drawHead(node, replica.segments, kind);
      case 'index':
        return this.#drawUsedByte(replica.indexes);
      case 'snapshot':
        return this.#drawUsedByte(replica.snapshots);
      case 'raft-state':
        // Only a startup reads these files, so damage on a running node could outlast the healing.
        return node.server === null ? this.#drawUsedByte([join(node.dataDir, this.#raftState)]) : null;
      case 'write journal':
        return this.#drawJournal(node);
    }
  }

  #drawEntry(node: ClusterNode, uid: string, segment: Segment, kind: Kind): Place | null {
    if (segment.entries.length === 0) return null;
    const { start, bytes } = this.#prng.pick(segment.entries);
    // A header is a small part of a large entry, but its loss is the harder case.
    const position = start + this.#prng.next(this.#prng.chance(0.3) ? 72 : bytes.length);
    const from = kind === 'flip' ? position : position - (position % BLOCK_BYTES);
    const to = from + (kind === 'flip' ? 1 : BLOCK_BYTES);
    if (to > segment.markedEnd) return null;
    const copies = this.#keepers.map((keeper) => this.#replicaOf(keeper, uid));
    const touched = segment.entries.filter((one) => one.start < to && from < one.start + one.bytes.length);
    const isKept = touched.every(({ index, bytes }) => {
      const keeper = Math.floor(index / stripeOf(bytes)) % 2;
      return this.#keepers[keeper] !== node && copies[keeper]?.entries.get(index)?.bytes.equals(bytes);
    });
    return isKept ? { path: segment.path, position } : null;
  }

  #drawHead(node: ClusterNode, segments: readonly Segment[], kind: Kind): Place | null {
    const i = this.#prng.next(segments.length);
    const isActive = i === segments.length - 1;
    if (node !== this.victim && (i % 2 !== this.#parity || (isActive && kind !== 'flip'))) return null;
    // A write of a mark into an unreadable block fails, which stops the log until the operator restarts the node.
    if (isActive && kind === 'unreadable' && node.server !== null) return null;
    const inSlot = MARK_POSITIONS[this.#parity]! + this.#prng.next(MARK_SLOT_SIZE);
    return { path: segments[i]!.path, position: this.#prng.chance(0.5) ? this.#prng.next(64) : inSlot };
  }

  #drawJournal(node: ClusterNode): Place | null {
    const path = join(node.dataDir, this.#prng.pick(WRITE_JOURNAL_PATHS));
    if (!existsSync(path)) return null;
    // The frames since a checkpoint are near the start of the file. A keeper loses only one slot of a header.
    const block = node === this.victim ? this.#prng.next(this.#prng.pick([4, 40, 400])) : this.#parity;
    return { path, position: block * BLOCK_BYTES + this.#prng.next(MARK_SLOT_SIZE) };
  }

  #drawUsedByte(paths: readonly string[]): Place | null {
    if (paths.length === 0) return null;
    const path = this.#prng.pick(paths);
    const used = readFileSync(path).findLastIndex((byte) => byte !== 0) + 1;
    return used === 0 ? null : { path, position: this.#prng.next(used) };
  }
}

/** Returns false if the file is too short. It never changes the size of a file. */
function apply({ path, position }: Place, kind: Kind, prng: Prng): boolean {
  const { size } = statSync(path);
  const start = kind === 'flip' ? position : position - (position % BLOCK_BYTES);
  if (position >= size || start + UNREADABLE_MARKER.length > size) return false;
  const bytes = Buffer.alloc(kind === 'flip' ? 1 : Math.min(BLOCK_BYTES, size - start));
  if (kind === 'flip') bytes[0] = readFileSync(path)[position]! ^ (1 << prng.next(8));
  if (kind === 'unreadable') bytes.fill(UNREADABLE_MARKER);
  const fd = openSync(path, 'r+');
  writeSync(fd, bytes, 0, bytes.length, start);
  closeSync(fd);
  return true;
}

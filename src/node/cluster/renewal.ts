// Gets this node a new replica of the catalog when its own is lost: it hears of no change and knows no leader then, so it
// asks all other nodes in turn. Where they are is kept in `peers.json`, because the catalog may be gone with its folder.
//
// Invariant: the new replica id was given out after this node had asked for it, so nothing was promised under it.
import type { Catalog } from '../../catalog/catalog.ts';
import { memberOn } from '../../catalog/members.ts';
import type { CatalogLog, Id } from '../../catalog/types.ts';
import { readWholeFile, replaceFile } from '../../index/disk.ts';
import type { Disk } from '../../index/disk.ts';
import type { PeerNode } from '../../peers/peers.ts';
import { crc32 } from '../../wire/checksum.ts';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import type { NodeContext } from '../context.ts';
import type { Replicas } from '../logs/replicas.ts';
import { descriptorOf } from './directory.ts';
import type { Keeper } from './keeper.ts';
import type { OwnCatalog } from './own-catalog.ts';

const ASK_MS = 5_000;

export interface RenewalOptions {
  readonly context: NodeContext;
  readonly replicas: Replicas;
  readonly own: OwnCatalog;
  readonly keeper: Keeper;
  readonly uid: Id;
}

export class Renewal {
  readonly #options: RenewalOptions;
  /** `$cluster` with the new replica of this node; null = none was asked for since the last one was made. */
  #renewed: CatalogLog | null = null;

  constructor(options: RenewalOptions) {
    this.#options = options;
  }

  /** Goes on with it. To be called again until the catalog is not lost any more. Rejects with ProtocolError or DiskError. */
  async goOn(): Promise<void> {
    const { own, replicas, keeper, context: { raft: { nodeId }, logEvent } } = this.#options;
    // One that was made on a full disk may not have been opened yet.
    if (own.slot?.replica === null) await replicas.opener.open(own.slot);
    const log = (this.#renewed ??= await this.#newReplica());
    const { slot } = own;
    if (slot !== null) {
      const former = log.former.find(({ replicaId }) => replicaId === slot.descriptor.replicaId);
      if (former === undefined || !(await keeper.giveUp(log, slot, former.generation))) return;
      own.slot = null;
    } else if (replicas.hasCorrupt(log.uid) && !(await keeper.giveUpCorrupt(log))) return;
    // If this fails, it may have been made all the same.
    this.#renewed = null;
    const { replicaId } = memberOn(log, nodeId)!;
    await replicas.make(descriptorOf(log, replicaId, [])).finally(() => (own.slot = replicas.get(log.uid)));
    logEvent('warn', 'the catalog was lost here, and is copied anew');
  }

  async #newReplica(): Promise<CatalogLog> {
    const { own, uid, context: { raft: { nodeId }, clock } } = this.#options;
    const deadlineMs = clock.monotonicMs() + ASK_MS;
    let log: CatalogLog | null = null;
    // The first question only tells which replica is listed, which may have promised anything.
    for (let replicaId = 0, i = 0; i < 2; i++) {
      ({ outcome: { log } } = await own.order({ ask: 'command', command: { kind: 'renew', uid, replicaId } }, deadlineMs));
      const mine = memberOn(log!, nodeId);
      if (mine === null) throw new ProtocolError(ErrorCode.INVALID_ARGUMENT, { field: 'node', message: 'it was removed' });
      if (i === 0 && !own.isLost && mine.replicaId === own.slot!.descriptor.replicaId) throw new ProtocolError(ErrorCode.NO_LEADER, { message: 'its replica still counts' });
      ({ replicaId } = mine);
    }
    return log!;
  }
}

const PATH = 'peers.json';
const BYTES_MAX = 1024 * 1024;

export interface KnownNodes {
  readonly clusterId: Id;
  /** Of the entry of the catalog that was applied then. */
  readonly index: number;
  readonly nodes: readonly PeerNode[];
}

/**
 * Whether a catalog names at least the nodes that this one knew before. One that does not name this node itself is from
 * before it joined, and may lack the leader who brings the rest.
 */
export function isCurrent(catalog: Catalog, index: number, self: Id, kept: KnownNodes | null): boolean {
  return catalog.nodes.has(self) && index >= (kept?.index ?? 0);
}

/**
 * The nodes of this cluster as this one knew them last; null = it never had a catalog of it. If the file is corrupt,
 * `fallback` applies until the catalog names the nodes. Rejects with DiskError.
 */
export async function readNodes({ disk, raft: { clusterId }, logEvent }: NodeContext, fallback: readonly PeerNode[]): Promise<KnownNodes | null> {
  if (!(await disk.exists(PATH))) return null;
  const known = decodeNodes(await readWholeFile(disk, PATH, BYTES_MAX));
  if (known !== null) return known.clusterId === clusterId ? known : null;
  logEvent('warn', 'metadata file is corrupt', { path: PATH });
  return { clusterId, index: 0, nodes: fallback };
}

/** Whether the directory lists other nodes of this cluster. Rejects with DiskError. */
export async function hasKnownNodes(disk: Disk, clusterId: Id): Promise<boolean> {
  const known = (await disk.exists(PATH)) ? decodeNodes(await readWholeFile(disk, PATH, BYTES_MAX)) : null;
  return known?.clusterId === clusterId && known.nodes.length > 0;
}

/** Returns null if the file is corrupt. Releases before 0.7 wrote no checksum, so only the shape of their files is checked. */
function decodeNodes(bytes: Buffer): KnownNodes | null {
  try {
    const { crc32: stored, ...known } = JSON.parse(bytes.toString()) as KnownNodes & { crc32?: number };
    const isNode = ({ nodeId, name, address }: PeerNode): boolean => [nodeId, name, address].every((field) => typeof field === 'string');
    const hasShape = typeof known.clusterId === 'string' && Number.isSafeInteger(known.index) && known.nodes.every(isNode);
    return hasShape && (stored === undefined || stored === checksumOf(known)) ? known : null;
  } catch (error) {
    if (!(error instanceof SyntaxError || error instanceof TypeError)) throw error;
    return null;
  }
}

function checksumOf(known: KnownNodes): number {
  const bytes = Buffer.from(JSON.stringify(known));
  return crc32(bytes, 0, bytes.length);
}

/** Rejects with DiskError. */
export function keepNodes(disk: Disk, known: KnownNodes): Promise<void> {
  return replaceFile(disk, PATH, Buffer.from(JSON.stringify({ ...known, crc32: checksumOf(known) })));
}

// The key indexes of one node. This file and all that it imports are loaded when the node first opens a log that has
// or had a key index.
import type { Node } from '../../node/node.ts';
import { hasKeyIndex } from '../../replica/modules/key-index.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { SyncGate } from '../../segment/gates.ts';
import type { Client } from '../../serve/client.ts';
import type { NodeService } from '../../serve/service.ts';
import type { FetchKeyRequest, KeyIndexDescription } from '../../wire/keys.ts';
import type { ProduceResponse } from '../../wire/messages.ts';
import { ConditionalAppend, type ConditionalRequest } from './append.ts';
import { IndexMemory } from './budget.ts';
import { ChunkCache } from './cache.ts';
import type { OpenFiles } from './files.ts';
import { LocalFollow } from './follow/local.ts';
import { type RemoteContext, RemoteFollow } from './follow/remote.ts';
import { RemoteQueue } from './follow/remote-queue.ts';
import { KeyWait, type WaitContext } from './follow/wait.ts';
import { indexFolderOf, KeyIndex, type SharedResources } from './key-index.ts';
import { INDEX_LIMITS, type IndexLimits } from './limits.ts';
import { KeyRead } from './read.ts';
import type { KeyIndexStats } from './stats.ts';

/** The number of logs that are read from disk at once, and the bytes of one such read. */
const SCANS_AT_ONCE = 2;
const SCAN_SIZE = 1024 * 1024;
const PAGES_AT_ONCE = 8;

export class KeyIndexes implements SharedResources {
  readonly limits: IndexLimits;
  readonly budget: IndexMemory;
  readonly blockCache: ChunkCache;
  readonly recordCache: ChunkCache;
  readonly openFiles: OpenFiles = new Set();
  readonly flushGate = new SyncGate(2);
  readonly mergeGate = new SyncGate(1);
  readonly pageGate: SyncGate = new SyncGate(PAGES_AT_ONCE);
  readonly #node: Node;
  readonly #waits: WaitContext;
  readonly #remote: RemoteContext = { tails: new Map(), queue: new RemoteQueue() };
  readonly #indexes = new Map<LogReplica, KeyIndex>();
  /** The open replicas whose index is disabled, and whose files are deleted or being deleted. */
  readonly #cleaned = new WeakSet<LogReplica>();
  readonly #scanGate = new SyncGate(SCANS_AT_ONCE);
  readonly #scratches: Buffer[] = [];
  /** `limitTables` looks at all tables only after their memory has grown beyond this. */
  #checkedBytes = 0;

  constructor(node: Node, limits: Partial<IndexLimits>) {
    this.#node = node;
    this.#waits = { clock: node.context.clock, longKeyBytes: 0 };
    const { memoryBudget } = node.context;
    const memoryBytes = Math.min(INDEX_LIMITS.memoryBytes, memoryBudget.plan.bufferBytes / 2);
    this.limits = { ...INDEX_LIMITS, memoryBytes, ...limits };
    const budget = new IndexMemory(this.limits.memoryBytes);
    this.budget = budget;
    this.blockCache = new ChunkCache(this.limits.blockCacheBytes, memoryBudget.check);
    this.recordCache = new ChunkCache(this.limits.recordCacheBytes, memoryBudget.check);
    memoryBudget.addCache('keys', this.blockCache);
    memoryBudget.addCache('keys', this.recordCache);
    memoryBudget.addHolder('keys', {
      get bytes(): number {
        return budget.reservedBytes + budget.filterBytes;
      },
    });
  }

  /** Returns the index of a replica and opens it if necessary. Returns null while the replica is being closed. */
  indexOf(replica: LogReplica): KeyIndex | null {
    const known = this.#indexes.get(replica);
    if (known !== undefined) return known.isClosed ? null : known;
    const isOpen = this.#node.replicas.get(replica.descriptor.uid)?.replica === replica;
    if (!isOpen || replica.derived !== null) return null;
    const index = new KeyIndex(replica, this);
    this.#indexes.set(replica, index);
    this.#cleaned.delete(replica);
    replica.derived = index;
    return index;
  }

  /** Called about once a second for each open log that has or had a key index. */
  watch(replica: LogReplica): void {
    const { state, overlay, condition } = replica;
    const isWanted = hasKeyIndex(state.modules) || (condition.writes === 0 && hasKeyIndex(overlay.modules));
    if (isWanted) this.indexOf(replica)?.tick();
    else if (!this.#cleaned.has(replica)) this.#delete(replica);
  }

  append(replica: LogReplica, request: ConditionalRequest, deadlineMs: number): Promise<ProduceResponse> {
    return new ConditionalAppend(replica, () => this.indexOf(replica), request, deadlineMs).run();
  }

  read(client: Client, id: number, replica: LogReplica, request: FetchKeyRequest): void {
    const read = new KeyRead(client, replica, id, request, () => this.indexOf(replica));
    client.fetches.set(id, read);
    read.advance();
  }

  /** Starts a read that waits for records at the local replica. */
  follow(client: Client, id: number, replica: LogReplica, request: FetchKeyRequest): void {
    const read = new LocalFollow(new KeyWait(this.#waits, client, id, request), replica, () =>
      this.indexOf(replica),
    );
    client.fetches.set(id, read);
    read.advance();
  }

  /** Starts a read that waits for records of a log that another node serves. */
  followRemotely(service: NodeService, client: Client, id: number, request: FetchKeyRequest): void {
    const read = new RemoteFollow(service, this.#remote, new KeyWait(this.#waits, client, id, request));
    client.fetches.set(id, read);
    read.advance();
  }

  /** The log's key index must be enabled. */
  describe(replica: LogReplica): KeyIndexDescription {
    const index = this.indexOf(replica);
    index?.catchUp();
    return { enabled: 1, ...progressOf(replica, index) };
  }

  stats(): KeyIndexStats[] {
    const open = [...this.#indexes.values()].filter((index) => !index.isClosed);
    return open.map((index) => ({
      log: index.replica.name,
      ...progressOf(index.replica, index),
      error: index.failure?.code ?? null,
    }));
  }

  withScratch(work: (scratch: Buffer) => Promise<void>): Promise<void> {
    return this.#scanGate.run(async () => {
      const scratch = this.#scratches.pop() ?? Buffer.allocUnsafeSlow(SCAN_SIZE);
      await work(scratch).finally(() => this.#scratches.push(scratch));
    });
  }

  /**
   * Limits the in-memory tables that still accept rows to a quarter of the index memory. The rest is for
   * tables that wait to be written, and for Bloom filters.
   */
  limitTables(): void {
    const { reservedBytes, limitBytes } = this.budget;
    const hasGrown = reservedBytes > this.#checkedBytes;
    this.#checkedBytes = reservedBytes;
    if (!hasGrown || reservedBytes <= limitBytes / 4) return;
    const sizeOf = (index: KeyIndex): number => index.parts?.active.memoryBytes ?? 0;
    const indexes = [...this.#indexes.values()];
    let excess = indexes.reduce((sum, index) => sum + sizeOf(index), 0) - limitBytes / 4;
    if (excess <= 0) return;
    for (const index of indexes.sort((a, b) => sizeOf(b) - sizeOf(a))) {
      if (excess <= 0) return;
      excess -= sizeOf(index);
      index.parts!.freeze();
      index.startJobs();
    }
  }

  closed(index: KeyIndex): void {
    this.#indexes.delete(index.replica);
    if (index.replica.derived === index) index.replica.derived = null;
  }

  /**
   * Deletes a log's index files. The deletion is registered as `replica.derived`, so that closing the log or
   * opening a new index waits for it.
   */
  #delete(replica: LogReplica): void {
    this.#cleaned.add(replica);
    const deleting = Promise.resolve(replica.derived?.close())
      .then(() => replica.context.disk.removeTree(indexFolderOf(replica)))
      .catch(() => void this.#cleaned.delete(replica))
      .finally(() => {
        if (replica.derived === deletion) replica.derived = null;
      });
    const deletion = { logChanged: (): void => {}, close: (): Promise<void> => deleting };
    replica.derived = deletion;
    this.#indexes.get(replica)?.watchers.advance();
  }
}

function progressOf(
  { committedEnd }: LogReplica,
  index: KeyIndex | null,
): Omit<KeyIndexStats, 'log' | 'error'> {
  const parts = index?.parts;
  return {
    indexedEnd: Math.min(index?.endOffset ?? 0, committedEnd),
    committedEnd,
    records: parts?.all.reduce((sum, part) => sum + part.rowCount, 0) ?? 0,
    diskBytes: parts?.runs.reduce((sum, run) => sum + run.fileSize, 0) ?? 0,
  };
}

// The key index of one open replica. It keeps the index current in the background with three jobs: scanning the
// log, writing frozen tables as runs, and merging runs. docs/internals/keys.md describes the design.
//
// Invariant: only entries that are committed and synced are written to a run, so no file is ever rolled back.
import type { DiskError } from '../../index/disk.ts';
import type { DerivedIndex, LogReplica } from '../../replica/replica.ts';
import { messageOf } from '../../segment/damage.ts';
import { DirectReader } from '../../segment/direct-reader.ts';
import { Latch, type SyncGate } from '../../segment/gates.ts';
import type { IndexMemory } from './budget.ts';
import type { ChunkCache } from './cache.ts';
import type { IndexContext } from './context.ts';
import { IndexFiles, type OpenFiles } from './files.ts';
import { KeyWatchers } from './follow/watchers.ts';
import { KeyHasher, SALT_SIZE } from './hash.ts';
import { Job } from './job.ts';
import type { IndexLimits } from './limits.ts';
import { loadRuns, saltOf } from './load.ts';
import { Parts } from './parts.ts';
import { RecordCache } from './record-cache.ts';
import type { Run } from './run.ts';
import { BadRunError } from './run-format.ts';
import { mergeRuns, writeTable } from './run-writer.ts';
import { KeySearch } from './search.ts';
import { Scanner } from './scanner.ts';

/** The maximum bytes of the log that a request indexes synchronously. A background job does the rest. */
const INLINE_BYTES_MAX = 1024 * 1024;
const MERGE_WIDTH = 4;

/** What the indexes of one node share. */
export interface SharedResources {
  readonly limits: IndexLimits;
  readonly budget: IndexMemory;
  readonly blockCache: ChunkCache;
  readonly recordCache: ChunkCache;
  readonly openFiles: OpenFiles;
  readonly flushGate: SyncGate;
  readonly mergeGate: SyncGate;
  /** Limits the pages that are being collected, because no budget counts them until they are complete. */
  readonly pageGate: SyncGate;
  /** Runs `work` with a read buffer. Only a few logs get one at a time. */
  withScratch(work: (scratch: Buffer) => Promise<void>): Promise<void>;
  /** Queues large in-memory tables to be written to disk if all tables together use too much memory. */
  limitTables(): void;
  closed(index: KeyIndex): void;
}

export function indexFolderOf(replica: LogReplica): string {
  return `${replica.log.directory}/keys`;
}

export class KeyIndex implements DerivedIndex {
  readonly replica: LogReplica;
  readonly reader: DirectReader;
  /** Released whenever the index has made progress, when it is closed, and once a second. */
  readonly changed = new Latch();
  readonly records: RecordCache;
  readonly watchers: KeyWatchers;
  readonly pageGate: SyncGate;
  isClosed = false;
  readonly #shared: SharedResources;
  readonly #context: IndexContext;
  readonly #scanJob: Job;
  readonly #flushJob: Job;
  readonly #jobs: readonly Job[];
  /** Null until the runs have been loaded. */
  #loaded: { readonly parts: Parts; readonly scanner: Scanner } | null = null;
  /** Files are deleted one after another, and before a new file can get the same name. */
  #deleting: Promise<unknown> = Promise.resolve();
  #closing: Promise<void> | null = null;
  #isDeferred = false;
  #reportedCode: string | null = null;

  constructor(replica: LogReplica, shared: SharedResources) {
    const { limits, budget, openFiles } = shared;
    const files = new IndexFiles(replica.context.disk, openFiles);
    this.replica = replica;
    this.#shared = shared;
    this.records = new RecordCache(shared.recordCache, replica.log);
    this.watchers = new KeyWatchers(replica);
    this.pageGate = shared.pageGate;
    this.#context = {
      node: replica.context,
      limits,
      budget,
      files,
      blockCache: shared.blockCache,
      listener: this.watchers,
      folder: indexFolderOf(replica),
    };
    this.reader = new DirectReader(replica.log, (segment, target, at) => files.read(segment, target, at));
    this.#scanJob = this.#job(this.#isScanDue, () => shared.withScratch((scratch) => this.#scan(scratch)));
    this.#flushJob = this.#job(this.#isFlushDue, () => shared.flushGate.run(() => this.#flush()));
    const mergeJob = this.#job(this.#isMergeDue, () => shared.mergeGate.run(() => this.#merge()));
    this.#jobs = [this.#scanJob, this.#flushJob, mergeJob];
  }

  /** The parts as of now, or null if the index is closed or still loading. Do not keep them across an await. */
  get parts(): Parts | null {
    if (this.#loaded === null || this.isClosed) return null;
    this.#loaded.scanner.reconcile();
    return this.#loaded.parts;
  }

  /** The offset up to which records are indexed. */
  get endOffset(): number {
    return this.parts?.active.coverage.endOffset ?? 0;
  }

  /** The disk error that keeps the index from making progress, or null. */
  get failure(): DiskError | null {
    return this.#scanJob.failure ?? this.#flushJob.failure;
  }

  /** Indexes what can be indexed without waiting, and leaves the rest to the background jobs. */
  catchUp(bytesMax = INLINE_BYTES_MAX): void {
    if (this.parts !== null) {
      this.#loaded!.scanner.scanMemory(bytesMax, () => this.#mayGrow(true));
      this.#shared.limitTables();
    }
    this.startJobs();
  }

  lacksKey(key: Buffer): boolean {
    const { logStart, overlay } = this.replica;
    this.catchUp();
    if (this.parts === null || this.endOffset < overlay.nextOffset) return false;
    return new KeySearch(this, key).absentUntil(logStart, overlay.nextOffset) === overlay.nextOffset;
  }

  /** Indexes all new records at the end of this event loop turn, so that appends cannot outrun the index. */
  logChanged(): void {
    if (this.#isDeferred) return;
    this.#isDeferred = true;
    this.replica.context.defer(() => {
      this.#isDeferred = false;
      this.catchUp(Infinity);
      this.#announce();
    });
  }

  /** Called about once a second. */
  tick(): void {
    this.#context.files.closeUnused();
    this.#discardTrimmedRuns();
    for (const job of this.#jobs) job.resume();
    this.catchUp();
    this.#announce();
  }

  startJobs(): void {
    for (const job of this.#jobs) job.startIfDue();
  }

  /** Discards the run that caused the error and everything after it. The scan then indexes those entries again. */
  rebuild(error: BadRunError): void {
    const { parts, replica } = this;
    const keptCount = parts?.runs.indexOf(error.cause as Run) ?? -1;
    if (parts === null || keptCount < 0) return;
    replica.context.logEvent('warn', 'key index is being rebuilt', {
      log: replica.name,
      reason: error.message,
      effect: 'reads by key and conditional appends wait for the rebuild; other writes continue',
      remedy: 'check the disk if nobody has deleted the index files',
    });
    this.#discard(parts.dropAfter(keptCount, replica.log.start));
    this.startJobs();
  }

  /** Stops the jobs and releases all memory and files. The runs stay on disk. */
  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    this.isClosed = true;
    this.changed.release();
    for (const job of this.#jobs) await job.whenIdle();
    for (const run of this.#loaded?.parts.dropAfter(0, this.replica.log.start) ?? []) run.release();
    await this.#context.files.close();
    await this.#deleting;
    this.#shared.closed(this);
  }

  #announce(): void {
    this.changed.release();
    this.watchers.wakeCommitted();
  }

  /** The log stays open while one of its jobs runs. */
  #job(isDue: () => boolean, step: () => Promise<void>): Job {
    const { replica } = this;
    const onEnd = (error: DiskError | null): void => {
      replica.unpin();
      if (error !== null) this.#report(error);
      this.#announce();
      this.startJobs();
    };
    return new Job({
      isDue: () => !this.isClosed && isDue.call(this),
      step,
      onStart: () => replica.pin(),
      onEnd,
    });
  }

  #report(error: DiskError): void {
    if (error.code === this.#reportedCode) return;
    this.#reportedCode = error.code;
    const { name: log, context } = this.replica;
    context.logEvent('warn', 'key index maintenance failed', {
      log,
      reason: messageOf(error),
      effect: 'reads by key and conditional appends fail if the index falls behind; other writes continue',
      remedy: 'free disk space or check the disk; the node retries every second',
    });
  }

  /**
   * Whether indexing may add rows in memory. Indexing from disk pauses while two full tables wait to be
   * written. For new appends, or if the tables cannot be written, only the node's index memory is the limit.
   */
  #mayGrow(isInMemory: boolean): boolean {
    const waiting = this.#loaded!.parts.frozen.length;
    if (waiting === 0) return true;
    return this.#shared.budget.hasRoom && (waiting < 2 || isInMemory || !this.#isFlushWorking());
  }

  #isFlushWorking(): boolean {
    return this.#flushJob.failure === null && this.#isFlushDue();
  }

  #isScanDue(): boolean {
    if (this.parts === null) return true;
    return this.#loaded!.scanner.nextIndex <= this.replica.log.lastIndex && this.#mayGrow(false);
  }

  async #scan(scratch: Buffer): Promise<void> {
    await this.replica.context.yieldTurn();
    if (this.isClosed) return;
    if (this.parts === null) await this.#load();
    else await this.#loaded!.scanner.scanStep(scratch);
    this.catchUp(Infinity);
  }

  async #load(): Promise<void> {
    const { log, context } = this.replica;
    const runs = await loadRuns(this.#context, log, this.reader);
    const salt = runs.length > 0 ? saltOf(runs[0]!) : context.randomBytes(SALT_SIZE);
    const parts = new Parts(
      this.#context,
      new KeyHasher(salt, this.#shared.limits.hashBits),
      runs,
      log.start,
    );
    this.#loaded = {
      parts,
      scanner: new Scanner(log, this.reader, parts, (dropped) => this.#discard(dropped)),
    };
  }

  #isFlushDue(): boolean {
    const table = this.parts?.frozen[0];
    if (table === undefined) return false;
    const { commitIndex, log } = this.replica;
    table.isFinal ||= table.coverage.lastIndex <= Math.min(commitIndex, log.durableIndex);
    return table.isFinal;
  }

  async #flush(): Promise<void> {
    await this.#deleting;
    if (!this.#isFlushDue()) return;
    const { frozen, runs, hasher } = this.parts!;
    const table = frozen[0]!;
    const run = await writeTable(this.#context, table, hasher.salt);
    if (frozen[0] !== table) return this.#discard([run]);
    frozen.shift()!.release();
    runs.push(run);
    this.#reportedCode = null;
  }

  #isMergeDue(): boolean {
    return mergeInputsOf(this.parts?.runs ?? []).length > 0;
  }

  async #merge(): Promise<void> {
    await this.#deleting;
    const { parts } = this;
    const inputs = mergeInputsOf(parts?.runs ?? []);
    if (parts === null || inputs.length === 0) return;
    const { runs, hasher } = parts;
    const isWanted = (): boolean => !this.isClosed && inputs.every((run) => runs.includes(run));
    const checkWanted = (): void => {
      if (!isWanted()) throw new BadRunError('the merge was abandoned');
    };
    try {
      const options = { salt: hasher.salt, start: this.replica.log.start, checkWanted };
      const merged = await mergeRuns(this.#context, inputs, options);
      this.#discard(isWanted() ? runs.splice(runs.indexOf(inputs[0]!), inputs.length, merged) : [merged]);
      // The merged run leaves out deleted segments, so older runs would no longer be adjacent to it.
      this.#discardTrimmedRuns();
    } catch (error) {
      if (!(error instanceof BadRunError)) throw error;
      this.rebuild(error);
    }
  }

  #discardTrimmedRuns(): void {
    const runs = this.parts?.runs ?? [];
    const trimmedCount =
      runs.findLastIndex((run) => run.coverage.lastIndex < this.replica.log.firstIndex) + 1;
    this.#discard(runs.splice(0, trimmedCount));
  }

  /** A file that cannot be deleted now is deleted when the index is next loaded. */
  #discard(runs: readonly Run[]): void {
    const { disk } = this.replica.context;
    for (const run of runs) {
      run.release();
      const isPathInUse = (): boolean => this.#loaded!.parts.runs.some(({ path }) => path === run.path);
      this.#deleting = this.#deleting.then(() =>
        isPathInUse() ? null : disk.unlink(run.path).catch(() => {}),
      );
    }
  }
}

/**
 * Returns the smallest four neighboring runs of similar size, or none. The size is similar if the three newer
 * runs together have at least twice the rows of the oldest.
 */
function mergeInputsOf(runs: readonly Run[]): Run[] {
  let best = -1;
  let bestRows = Infinity;
  for (let first = 0; first + MERGE_WIDTH <= runs.length; first++) {
    let rows = 0;
    for (let i = 0; i < MERGE_WIDTH; i++) rows += runs[first + i]!.rowCount;
    if (rows < 3 * runs[first]!.rowCount || rows >= bestRows) continue;
    best = first;
    bestRows = rows;
  }
  return best < 0 ? [] : runs.slice(best, best + MERGE_WIDTH);
}

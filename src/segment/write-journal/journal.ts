// The write journal lets the small writes of many logs share one sync. A write group still goes to its segment first,
// and a copy of it goes to the journal, which alone is synced before the acknowledgment. A checkpoint syncs the
// segments later. After a crash, the copies are written into the segments again (replay.ts).
//
// Invariants: the journal only saves syncs, so a group that it does not take syncs its own segment. A copy is dropped
// only after its segment and then its mark were synced. After any error the journal takes no more groups, so a failed
// sync is never retried.
import { type Disk, DiskError } from '../../index/disk.ts';
import { assert } from '../../wire/assert.ts';
import { messageOf } from '../damage.ts';
import type { WriteGroup } from '../flusher.ts';
import { SyncGate } from '../gates.ts';
import type { JournalTag } from '../head.ts';
import type { GatheringPort } from '../log-options.ts';
import { JournalFiles, removeWriteJournal } from './files.ts';
import { roundUpToPage } from './format.ts';
import { FrameQueue } from './frames.ts';
import type { JournalLimits } from './limits.ts';
import type { JournalMember } from './member.ts';
import { type JournalState, NEXT_STATES } from './state.ts';

export interface JournalPorts {
  readonly disk: Disk;
  readonly syncGate: SyncGate;
  readonly gathering?: GatheringPort | undefined;
  readonly defer: (task: () => void) => void;
  readonly randomBytes: (size: number) => Buffer;
  readonly monotonicMs: () => number;
  /** Why the files must not be created now, or ''. */
  readonly obstacle: () => string;
  /** Whether a release that would ignore the journal refuses the directory. Rejects with DiskError. */
  readonly isVersionStored: () => Promise<boolean>;
  readonly onStop: (reason: string) => void;
}

/** Why the files of an earlier run were not removed. */
export interface KeptJournal {
  readonly reason: string;
  /** Resolves with whether a log may still need them, or rejects with DiskError. Null if their replay has failed. */
  readonly isStillNeeded: (() => Promise<boolean>) | null;
}

/** A log writes nothing while it is settled, so a checkpoint holds up only a few logs at a time. */
const SETTLES_AT_ONCE = 8;
/** Checkpoint intervals between an error and the next attempt with new files. */
const RETRY_INTERVALS = 6;
/** Checkpoint intervals between two checks of whether retained files are still needed. */
const RELEASE_INTERVALS = 2;

interface Running {
  readonly files: JournalFiles;
  readonly frames: FrameQueue;
}

export class WriteJournal {
  readonly limits: JournalLimits;
  /** Lets one log at a time read the journal for a late replay. */
  readonly replayGate = new SyncGate(1);
  readonly counts = { frames: 0, groups: 0, checkpoints: 0 };
  /** The number of the current checkpoint interval. It also advances while there are no files. */
  interval = 0;
  /** Whether the node has been crowded for long enough to need the journal, or has to keep an earlier one. */
  isNeeded = false;
  #state: JournalState = 'idle';
  /** Why the journal has stopped, or null. */
  #problem: string | null = null;
  /** When the oldest copy was written, or found, in files that are no longer in use. Infinity without such files. */
  #leftSinceMs = Infinity;
  readonly #ports: JournalPorts;
  readonly #members = new Set<JournalMember>();
  /** Set exactly in the states `running` and `full`. */
  #running: Running | null = null;
  #lastMember = 0;
  #intervalSinceMs: number;
  /** The groups of a crowded node in this interval, while there are no files. */
  #crowdedGroups = 0;
  /** The first interval in which files may be created. */
  #startInterval = 0;
  /** The latest creation or release of the files. */
  #fileChange: Promise<void> = Promise.resolve();
  #checkpoint: Promise<void> | null = null;
  /** Set in the state `retained`, except while a check runs. */
  #isStillNeeded: KeptJournal['isStillNeeded'] = null;
  #lastSync: Promise<unknown> = Promise.resolve();

  constructor(ports: JournalPorts, limits: JournalLimits) {
    this.#ports = ports;
    this.limits = limits;
    this.#intervalSinceMs = ports.monotonicMs();
  }

  get state(): JournalState {
    return this.#state;
  }

  get isRunning(): boolean {
    return this.#running !== null;
  }

  /** Why it cannot take groups, or ''. */
  get reason(): string {
    if (this.#state === 'running') return '';
    if (this.#state === 'full') return 'the write journal is full until its checkpoint ends';
    return this.#problem ?? this.#ports.obstacle();
  }

  /** The memory that it holds. */
  get bytes(): number {
    return this.#running?.frames.bufferBytes ?? 0;
  }

  /** The age of the oldest copy on disk. For the files of an earlier run, it counts from the startup. */
  get oldestCopyMs(): number {
    const sinceMs = Math.min(this.#running?.files.usedSinceMs ?? Infinity, this.#leftSinceMs);
    return Math.max(0, this.#ports.monotonicMs() - sinceMs);
  }

  /** Whether a group is small, and would have to wait for the syncs of other logs. */
  wouldSaveSync(group: WriteGroup): boolean {
    const isCrowded =
      this.#running?.frames.isBusy === true || this.#ports.syncGate.load >= this.limits.crowdedSyncs;
    return isCrowded && group.bytes <= this.limits.groupBytes;
  }

  /** Returns the tag of a new member, or null if the log does not join. It has had `groupCount` suitable groups. */
  admit(member: JournalMember, groupCount: number): JournalTag | null {
    if (this.#running === null && ++this.#crowdedGroups >= this.limits.startGroups) this.#start();
    if (this.#running === null || groupCount < this.limits.memberGroups) return null;
    assert(!this.#members.has(member), 'a log has one member number at a time');
    this.#members.add(member);
    return { journalId: this.#running.files.layout.journalId, member: ++this.#lastMember };
  }

  release(member: JournalMember): void {
    this.#members.delete(member);
  }

  accepts(group: WriteGroup): boolean {
    return this.#state === 'running' && this.wouldSaveSync(group) && this.#running!.frames.hasRoomFor(group);
  }

  /** For a group that it accepts. Resolves with whether the copy is durable. */
  copy({ journalId, member }: JournalTag, group: WriteGroup, commitIndex: number): Promise<boolean> {
    assert(
      journalId === this.#running?.files.layout.journalId,
      'the mark names the journal that gets the copy',
    );
    return this.#running.frames.add(member, group, commitIndex);
  }

  /** Stops the journal until a restart, because the segment at `path` may need its copies. */
  keepFor(path: string): void {
    this.#keep(`the write journal must keep its copies until a restart: ${path} could not be synced`);
  }

  /** Leaves the files of an earlier run alone, and takes no groups meanwhile. */
  keepEarlier({ reason, isStillNeeded }: KeptJournal): void {
    this.#isStillNeeded = isStillNeeded;
    if (isStillNeeded !== null) this.#keep(`the write journal must keep its copies: ${reason}`, 'retained');
    else this.#keep(`the write journal must keep its copies until a restart: its replay failed: ${reason}`);
  }

  #keep(problem: string, state: 'kept' | 'retained' = 'kept'): void {
    if (this.#state === 'kept') return;
    this.#enter(state);
    this.#leftSinceMs = Math.min(this.#leftSinceMs, this.#ports.monotonicMs());
    this.#stopAndReport(problem);
  }

  /** Call at least once a second. */
  tick(): void {
    if (!this.#isIntervalOver) return;
    if (this.#running === null) this.#beginInterval();
    else if (!this.#running.frames.isInFlight) this.#beginCheckpoint(this.#running.files);
    if (this.#isStillNeeded !== null && this.interval % RELEASE_INTERVALS === 0)
      this.#fileChange = this.#removeUnlessNeeded(this.#isStillNeeded);
  }

  async #removeUnlessNeeded(isStillNeeded: () => Promise<boolean>): Promise<void> {
    this.#isStillNeeded = null;
    try {
      if (!(await isStillNeeded())) {
        await removeWriteJournal(this.#ports.disk);
        this.#leftSinceMs = Infinity;
        this.#problem = null;
        this.isNeeded = false;
        this.#enter('idle');
      }
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
    }
    if (this.#state === 'retained') this.#isStillNeeded = isStillNeeded;
  }

  /** Call after the logs are closed. The files are removed unless a log needs them. Never rejects. */
  async close(): Promise<void> {
    this.#startInterval = Infinity;
    await this.#fileChange;
    this.#releaseFiles();
    await this.#fileChange;
  }

  #enter(next: JournalState): void {
    assert(
      NEXT_STATES[this.#state].includes(next),
      `the write journal may go from ${this.#state} to ${next}`,
    );
    this.#state = next;
  }

  get #isIntervalOver(): boolean {
    return this.#ports.monotonicMs() - this.#intervalSinceMs >= this.limits.checkpointMs;
  }

  #beginInterval(): void {
    this.interval++;
    this.#intervalSinceMs = this.#ports.monotonicMs();
    this.#crowdedGroups = 0;
  }

  #start(): void {
    if (this.#state !== 'idle' || this.interval < this.#startInterval) return;
    this.#crowdedGroups = 0;
    this.isNeeded = true;
    if (this.#ports.obstacle() !== '') return;
    this.#enter('creating');
    this.#fileChange = this.#create()
      .catch(this.#fail)
      .then(() => {
        if (this.#state === 'creating') this.#enter('idle');
      });
  }

  async #create(): Promise<void> {
    const { disk, defer, isVersionStored, randomBytes } = this.#ports;
    if (!(await isVersionStored())) return;
    // 53 random bits, and never 0.
    const journalId = Number(randomBytes(8).readBigUInt64BE() >> 11n) || 1;
    const files = await JournalFiles.create(disk, { journalId, isPatterned: true }, this.limits.fileBytes);
    const store = (frame: Buffer, size: number, groupCount: number): Promise<boolean> =>
      this.#store(files, frame, size, groupCount);
    this.#running = {
      files,
      frames: new FrameQueue(this.limits.frameBytes, store, defer, this.#ports.gathering),
    };
    this.#problem = null;
    this.#enter('running');
  }

  async #store(files: JournalFiles, frame: Buffer, size: number, groupCount: number): Promise<boolean> {
    if (files !== this.#running?.files) return false;
    if (this.#isIntervalOver || roundUpToPage(size) > files.roomBytes) this.#beginCheckpoint(files);
    if (roundUpToPage(size) > files.roomBytes) {
      if (this.#state === 'running') this.#enter('full');
      return false;
    }
    const stored = files.append(frame, size, this.#ports.monotonicMs());
    this.#lastSync = stored;
    try {
      await stored;
    } catch (error) {
      this.#fail(error);
      return false;
    }
    this.counts.frames++;
    this.counts.groups += groupCount;
    return true;
  }

  /** Does nothing while the previous checkpoint runs. No frame may be in flight. */
  #beginCheckpoint(files: JournalFiles): void {
    if (this.#checkpoint !== null) return;
    this.#beginInterval();
    if (this.#members.size === 0 && files.usedSinceMs === Infinity) return;
    files.swap();
    this.#checkpoint = this.#retire(files)
      .catch(this.#fail)
      .finally(() => {
        this.#checkpoint = null;
        if (this.#state === 'full') this.#enter('running');
      });
  }

  async #retire(files: JournalFiles): Promise<void> {
    await this.#settleMembers();
    // A member that has failed still needs its copies.
    if (files !== this.#running?.files) return;
    assert(this.#state !== 'kept', 'a checkpoint wipes no copies that must be kept');
    await files.retire();
    this.counts.checkpoints++;
  }

  async #settleMembers(): Promise<void> {
    const members = [...this.#members].values();
    const settleInTurn = async (): Promise<void> => {
      for (const member of members) await member.settle();
    };
    await Promise.all(Array.from({ length: SETTLES_AT_ONCE }, settleInTurn));
  }

  readonly #fail = (error: unknown): void => {
    if (!(error instanceof DiskError)) throw error;
    this.#startInterval = Math.max(this.#startInterval, this.interval + RETRY_INTERVALS);
    if (this.#state !== 'kept') this.#stopAndReport(`the write journal has failed: ${messageOf(error)}`);
  };

  #stopAndReport(problem: string): void {
    if (problem !== this.#problem) this.#ports.onStop(problem);
    this.#problem = problem;
    this.isNeeded = true;
    this.#releaseFiles();
  }

  #releaseFiles(): void {
    if (this.#running === null) return;
    const { files } = this.#running;
    this.#running = null;
    this.#leftSinceMs = Math.min(this.#leftSinceMs, files.usedSinceMs);
    if (this.#state !== 'kept') this.#enter('stopping');
    this.#fileChange = this.#remove(files)
      .catch(this.#fail)
      .then(() => {
        if (this.#state === 'stopping') this.#enter('idle');
      });
  }

  async #remove(files: JournalFiles): Promise<void> {
    await this.#checkpoint;
    await this.#settleMembers();
    await this.#lastSync.catch(() => {});
    await files.close();
    if (this.#state === 'kept') return;
    assert(this.#members.size === 0, 'no mark names a journal that is removed');
    await removeWriteJournal(this.#ports.disk);
    this.#leftSinceMs = Infinity;
  }
}

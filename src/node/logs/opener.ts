// Opens logs at first use and closes unused ones, so that a node can have a thousand logs with few open files.
//
// A `LogSlot` is one replica of this node, open or not. Requests for a closed log wait there, in order, until
// `LogOpener` has opened it. What makes and ends replicas is in replicas.ts.
//
// Invariants: `slot.replica` is set exactly while requests may be given to it, and a waiting task is run or failed
// exactly once. Everything that changes a slot (opening, closing, altering, retiring) runs under `slot.changing`, one
// at a time. Only an idle log is closed while the node runs.
import { type LimitUsage, limitUsageOf } from '../../replica/limit-usage.ts';
import { DiskError, isShortage, isUnreadable } from '../../index/disk.ts';
import type { RaftNode } from '../../raft/node.ts';
import { FIRST_GENERATION } from '../../replica/catch-up/staging.ts';
import type { Replacement } from '../../replica/catch-up/staging.ts';
import { StateError } from '../../replica/control.ts';
import { openLog } from '../../replica/open.ts';
import type { OpenLog } from '../../replica/open.ts';
import { lostBelow, readerLags } from '../../replica/read.ts';
import type { ReaderLag } from '../../replica/read.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { isStartAccepted } from '../../replica/salvage/losses.ts';
import type { LogDescriptor, LogFigures } from '../../replica/settings.ts';
import { propertiesOf } from '../../replica/streams.ts';
import { readSummary } from '../../replica/summary.ts';
import type { LogSummary } from '../../replica/summary.ts';
import type { LogUpkeep } from '../../replica/upkeep.ts';
import { DamageError, messageOf } from '../../segment/damage.ts';
import { Latch, SyncGate } from '../../segment/gates.ts';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import { servedNameOf } from '../../wire/partitions.ts';
import type { StreamProperties } from '../../wire/streams/stream.ts';
import type { NodeContext } from '../context.ts';
import type { LogFiles } from './files.ts';
import { RestoreError } from './restore.ts';
import { ClosedFollower } from './sleep.ts';

/** Readers that are remembered for a closed log: those furthest behind. */
const LAGS_KEPT = 10;

const CORRUPT_REMEDY = 'unless other replicas replace this one, stop the node, run "sidelog verify", and restore the files from a backup';

/** Work that needs an open log. */
export interface LogTask {
  readonly deadlineMs: number;
  run(log: LogReplica): void;
  fail(code: ErrorCode, message: string): void;
}

/** How requests are answered for a replica that this node has no more. */
export interface Ending {
  readonly code: ErrorCode;
  readonly message: string;
}

export class LogSlot {
  descriptor: LogDescriptor;
  /** Null while it is not open. */
  replica: LogReplica | null = null;
  upkeep: LogUpkeep | null = null;
  /** Set while it is closed as a follower of an idle group. */
  sleep: ClosedFollower | null = null;
  /** Set while it is being opened, closed, altered or retired. The next change waits for it. */
  changing: Promise<void> | null = null;
  /** Monotonic milliseconds when the current opening began; Infinity if the files are not being opened. */
  openingSinceMs = Infinity;
  /** Set once its end is on disk. The slot is not used after that. */
  ended: Ending | null = null;
  /** Why it could not be opened; it is not tried again before the node restarts. '' = it can be opened. */
  failure = '';
  /** Its folder was just made, and no opening has put anything into it. */
  isEmpty = false;
  /** The stored term when this process first opened the log. While it is unchanged, the term has yet to jump. */
  inheritedTerm: number | null = null;
  /** It cannot be opened because files are corrupt or missing, so only a new replica can take its place. */
  isCorrupt = false;
  /** Repairs in a row whose writes have failed. */
  failedRepairs = 0;
  /** Monotonic milliseconds of the last use. The log that was unused for longest is closed first. */
  lastUsedMs = 0;
  /** Monotonic milliseconds when it was last opened for its age limit; null = never. */
  retainedMs: number | null = null;
  /** `activity` and commit index of the replica together, at the last tick. */
  activitySeen = 0;
  /** The core of its group, if that slept at the last tick. */
  resting: RaftNode | null = null;
  /** The figures of DESCRIBE_LOG while it is closed; null before it was first opened or listed. */
  figures: LogFigures | null = null;
  /** See replica.ts. */
  readonly seen = { end: 0 };
  /** How far its readers were behind when it was closed. That does not change in a closed log. */
  lags: readonly ReaderLag[] = [];
  /** How it was made over HTTP, if it was, as of its last closing. */
  properties: StreamProperties | null = null;
  #lastUsage: LimitUsage | null = null;
  #tasks: LogTask[] = [];

  constructor(descriptor: LogDescriptor) {
    this.descriptor = descriptor;
  }

  get name(): string {
    return servedNameOf(this.descriptor);
  }

  get uid(): string {
    return this.descriptor.uid;
  }

  get directory(): string {
    return `logs/${this.descriptor.uid}`;
  }

  /** Whether its figures can be told without reading files. */
  get isKnown(): boolean {
    return this.replica !== null || this.figures !== null;
  }

  get usage(): LimitUsage | null {
    return this.replica === null ? this.#lastUsage : limitUsageOf(this.replica);
  }

  get waitingTasks(): number {
    return this.#tasks.length;
  }

  addTask(task: LogTask): void {
    this.#tasks.push(task);
  }

  /** Runs the waiting tasks. A task may add itself again. */
  runTasks(replica: LogReplica): void {
    const tasks = this.#tasks;
    this.#tasks = [];
    for (const task of tasks) task.run(replica);
  }

  failTasks(code: ErrorCode, message: string): void {
    const tasks = this.#tasks;
    this.#tasks = [];
    for (const task of tasks) task.fail(code, message);
  }

  /** Fails tasks after their deadline. They had no effect, but the client gets TIMEOUT as for any other request. */
  expireTasks(nowMs: number): void {
    if (this.#tasks.length === 0) return;
    const due = this.#tasks.filter((task) => task.deadlineMs <= nowMs);
    if (due.length === 0) return;
    this.#tasks = this.#tasks.filter((task) => task.deadlineMs > nowMs);
    for (const task of due) task.fail(ErrorCode.TIMEOUT, 'the log is still being opened');
  }

  /** Gives the replica no more requests. Its figures are kept for lists, which do not wait for its closing. */
  withdraw(): void {
    if (this.replica !== null) this.noteLast(this.replica);
    this.replica = null;
  }

  /** Remembers figures and readers for the time in which the replica is closed. */
  noteLast({ figures, state }: LogSummary): void {
    const log = { descriptor: this.descriptor, state, committedEnd: figures.committedEnd };
    this.figures = figures;
    this.lags = readerLags(log, LAGS_KEPT);
    this.properties = propertiesOf(log);
    this.#lastUsage = limitUsageOf({ figures, state });
  }
}

/** A log is closed only after it was unused for this time. */
const UNUSED_MS = 10_000;

/** So many closed logs are opened per second to remove records past their age limit; each at most once in a minute. */
const RETENTION_OPENS = 8;
const RETENTION_AGAIN_MS = 60_000;

/** Closed logs whose files are read at once for a list. */
const SUMMARIES_AT_ONCE = 16;
const FILE_FAULTS = [DiskError, DamageError, StateError, RestoreError];

/** Logs that write their last snapshot at once. Were it all of them, none might be done when a stop runs out of time. */
const SNAPSHOTS_AT_ONCE = 16;
/** Bytes of a replicated log up to which it is closed without a snapshot. */
const REPLAYED_SIZE_MAX = 64 * 1024;

/** After so many failed repairs a replica asks for a full copy, whose new files avoid the bad place. */
const FAILED_REPAIRS_MAX = 3;

/** How long a repair waits for the writes in flight. After that their outcome is unknown. */
const SETTLE_MS_MAX = 2_000;

/** How long a log waits for another to be closed when all open ones are in use. */
const ROOM_PATIENCE_MS = 1_000;

/**
 * Above `openMax` unused logs are closed after a while. Above `limit` none is opened before another was closed, because
 * a lack of file descriptors would stop logs in use.
 */
export interface OpenerOptions {
  /** Logs that may be open at once without being used. */
  readonly openMax: number;
  /** Logs that may be open at once. */
  readonly limit: number;
  readonly unusedMs?: number | undefined;
  readonly slots: () => Iterable<LogSlot>;
  /** Why a log must stay closed for now, or ''. */
  readonly whyClosed: (slot: LogSlot) => string;
}

export class LogOpener {
  openCount = 0;
  readonly #context: NodeContext;
  readonly #files: LogFiles;
  readonly #options: OpenerOptions;
  /** Logs that are being opened; they count against the limit, too. */
  #opening = 0;
  /** Closed followers. Their room is kept, because all of them wake up when a node dies. */
  #sleeping = 0;
  readonly #lookAgain = new Latch();
  readonly #snapshotGate = new SyncGate(SNAPSHOTS_AT_ONCE);
  #snapshotsUntilMs = Infinity;
  #stopping = false;

  constructor(context: NodeContext, files: LogFiles, options: OpenerOptions) {
    this.#context = context;
    this.#files = files;
    this.#options = options;
  }

  /** Gives `task` the open log, now or later. */
  whenOpen(slot: LogSlot, task: LogTask): void {
    if (slot.ended !== null) return task.fail(slot.ended.code, slot.ended.message);
    slot.lastUsedMs = this.#context.clock.monotonicMs();
    if (slot.replica !== null) return task.run(slot.replica);
    if (slot.failure !== '') return task.fail(ErrorCode.LOG_STOPPED, slot.failure);
    slot.addTask(task);
    void this.open(slot);
  }

  /** Opens a log. Resolves when it is open, cannot be opened, or has ended. Never rejects. */
  async open(slot: LogSlot): Promise<void> {
    while (slot.changing !== null) await slot.changing;
    if (slot.replica !== null || slot.ended !== null || slot.failure !== '') return;
    const refusal = this.#options.whyClosed(slot);
    if (refusal !== '') return slot.failTasks(ErrorCode.OVERLOADED, refusal);
    if (slot.sleep !== null) this.#context.raft.watch.forget(slot.uid);
    await this.#exclusively(slot, () => this.#open(slot).finally(() => this.#endSleep(slot)));
  }

  #endSleep(slot: LogSlot): void {
    if (slot.sleep !== null) this.#sleeping--;
    slot.sleep = null;
  }

  /** Resolves when the figures of these logs are known. Null = at once. */
  makeKnown(slots: readonly LogSlot[]): Promise<void> | null {
    const unknown = slots.filter((slot) => !slot.isKnown);
    return unknown.length === 0 ? null : this.#learnAll(unknown);
  }

  async #learnAll(slots: readonly LogSlot[]): Promise<void> {
    let next = 0;
    const lane = async (): Promise<void> => {
      while (next < slots.length && !this.#stopping) await this.#learn(slots[next++]!);
    };
    const laneCount = Math.min(SUMMARIES_AT_ONCE, this.#options.limit, slots.length);
    await Promise.all(Array.from({ length: laneCount }, lane));
  }

  /** Reads the figures of a closed log from its files. It is opened only if it needs recovery. Never rejects. */
  async #learn(slot: LogSlot): Promise<void> {
    while (slot.changing !== null) await slot.changing;
    if (slot.isKnown || slot.ended !== null || slot.failure !== '') return;
    await this.#exclusively(slot, () => this.#readSummary(slot));
    if (slot.isKnown) return;
    await this.open(slot);
    if (this.openCount > this.#options.openMax && slot.replica?.idle === true) await this.close(slot);
  }

  async #readSummary(slot: LogSlot): Promise<void> {
    try {
      const folder = await this.#files.generationFolder(slot.directory);
      const summary = await readSummary(this.#context, slot.descriptor, folder);
      if (summary !== null) slot.noteLast(summary);
    } catch (error) {
      // The opening meets the same fault, and reports it.
      if (!FILE_FAULTS.some((kind) => error instanceof kind)) throw error;
    }
  }

  /**
   * Runs `work` while nothing else changes the slot. Rejects with ProtocolError when the replica has ended meanwhile, or the
   * node stops.
   */
  async change(slot: LogSlot, work: () => Promise<void>): Promise<void> {
    while (slot.changing !== null) await slot.changing;
    if (slot.ended !== null) throw new ProtocolError(slot.ended.code);
    // The stop may have passed this slot already, and would not wait for the change.
    if (this.#stopping) throw new ProtocolError(ErrorCode.SHUTTING_DOWN);
    if (slot.sleep !== null) this.#context.raft.watch.forget(slot.uid);
    this.#endSleep(slot);
    await this.#exclusively(slot, work);
  }

  async #exclusively(slot: LogSlot, work: () => Promise<void>): Promise<void> {
    let ended = (): void => {};
    slot.changing = new Promise((resolve) => {
      ended = resolve;
    });
    try {
      await work();
    } finally {
      slot.changing = null;
      ended();
      // Requests that came meanwhile need the open log.
      if (slot.waitingTasks > 0 && slot.ended === null) void this.open(slot);
    }
  }

  async #open(slot: LogSlot): Promise<void> {
    if (this.#stopping) return slot.failTasks(ErrorCode.SHUTTING_DOWN, 'the node is stopping');
    if (slot.sleep !== null) this.#opening++;
    else if (!(await this.#takeRoom())) {
      return slot.failTasks(ErrorCode.OVERLOADED, `${this.#options.limit} logs are in use, and for more the limit of open files is too low`);
    }
    let opened: OpenLog;
    slot.openingSinceMs = this.#context.clock.monotonicMs();
    try {
      opened = await this.#openFiles(slot);
      if (slot.sleep !== null) {
        opened.group.receive(slot.sleep.heartbeat);
        await new Promise<void>((resolve) => this.#context.defer(resolve));
      }
    } catch (error) {
      return this.#openingFailed(slot, error, await this.#isBadBlock(slot, error));
    } finally {
      this.#opening--;
      slot.openingSinceMs = Infinity;
    }
    this.#reportLostStart(opened.replica);
    if (slot.failedRepairs >= FAILED_REPAIRS_MAX && opened.replica.log.damage.length > 0) opened.group.wantCopy();
    opened.replica.seen = slot.seen;
    slot.replica = opened.replica;
    slot.upkeep = opened.upkeep;
    slot.lastUsedMs = this.#context.clock.monotonicMs();
    this.openCount++;
    this.#context.counters.logsOpened++;
    slot.runTasks(opened.replica);
    if (slot.sleep !== null) this.#context.ledAnew();
  }

  async #openFiles(slot: LogSlot): Promise<OpenLog> {
    const { isEmpty, directory } = slot;
    // An attempt that fails may leave files.
    slot.isEmpty = false;
    // A killed process may have replaced log.json without syncing its name, so the first opening syncs it.
    if (!isEmpty && slot.inheritedTerm === null) await this.#context.disk.syncDirectory(directory);
    const folder = isEmpty ? `${directory}/${FIRST_GENERATION}` : await this.#files.generationFolder(directory);
    const reinstall = (replica: LogReplica, files: Replacement): Promise<void> => this.reinstall(slot, replica, files);
    const term = this.#context.journal.get(Buffer.from(slot.uid, 'hex'), slot.descriptor.replicaId)?.term ?? 0;
    slot.inheritedTerm ??= term;
    // A log that this process has created is in no earlier disk snapshot.
    const jumpsTerm = !isEmpty && term === slot.inheritedTerm;
    return openLog(this.#context, slot.descriptor, folder, reinstall, isEmpty, jumpsTerm);
  }

  /**
   * Counts an opening. At the limit, closes the log that was unused for longest. If all are in use it waits a little;
   * false when that does not help.
   */
  async #takeRoom(): Promise<boolean> {
    const { clock } = this.#context;
    const untilMs = clock.monotonicMs() + ROOM_PATIENCE_MS;
    const isFull = (): boolean => this.openCount + this.#opening + this.#sleeping >= this.#options.limit;
    while (isFull() || this.#context.disk.crowded) {
      let oldest: LogSlot | null = null;
      for (const slot of this.#options.slots()) if (isIdle(slot) && slot.replica!.group.core.isAlone && (oldest === null || slot.lastUsedMs < oldest.lastUsedMs)) oldest = slot;
      if (oldest !== null) await this.close(oldest);
      else if (!isFull()) break;
      else if (clock.monotonicMs() >= untilMs || this.#stopping) return false;
      else await this.#lookAgain.wait();
    }
    this.#opening++;
    return true;
  }

  /** Lets waiting openings check for room again; called at each tick of the node. */
  wake(): void {
    this.#lookAgain.release();
  }

  /** Reports missing segment files, which only the log's state shows. */
  #reportLostStart(replica: LogReplica): void {
    const { counters, logEvent } = this.#context;
    const readable = lostBelow(replica);
    if (readable === replica.logStart || isStartAccepted(replica.log, replica.state)) return;
    counters.damageFound++;
    const damage = `the segment files of offsets ${replica.logStart}..${readable - 1} are missing`;
    logEvent('error', 'damage found', { log: replica.descriptor.name, damage });
  }

  /** Whether the opening has failed because of a bad block in a file of the log, and not because of the whole volume. */
  async #isBadBlock({ directory }: LogSlot, error: unknown): Promise<boolean> {
    if (!(error instanceof DiskError) || !isUnreadable(error)) return false;
    return error.path.startsWith(`${directory}/`) && this.#files.hasBadBlock(error.path);
  }

  /** Fails the tasks of a log that cannot be opened. Other logs are served as before. */
  #openingFailed(slot: LogSlot, error: unknown, isBadBlock: boolean): void {
    const reason = messageOf(error);
    this.#context.logEvent('error', 'log cannot be opened', { log: slot.name, reason });
    // A shortage passes, so the next request tries again.
    if (isShortage(error)) return slot.failTasks(ErrorCode.OVERLOADED, reason);
    slot.isCorrupt = isBadBlock || error instanceof DamageError || error instanceof RestoreError;
    slot.failure = `the log cannot be opened: ${reason}; ${slot.isCorrupt ? CORRUPT_REMEDY : 'check the disk and restart sidelog'}`;
    // The next attempt of a client is passed on to another replica.
    slot.failTasks(slot.descriptor.voters === undefined ? ErrorCode.LOG_STOPPED : ErrorCode.OVERLOADED, slot.failure);
  }

  /** Writes a snapshot, so that the next opening is quick, and closes the log. Never rejects. */
  async close(slot: LogSlot): Promise<void> {
    while (slot.changing !== null) await slot.changing;
    if (slot.replica === null) return;
    await this.#exclusively(slot, () => this.#close(slot));
  }

  async #close(slot: LogSlot): Promise<void> {
    const replica = slot.replica!;
    slot.withdraw();
    try {
      await replica.group.settled();
      const hasTime = (): boolean => this.#context.clock.monotonicMs() < this.#snapshotsUntilMs;
      await this.#snapshotGate.run(() => slot.upkeep!.finish(hasTime() && isWorthSnapshot(replica)));
    } catch (error) {
      this.#closedBadly(slot, error);
    }
    slot.noteLast(replica);
    replica.end(ErrorCode.LEADERSHIP_LOST, ErrorCode.SHUTTING_DOWN);
    const released = this.release(slot, replica);
    if (replica.group.core.followsAsleep && !this.#stopping) {
      this.#sleeping++;
      slot.sleep = new ClosedFollower(replica, (run) => this.whenOpen(slot, { deadlineMs: Infinity, run: ({ group }) => run(group), fail: () => {} }));
    }
    await released;
  }

  /** Replaces the files of an open replica, and opens it again. Never rejects. */
  async reinstall(slot: LogSlot, replica: LogReplica, replacement: Replacement): Promise<void> {
    while (slot.changing !== null) await slot.changing;
    // Only a repair from a bucket interrupts a replica that accepts writes.
    const mustKeepWriting = replica.condition.writes === 0 && replica.group.offsiteRepairer === undefined;
    // The new files were made for the files of `replica`. A replica that was opened since may have others.
    if (this.#stopping || slot.replica !== replica || mustKeepWriting) return replacement.discard();
    await this.#exclusively(slot, () => this.#reinstall(slot, replica, replacement));
    await this.open(slot);
  }

  async #reinstall(slot: LogSlot, replica: LogReplica, replacement: Replacement): Promise<void> {
    slot.withdraw();
    if (replica.condition.writes === 0) await this.#settleBriefly(replica);
    void replica.group.close();
    try {
      await slot.upkeep!.finish();
      slot.noteLast(replica);
      replica.end(ErrorCode.LEADERSHIP_LOST, ErrorCode.OVERLOADED);
      await replacement.replace(replica.log);
      if (replacement.kind === 'repair') {
        this.#context.counters.repairs++;
        this.#context.logEvent('info', 'damage repaired', { log: replica.descriptor.name });
      } else this.#context.counters.snapshotsInstalled++;
      slot.failedRepairs = 0;
    } catch (error) {
      if (replacement.kind === 'repair') slot.failedRepairs++;
      // Whether the old or the new files count now, CURRENT names them.
      this.#closedBadly(slot, error);
      await replacement.discard();
    }
    await this.release(slot, replica);
  }

  /** The writes in flight may wait for an upload that cannot pass the damage, so the wait has a limit. */
  async #settleBriefly({ group }: LogReplica): Promise<void> {
    const { clock } = this.#context;
    const untilMs = clock.monotonicMs() + SETTLE_MS_MAX;
    const settled = group.settled().then(() => true);
    while (clock.monotonicMs() < untilMs && !this.#stopping) {
      if (await Promise.race([settled, this.#lookAgain.wait()])) return;
    }
  }

  /** Closes the files of a log that takes no requests any more. Never rejects. */
  async release(slot: LogSlot, replica: LogReplica): Promise<void> {
    slot.upkeep = slot.resting = null;
    this.#context.counters.logsClosed++;
    await replica.group.close();
    try {
      await replica.log.close();
    } catch (error) {
      this.#closedBadly(slot, error);
    }
    // The log counts as open until its files are closed.
    this.openCount--;
  }

  #closedBadly(slot: LogSlot, error: unknown): void {
    if (!(error instanceof DiskError) && !(error instanceof DamageError)) throw error;
    this.#context.logEvent('warn', 'log closed badly', { log: slot.name, reason: error.message });
  }

  /** Closes unused logs while too many are open, and opens logs with records past their age limit. */
  tick(nowMs: number): void {
    this.#openForRetention(nowMs);
    const unused: LogSlot[] = [];
    // Those that are being closed do not count.
    let tooMany = -this.#options.openMax;
    for (const slot of this.#options.slots()) {
      const { replica } = slot;
      if (replica === null || slot.changing !== null) continue;
      tooMany++;
      const activity = replica.activity + replica.commitIndex;
      if (!isIdle(slot) || activity !== slot.activitySeen) slot.lastUsedMs = nowMs;
      else if (nowMs - slot.lastUsedMs >= (this.#options.unusedMs ?? UNUSED_MS)) unused.push(slot);
      slot.activitySeen = activity;
    }
    if (tooMany <= 0) return;
    unused.sort((a, b) => a.lastUsedMs - b.lastUsedMs);
    for (const slot of unused.slice(0, tooMany)) void this.close(slot);
  }

  /**
   * Opens closed logs with records past their age limit. Their upkeep removes those, and they are closed like any
   * other.
   */
  #openForRetention(nowMs: number): void {
    let left = RETENTION_OPENS;
    for (const slot of this.#options.slots()) {
      if (slot.replica !== null || slot.changing !== null || slot.failure !== '' || !this.#isOverdue(slot)) continue;
      if (slot.retainedMs !== null && nowMs - slot.retainedMs < RETENTION_AGAIN_MS) continue;
      slot.retainedMs = nowMs;
      void this.open(slot);
      if (--left === 0) return;
    }
  }

  #isOverdue({ uid, descriptor }: LogSlot): boolean {
    const { ages, clock } = this.#context;
    const { retainMs } = descriptor.settings;
    if (retainMs === 0) return false;
    return !ages.knows(uid) || ages.expired(uid, clock.passedMs(), retainMs) > 0;
  }

  /** Stops opening logs. After that monotonic time logs are closed without a snapshot: their entries are on disk. */
  stop(snapshotsUntilMs: number): void {
    this.#snapshotsUntilMs = snapshotsUntilMs;
    this.#stopping = true;
    this.wake();
  }
}

/**
 * A sole voter always is: with a snapshot it survives damage to the entries below it. Where other voters repair
 * damage, a snapshot only saves time, and a short log is replayed faster than one is written.
 */
function isWorthSnapshot({ group, log, state }: LogReplica): boolean {
  return group.core.isSoleVoter || state.machine !== null || log.sizeBytes > REPLAYED_SIZE_MAX;
}

function isIdle({ replica, upkeep, changing }: LogSlot): boolean {
  return replica !== null && changing === null && replica.idle && upkeep!.idle;
}

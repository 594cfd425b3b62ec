// Deleted logs that can still be restored: which there are, and when they are removed for ever. Also how a replica ends
// in the raft-state journal.
//
// Expiry goes by the time that has surely passed since the deletion, as ages do (ages.ts). Invariant: a log that is
// being restored or removed is not listed.
import { DiskError, isShortage, withOpen } from '../../index/disk.ts';
import type { Disk } from '../../index/disk.ts';
import { setAsideLog } from '../../replica/catch-up/set-aside.ts';
import type { LogDescriptor } from '../../replica/settings.ts';
import { RaftStateJournal } from '../../segment/raft-state/journal.ts';
import type { NodeContext } from '../context.ts';
import { LogFiles, TRASH } from './files.ts';
import { keepMsOf } from './scratch-logs.ts';

interface Buried {
  readonly descriptor: LogDescriptor;
  /** A restore of it has failed, so it is not removed before the next start. */
  readonly isHeld: boolean;
  /** The log that a failed restore was making of it. */
  readonly becomes: LogDescriptor | null;
}

export class Trash {
  readonly #context: NodeContext;
  readonly #files: LogFiles;
  /** How long a deleted log is kept. */
  readonly #keepMs: number;
  readonly #entries = new Map<string, Buried>();
  /** Replicas that have ended and are still in `logs/`. */
  readonly #coming = new Map<string, LogDescriptor>();
  /** The last move to the trash; they run one after another. */
  #burying: Promise<void> = Promise.resolve();
  #removing: Promise<void> | null = null;
  /** A log whose removal failed. It is finished before another one is removed. */
  #halfRemoved: LogDescriptor | null = null;
  /** How many removals have ended. A reading of the free space from before the last one does not show its room. */
  removals = 0;
  #isClosed = false;

  constructor(context: NodeContext, files: LogFiles, keepMs: number) {
    this.#context = context;
    this.#files = files;
    this.#keepMs = keepMs;
  }

  get size(): number {
    return this.#entries.size;
  }

  /** Of the replicas that have ended and are not here yet. */
  get comingNames(): string[] {
    return [...this.#coming.values()].map(({ name }) => name);
  }

  /** Whether a deleted log stays here for any time. */
  keeps(descriptor: LogDescriptor): boolean {
    return this.#keepMsOf(descriptor) > 0;
  }

  add(descriptor: LogDescriptor): void {
    const { ages, clock } = this.#context;
    // A crash came before the time was stored, so it counts from now on.
    if (ages.deletedAt(descriptor.uid) === undefined) ages.noteDeletion(descriptor.uid, clock.passedMsMax());
    this.#entries.set(descriptor.uid, { descriptor, isHeld: descriptor.isRecoverySource === true, becomes: null });
  }

  /** Takes a log back that could not be restored. */
  hold(descriptor: LogDescriptor, becomes: LogDescriptor | null): void {
    this.#entries.set(descriptor.uid, { descriptor, isHeld: true, becomes });
  }

  /** Also of a replica that has ended and is still on its way here: at any time its files are here or there. */
  get(uid: string): LogDescriptor | null {
    return this.#entries.get(uid)?.descriptor ?? this.#coming.get(uid) ?? null;
  }

  /** Takes a log out, to restore or remove it. */
  take(uid: string): Buried | null {
    const entry = this.#entries.get(uid) ?? null;
    this.#entries.delete(uid);
    return entry;
  }

  /** A replica has ended. `bury` follows when its files are closed. */
  expect(descriptor: LogDescriptor): void {
    this.#coming.set(descriptor.uid, descriptor);
  }

  /**
   * Moves an expected replica to the trash. Rejects with DiskError; `finishBurying` or the next start tries again.
   */
  bury(descriptor: LogDescriptor): Promise<void> {
    this.#context.ages.noteDeletion(descriptor.uid, this.#context.clock.passedMsMax());
    return this.finishBurying(descriptor.uid);
  }

  /** Resolves when no replica of that log waits to be moved here. Rejects with DiskError. */
  finishBurying(uid: string): Promise<void> {
    const work = this.#burying.then(() => this.#bury(uid));
    this.#burying = work.catch(() => {});
    return work;
  }

  async #bury(uid: string): Promise<void> {
    const descriptor = this.#coming.get(uid);
    if (descriptor === undefined) return;
    await endReplica(this.#context.journal, uid, descriptor.replicaId);
    // An earlier replica of the same log is removed now.
    while (this.#removing !== null) await this.#removing;
    const earlier = this.take(uid);
    if (earlier !== null) await this.#remove(earlier.descriptor);
    await this.#files.moveToTrash(uid);
    if (this.#halfRemoved?.uid === uid) this.#halfRemoved = null;
    this.add(descriptor);
    this.#coming.delete(uid);
  }

  /** Logs whose former name begins with `prefix`, by name; of one name the latest deletion first. */
  list(prefix: string, includesComing = false): LogDescriptor[] {
    return [...this.#entries.values()]
      .map(({ descriptor }) => descriptor)
      .concat(includesComing ? [...this.#coming.values()] : [])
      .filter(({ name }) => name.startsWith(prefix))
      .sort((a, b) => (a.name === b.name ? b.deletedMs! - a.deletedMs! : a.name < b.name ? -1 : 1));
  }

  /** Removes the logs that were kept long enough, one after another. After a failure, the next tick continues. */
  tick(): void {
    if (this.#isClosed) return;
    void this.#removeOldest((entry) => this.#isDue(entry))?.then(async () => {
      // Deletions wait for a removal, so they go first.
      await this.#burying;
      if (this.#halfRemoved === null) this.tick();
    });
  }

  /** An upload that is reading the log delays its removal, because a missing file would restart the whole upload. */
  #isDue(entry: LogDescriptor): boolean {
    if (this.#ageMs(entry) < this.#keepMsOf(entry)) return false;
    return (this.#context.offsite?.neededFromIndex(entry.uid) ?? Infinity) === Infinity;
  }

  #keepMsOf({ name, trashKeepMs = 0 }: LogDescriptor): number {
    // In a cluster the catalog decides.
    if (this.#keepMs === Infinity) return Infinity;
    // A shorter setting does not shorten the time that held at the deletion.
    return keepMsOf(name, Math.max(trashKeepMs, this.#keepMs));
  }

  /**
   * Removes the oldest log, however young, because its room is needed. One at a time; `removals` shows when it is done.
   */
  makeRoom(): void {
    void this.#removeOldest(() => true);
  }

  /** Removes a log now, if it is here. */
  async discard(uid: string): Promise<void> {
    while (this.#removing !== null) await this.#removing;
    const entry = this.take(uid);
    if (entry !== null) await this.#startRemoval(entry.descriptor);
  }

  /** Moves a log to `set-aside/`, if it is here. Rejects with DiskError. */
  async setAside(uid: string): Promise<void> {
    await this.finishBurying(uid);
    const entry = this.#entries.get(uid);
    if (entry === undefined) return;
    // A full disk must not remove it meanwhile.
    this.hold(entry.descriptor, entry.becomes);
    const { disk, clock, logEvent } = this.#context;
    const { name } = entry.descriptor;
    await endReplica(this.#context.journal, uid, entry.descriptor.replicaId);
    const reason = 'the log was recovered without this replica';
    // An earlier attempt may have moved it and failed only at a sync.
    if (await disk.exists(`${TRASH}/${uid}`)) {
      const folder = await setAsideLog(disk, `${TRASH}/${uid}`, { log: name, uid, reason }, clock.nowMs());
      logEvent('warn', 'replica set aside', { log: name, reason: `${reason}, whose files are in ${folder}` });
    }
    // Only the entries in the journal and in time.json are left.
    await this.discard(uid);
  }

  #removeOldest(mayGo: (entry: LogDescriptor) => boolean): Promise<void> | null {
    if (this.#removing !== null) return null;
    const entry = this.#halfRemoved ?? this.#oldest(mayGo);
    if (entry === null) return null;
    this.#halfRemoved = null;
    this.#entries.delete(entry.uid);
    return this.#startRemoval(entry);
  }

  #startRemoval(entry: LogDescriptor): Promise<void> {
    this.#removing = this.#remove(entry).finally(() => {
      this.#removing = null;
      this.removals++;
    });
    return this.#removing;
  }

  #oldest(mayGo: (entry: LogDescriptor) => boolean): LogDescriptor | null {
    let oldest: LogDescriptor | null = null;
    for (const { descriptor, isHeld } of this.#entries.values()) {
      if (isHeld || !mayGo(descriptor)) continue;
      if (oldest === null || this.#ageMs(descriptor) > this.#ageMs(oldest)) oldest = descriptor;
    }
    return oldest;
  }

  /** For how long a log has surely been deleted. */
  #ageMs({ uid }: LogDescriptor): number {
    const { ages, clock } = this.#context;
    const atMs = ages.deletedAt(uid);
    return atMs === undefined ? 0 : clock.passedMs() - atMs;
  }

  async #remove(entry: LogDescriptor): Promise<void> {
    this.#context.logEvent('info', 'trash removed', { log: entry.name, uid: entry.uid });
    const { journal, offsite } = this.#context;
    offsite?.purged(entry.uid);
    try {
      await endReplica(journal, entry.uid, entry.replicaId).catch(() => {});
      await this.#files.removeTrash(entry.uid);
      this.#context.ages.leftTrash(entry.uid, null);
      // If there was no room for this before, there is now.
      await endReplica(journal, entry.uid, entry.replicaId);
      const uid = Buffer.from(entry.uid, 'hex');
      if (journal.get(uid, entry.replicaId) !== null) journal.forget(uid, entry.replicaId);
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      this.#halfRemoved = entry;
      this.#context.logEvent('warn', 'trash could not be removed', { uid: entry.uid, reason: error.message });
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#burying;
    await this.#removing;
  }
}

/**
 * Notes in the journal that a replica has ended: it never votes again. A log restored from its files is another replica
 * with another log_uid. Without this, the next start would report a lost log. Can be repeated. Rejects with DiskError.
 */
export async function endReplica(journal: RaftStateJournal, uid: string, replicaId: number): Promise<void> {
  const stored = journal.get(Buffer.from(uid, 'hex'), replicaId);
  if (stored !== null && stored.state !== 'removed') await journal.put({ ...stored, state: 'removed' });
}

/** The same for all replicas of a log that this node has had. */
export async function endReplicas(journal: RaftStateJournal, uid: string): Promise<void> {
  for (const { logUid, replicaId } of journal.list()) if (logUid.toString('hex') === uid) await endReplica(journal, uid, replicaId);
}

/** Removes logs without records while no node runs. Can be repeated. Rejects with DiskError. */
export async function forgetLogs(disk: Disk, uids: readonly string[]): Promise<void> {
  await withOpen(RaftStateJournal.open(disk), async (journal) => {
    for (const uid of uids) {
      await endReplicas(journal, uid);
      await new LogFiles(disk).discard(uid);
    }
  });
}

/**
 * A log that was given up while its folder was missing (perhaps a disk was not mounted) may be there again. Its replica
 * is entered as lost: a sole voter goes on from what it has, and one with peers takes no part any more. False when
 * there is no room to store that. Rejects with DiskError.
 */
export async function takeBack(journal: RaftStateJournal, uid: string, replicaId: number): Promise<boolean> {
  const stored = journal.get(Buffer.from(uid, 'hex'), replicaId);
  if (stored?.state !== 'removed') return true;
  try {
    await journal.put({ ...stored, state: 'lost' });
    return true;
  } catch (error) {
    if (isShortage(error)) return false;
    throw error;
  }
}

// The replicas on this node, by log_uid: makes, alters, retires and restores them, and finds them at a start. The names
// of logs are in directory.ts, opening and closing in opener.ts, the folders on disk in files.ts.
//
// Invariants: each folder in `logs/` is in one state; changes of one replica run one after another; whatever was
// answered is on disk.
import { isDeepStrictEqual } from 'node:util';
import { DiskError, isShortage, isUnreadable } from '../../index/disk.ts';
import { segmentAgeMsMax } from '../../replica/settings.ts';
import type { LogDescriptor, LogSettings } from '../../replica/settings.ts';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import type { NodeContext } from '../context.ts';
import { LogFiles, LOGS, missingFolders, TRASH } from './files.ts';
import type { FoundLog } from './files.ts';
import { LogOpener, LogSlot } from './opener.ts';
import type { Ending } from './opener.ts';
import { keepsExpiry } from '../../replica/settings.ts';
import { checkRelabel, relabel, RestoreError } from './restore.ts';
import { endReplica, endReplicas, takeBack, Trash } from './trash.ts';

/** The replica_id of a log's only replica. */
export const FIRST_REPLICA = 1;

const DESCRIPTOR_REMEDY = 'stop the node and run "sidelog verify --accept-loss", which corrects a flipped bit, or restore the file from a backup of this node';

const UNDELETE_REMEDY = 'stop the node, run "sidelog verify --accept-loss", start the node, and undelete the log again';

type ReplicaName = Pick<LogDescriptor, 'uid' | 'replicaId'>;

/** The state of a log_uid in `logs/`. */
type Folder =
  | { readonly state: 'living'; readonly slot: LogSlot }
  /** It is being made, restored or retired. The next change waits. */
  | { readonly state: 'changing'; readonly done: Promise<unknown> }
  /** It could not be made and not be removed, so the next start would take it for a log. */
  | { readonly state: 'half-made'; readonly name: string }
  /** It is not served before a start finds it in order. The names of unreadable and missing ones are unknown. */
  | { readonly state: Unserved; readonly folder: string; readonly reason: string };

/** `corrupt`: its log.json is corrupt. A cluster replaces such a replica (`retireCorrupt`). */
type Unserved = 'left-out' | 'unreadable' | 'missing' | 'corrupt';

/** Knows the names of logs, and is told which replicas are served. */
export interface ReplicaOwner {
  /** It knows all names without looking at the folders. */
  readonly knowsNames: boolean;
  /** Called once, before any log is opened. Rejects with DiskError. */
  prepare(): Promise<void>;
  /** log_uid of the log that has this name here; '' = none. */
  holder(name: string): string;
  /** Why a log must stay closed for now, or ''. */
  whyClosed?(slot: LogSlot): string;
  began(slot: LogSlot): void;
  ended(slot: LogSlot): void;
}

export interface ReplicasOptions {
  /** Logs that may be open at once; more are open only while they are in use. */
  readonly openLogsMax: number;
  /** Logs that may be open at once, in use or not. */
  readonly openLogsLimit: number;
  readonly unusedMs?: number | undefined;
  readonly trashKeepMs: number;
}

export class Replicas {
  readonly trash: Trash;
  readonly opener: LogOpener;
  /** Why it is not certain that an unknown log is not here; '' = it is certain. */
  doubt = '';
  readonly #files: LogFiles;
  readonly #context: NodeContext;
  readonly #trashKeepMs: number;
  readonly #folders = new Map<string, Folder>();
  /** The names of the half-made ones, by log_uid. */
  readonly #halfMade = new Map<string, string>();
  /** Why folders of the trash could not be read at the start, by log_uid. */
  readonly #unreadTrash = new Map<string, string>();
  /** The living ones; null after a change. Each tick goes through them. */
  #slots: LogSlot[] | null = null;
  #owner!: ReplicaOwner;
  #enteringUnknown: Promise<void> | null = null;
  #isStopping = false;

  constructor(context: NodeContext, { openLogsMax: openMax, openLogsLimit: limit, unusedMs, trashKeepMs }: ReplicasOptions) {
    this.#context = context;
    this.#trashKeepMs = trashKeepMs;
    this.#files = new LogFiles(context.disk);
    const whyClosed = (slot: LogSlot): string => this.#owner.whyClosed?.(slot) ?? '';
    this.opener = new LogOpener(context, this.#files, { openMax, limit, unusedMs, slots: () => this.slots(), whyClosed });
    this.trash = new Trash(context, this.#files, trashKeepMs);
  }

  /** All that are served, open or not. */
  slots(): readonly LogSlot[] {
    if (this.#slots !== null) return this.#slots;
    const slots: LogSlot[] = [];
    for (const folder of this.#folders.values()) if (folder.state === 'living') slots.push(folder.slot);
    this.#slots = slots;
    return slots;
  }

  get(uid: string): LogSlot | null {
    const folder = this.#folders.get(uid);
    return folder?.state === 'living' ? folder.slot : null;
  }

  /** Whether this node had a replica whose folder is missing. */
  hasLost(uid: string, replicaId: number): boolean {
    return (this.#folders.get(uid)?.state ?? 'missing') === 'missing' && this.#context.journal.get(Buffer.from(uid, 'hex'), replicaId) !== null;
  }

  /** Why this start could not read a folder of that log, which the next one may; '' = there is no such folder. */
  whyUnread(uid: string): string {
    const folder = this.#folders.get(uid);
    return folder?.state === 'unreadable' || folder?.state === 'corrupt' ? folder.reason : (this.#unreadTrash.get(uid) ?? '');
  }

  /** Whether this node has a folder of that log whose log.json is corrupt. */
  hasCorrupt(uid: string): boolean {
    return this.#folders.get(uid)?.state === 'corrupt';
  }

  /**
   * The lowest replica id that the folder of that log in `logs/` can have, for when its log.json cannot tell. Replica ids
   * rise, and a replica enters the journal before it votes or acknowledges anything.
   */
  lowestReplicaId(uid: string): number {
    const logUid = Buffer.from(uid, 'hex');
    const entered = this.#context.journal.list().filter((entry) => entry.logUid.equals(logUid));
    return Math.max((this.trash.get(uid)?.replicaId ?? 0) + 1, ...entered.map(({ replicaId }) => replicaId));
  }

  /** Folders that are not served, and why. */
  leftOut(): { folder: string; reason: string }[] {
    return [...this.#folders.values()].flatMap((folder) => ('reason' in folder ? { folder: folder.folder, reason: folder.reason } : []));
  }

  /** Sets the state of a folder, and puts it last, so that the newest replica is listed last. */
  #note(uid: string, folder: Folder | null): void {
    this.#slots = null;
    this.#folders.delete(uid);
    if (folder !== null) this.#folders.set(uid, folder);
    if (folder?.state === 'half-made') this.#halfMade.set(uid, folder.name);
    else this.#halfMade.delete(uid);
  }

  // Starting

  /** Finds the replicas on disk, and finishes what a crash interrupted. Rejects with DiskError. */
  async start(owner: ReplicaOwner): Promise<void> {
    this.#owner = owner;
    await owner.prepare();
    await this.#files.prepare();
    const { logs, restoring } = await this.#files.findLogs();
    const trash = await this.#files.findTrash();
    // Only a cluster can replace a replica whose log.json cannot be read.
    for (const found of logs) await this.#startLog(owner.knowsNames ? await this.#files.examine(found) : found);
    for (const found of trash) if (this.trash.get(found.uid) === null) this.#startTrash(found);
    for (const found of restoring) await this.#resumeRestore(found);
    for (const { uid, descriptor } of trash) {
      // A crash came before the folder was moved: its descriptor is that of the restored log already.
      if (typeof descriptor === 'string' || descriptor.uid === uid) continue;
      await this.#resumeRestore({ folder: await this.#files.beginRestore(uid, descriptor), uid: descriptor.uid, descriptor });
    }
    for (const uid of missingFolders(this.#context.journal.list(), [...logs, ...restoring, ...trash])) {
      const reason = 'its folder is missing: put it back from a backup, or give it up with "sidelog verify --accept-loss"';
      this.#leaveOut(uid, `${LOGS}/${uid}`, reason, 'missing');
    }
    this.#weighDoubt();
    // On a full disk this is done later, before the next replica is made.
    if (this.doubt === '') await this.#enterUnknown().catch(unlessFull);
    this.#context.ages.keepOnly(new Set([...this.slots(), ...this.trash.list('')].map(({ uid }) => uid)));
    this.openReplicated();
  }

  /** Logs with other replicas are opened at once, because those wait for this one. */
  openReplicated(): void {
    for (const slot of this.slots()) if (slot.descriptor.voters !== undefined) void this.opener.open(slot);
  }

  #leaveOut(uid: string, folder: string, reason: string, state: Unserved = 'left-out'): void {
    this.#note(uid, { state, folder, reason });
    this.#context.logEvent('error', 'log left out', { folder, reason });
  }

  #weighDoubt(): void {
    const unknown: Unserved[] = this.#owner.knowsNames ? ['unreadable'] : ['unreadable', 'missing', 'corrupt'];
    const folders = [...this.#folders.values()].flatMap((folder) => ('reason' in folder && unknown.includes(folder.state) ? folder : []));
    const [first] = folders;
    const remedy = first?.state === 'corrupt' ? first.reason : 'check the disk and restart sidelog';
    this.doubt = first === undefined ? '' : `it may be one of the ${folders.length} logs that cannot be read (${first.folder}); ${remedy}`;
  }

  async #startLog({ folder, uid, descriptor, isCorrupt }: FoundLog): Promise<void> {
    if (isCorrupt === true) {
      const unless = this.#owner.knowsNames ? 'unless a majority of the log\'s replicas replaces this one, ' : '';
      return this.#leaveOut(uid, folder, `its log.json is corrupt or missing: ${unless}${DESCRIPTOR_REMEDY}`, 'corrupt');
    }
    if (typeof descriptor === 'string') return this.#leaveOut(uid, folder, descriptor, 'unreadable');
    if (descriptor.uid !== uid) return this.#leaveOut(uid, folder, 'it names another log_uid');
    const { journal, disk } = this.#context;
    // A kill may have left the name of log.json unsynced. An opening syncs it, but these logs take effect while closed.
    if (descriptor.deletedMs !== undefined || descriptor.settings.partitionCount !== undefined) await disk.syncDirectory(folder);
    if (descriptor.deletedMs !== undefined) {
      await endReplica(journal, uid, descriptor.replicaId).catch(() => {}); // tried again when the trash is removed
      await this.#files.moveToTrash(uid);
      return this.trash.add(descriptor);
    }
    const holder = this.#owner.holder(descriptor.name);
    if (holder !== '') return this.#leaveOut(uid, folder, `its name belongs to ${holder}`);
    if (await takeBack(journal, uid, descriptor.replicaId)) this.#begin(descriptor);
    else this.#leaveOut(uid, folder, 'it was given up, and there is no room to take it back');
  }

  #begin(descriptor: LogDescriptor): LogSlot {
    const slot = new LogSlot(descriptor);
    this.#note(slot.uid, { state: 'living', slot });
    this.#context.offsite?.changed(slot.uid, descriptor);
    this.#owner.began(slot);
    return slot;
  }

  #startTrash({ folder, uid, descriptor }: FoundLog): void {
    if (typeof descriptor === 'string') {
      this.#unreadTrash.set(uid, descriptor);
      this.#context.logEvent('error', 'trash left alone', { folder, reason: descriptor });
    } else if (descriptor.uid === uid && descriptor.deletedMs !== undefined) this.trash.add(descriptor);
  }

  /**
   * Damage may have removed whole replicas from the raft-state journal. A replica that is not in it may have made any
   * promise, so it is entered as lost. After that the journal is complete; in a cluster only after `enterWished`. Rejects
   * with DiskError; it can be called again.
   */
  async #enterUnknown(): Promise<void> {
    if (!this.#context.journal.mayMissReplicas) return;
    this.#enteringUnknown ??= this.#enterAll().finally(() => {
      this.#enteringUnknown = null;
    });
    await this.#enteringUnknown;
  }

  async #enterAll(): Promise<void> {
    for (const slot of this.slots()) {
      // A sole voter that is being opened enters itself.
      while (slot.changing !== null) await slot.changing;
      await this.#enter(slot.descriptor, 'lost');
    }
    if (!this.#owner.knowsNames) await this.#context.journal.acceptIncomplete();
  }

  /**
   * A replica may be gone from the journal and have lost its folder, too. Then only a confirmed catalog names it: these
   * are all that it wishes for here. Rejects with DiskError or ProtocolError.
   */
  async enterWished(wished: readonly ReplicaName[]): Promise<void> {
    if (this.doubt !== '') throw new ProtocolError(ErrorCode.LOG_STOPPED, { message: this.doubt });
    await this.#enterUnknown();
    await Promise.all(wished.map((one) => this.#enter(one, 'lost')));
    await this.#context.journal.acceptIncomplete();
  }

  async #enter({ uid, replicaId }: ReplicaName, state: 'active' | 'lost'): Promise<void> {
    const { journal } = this.#context;
    const logUid = Buffer.from(uid, 'hex');
    if (journal.get(logUid, replicaId) === null) await journal.put({ logUid, replicaId, term: 0, vote: 0, state });
  }

  // Making

  /**
   * Makes this node's replica of a log and opens it. `descriptor.voters` are the first voters of a new group, the same
   * on each of them; this replica is one of them. It is empty for a replica that will be added to an existing group
   * (RaftGroup.changeConfig at its leader), and absent for a log with one replica. Rejects with DiskError, or with
   * ProtocolError: LOG_EXISTS, LOG_STOPPED, or INVALID_ARGUMENT when this node had that replica before. Such a replica
   * may have lost promises, so it needs a new replica id.
   */
  make(descriptor: LogDescriptor): Promise<LogSlot> {
    const { uid, replicaId, name } = descriptor;
    if (this.#context.journal.get(Buffer.from(uid, 'hex'), replicaId) !== null) {
      const message = 'this node had that replica before: it must come back under another replica id';
      return Promise.reject(new ProtocolError(ErrorCode.INVALID_ARGUMENT, { field: 'replica_id', message }));
    }
    // The missing folder was that of this log, so it leaves no doubt about other names.
    if (this.#folders.get(uid)?.state === 'missing') {
      this.#note(uid, null);
      this.#weighDoubt();
    }
    return this.#add(uid, name, async () => {
      // An earlier replica of a log with several may be on its way to the trash.
      if (descriptor.voters !== undefined) await this.trash.finishBurying(uid);
      try {
        await this.#files.create(descriptor);
        // Else it would count as one that the journal has lost.
        if (this.#context.journal.mayMissReplicas) await this.#enter(descriptor, 'active');
      } catch (error) {
        this.#note(uid, { state: 'half-made', name });
        await this.#discard(uid).catch(() => {});
        throw error;
      }
      return descriptor;
    });
  }

  /** Removes a half-made log. Rejects with DiskError when the next start may still find it. */
  async #discard(uid: string): Promise<void> {
    await this.#files.discard(uid);
    this.#note(uid, null);
  }

  /** Removes half-made logs of this name, because a start could serve only one log of a name. */
  async #discardNamesakes(name: string): Promise<void> {
    for (const [uid, other] of this.#halfMade) if (other === name) await this.#discard(uid);
  }

  /** Runs `make` once nothing of `uid` is in its way, and opens what it made. */
  async #add(uid: string, name: string, make: () => Promise<LogDescriptor>): Promise<LogSlot> {
    for (let folder; (folder = this.#folders.get(uid)) !== undefined; ) {
      if (folder.state === 'changing') await folder.done.catch(() => {});
      else if (folder.state === 'half-made') await this.#discard(uid);
      else if (folder.state === 'living') throw new ProtocolError(ErrorCode.LOG_EXISTS, { logUid: Buffer.from(uid, 'hex') });
      else throw new ProtocolError(ErrorCode.LOG_STOPPED, { message: folder.reason });
    }
    const done = this.#addNow(name, make);
    this.#note(uid, { state: 'changing', done });
    try {
      return await done;
    } finally {
      const folder = this.#folders.get(uid);
      if (folder?.state === 'changing' && folder.done === done) this.#note(uid, null);
    }
  }

  async #addNow(name: string, make: () => Promise<LogDescriptor>): Promise<LogSlot> {
    await this.#discardNamesakes(name);
    // An unreadable folder may be a replica that the journal has lost. With the new one entered, the journal would seem
    // complete.
    if (this.doubt !== '') throw new ProtocolError(ErrorCode.LOG_STOPPED, { message: this.doubt });
    await this.#enterUnknown();
    await this.#context.journal.ensureStored();
    const slot = this.#begin(await make());
    slot.isEmpty = slot.descriptor.formerUid === undefined;
    // The request is answered once the log takes records.
    await this.opener.open(slot);
    while (slot.replica === null && slot.changing !== null) await slot.changing;
    // It may have been retired or closed again meanwhile, which can happen only after it was open.
    if (slot.replica !== null || slot.ended !== null || slot.figures !== null) return slot;
    throw new ProtocolError(ErrorCode.INTERNAL, { message: slot.failure || 'the log was made, but cannot be opened now' });
  }

  // Restoring

  /**
   * Makes the log `wish` from the files of a deleted one, which leaves the trash. This replica is its only voter, however
   * many the deleted log had. A restore that failed before goes on with the log_uid of that attempt, because some files
   * may name it already. Rejects with DiskError, or with ProtocolError: LOG_NOT_FOUND, LOG_STOPPED, INTERNAL (then
   * nothing was changed). With `acceptsLoss`, damaged files are restored too, and the log ends after their last valid entry.
   * `recovery` is given if the files may lack acknowledged entries.
   */
  restore(trashUid: string, wish: LogDescriptor, acceptsLoss = false, isRecovery = false): Promise<LogSlot> {
    return this.#add(trashUid, wish.name, async () => {
      await this.trash.finishBurying(trashUid);
      const buried = this.trash.take(trashUid);
      if (buried === null) throw new ProtocolError(ErrorCode.LOG_NOT_FOUND);
      let { becomes } = buried;
      try {
        const again = becomes !== null;
        if (!again) await (acceptsLoss ? this.#acceptLoss(buried.descriptor) : this.#checkTrash(trashUid, buried.descriptor));
        if (!again && isRecovery) await this.#raiseFences(buried.descriptor);
        becomes = { ...(becomes ?? { ...wish, formerUid: trashUid, undeletedAs: wish.uid }), name: wish.name };
        if (isRecovery && keepsExpiry(buried.descriptor)) becomes = { ...becomes, keepsExpiry: true };
        if (buried.descriptor.hasCrons) becomes = { ...becomes, hasCrons: true };
        if (buried.descriptor.isCompacted) becomes = { ...becomes, isCompacted: true };
        if (buried.descriptor.feedsCompacted) becomes = { ...becomes, feedsCompacted: true };
        await this.#finishRestore(await this.#files.beginRestore(trashUid, becomes, again), becomes);
        return becomes;
      } catch (error) {
        this.trash.hold(buried.descriptor, becomes);
        throw error;
      }
    });
  }

  async #acceptLoss(descriptor: LogDescriptor): Promise<void> {
    const { uid, name } = descriptor;
    const { disk, yieldTurn, logEvent } = this.#context;
    const { acceptLossOf } = await import('../offline.ts');
    const losses = await acceptLossOf({ folder: `${TRASH}/${uid}`, uid, descriptor }, disk, yieldTurn, true);
    for (const damage of losses) logEvent('error', 'damage found', { log: name, damage });
  }

  async #raiseFences(descriptor: LogDescriptor): Promise<void> {
    const { uid } = descriptor;
    const { disk, yieldTurn, clock } = this.#context;
    const { raiseFences } = await import('../remedy/fences.ts');
    await raiseFences({ folder: `${TRASH}/${uid}`, uid, descriptor }, { disk, yieldTurn, nowMs: clock.latestMs() });
  }

  /** Checks that the files can be uploaded and relabeled, before the log leaves the trash. */
  async #checkTrash(trashUid: string, descriptor: LogDescriptor): Promise<void> {
    try {
      await this.#context.offsite?.repairDeleted(descriptor, async () => {
        await this.#context.yieldTurn();
        if (this.#isStopping) throw new ProtocolError(ErrorCode.SHUTTING_DOWN);
      });
      const generation = await this.#files.generationFolder(`${TRASH}/${trashUid}`);
      await checkRelabel(this.#context.disk, generation, Buffer.from(trashUid, 'hex'));
    } catch (error) {
      if (!(error instanceof RestoreError)) throw error;
      const message = `the deleted log is damaged: ${error.message}; ${UNDELETE_REMEDY}`;
      throw new ProtocolError(ErrorCode.INTERNAL, { message, cause: error });
    }
  }

  async #finishRestore(folder: string, { uid, formerUid }: LogDescriptor): Promise<void> {
    await endReplicas(this.#context.journal, formerUid!);
    const generation = await this.#files.generationFolder(folder);
    await relabel(this.#context.disk, generation, Buffer.from(formerUid!, 'hex'), Buffer.from(uid, 'hex'));
    await this.#files.endRestore(folder, uid);
    this.#context.ages.leftTrash(formerUid!, uid);
  }

  async #resumeRestore({ folder, uid, descriptor }: FoundLog): Promise<void> {
    const reason = 'it cannot be restored under its name';
    if (typeof descriptor === 'string') return this.#leaveOut(uid, folder, reason, 'unreadable');
    if (descriptor.formerUid === undefined || this.#owner.holder(descriptor.name) !== '') return this.#leaveOut(uid, folder, reason);
    try {
      await this.#finishRestore(folder, descriptor);
    } catch (error) {
      if (!(error instanceof RestoreError) && !isUnreadable(error)) throw error;
      return this.#leaveOut(uid, folder, (error as Error).message);
    }
    await this.#startLog({ folder: `${LOGS}/${uid}`, uid, descriptor });
  }

  // Altering and retiring

  /**
   * Changes the settings of a replica. Rejects with DiskError, with what `change` throws, or with ProtocolError when
   * the replica has ended.
   */
  alter(slot: LogSlot, change: (settings: LogSettings) => LogSettings): Promise<void> {
    return this.opener.change(slot, async () => {
      const before = slot.descriptor.settings;
      const settings = change(before);
      const descriptor = { ...slot.descriptor, settings };
      await this.#files.writeDescriptor(slot.directory, descriptor);
      this.#context.ages.limitChanged(slot.uid, slot.descriptor.settings.retainMs, settings.retainMs);
      slot.descriptor = descriptor;
      this.#context.offsite?.changed(slot.uid, descriptor);
      slot.replica?.alter(descriptor);
      slot.replica?.log.setMaxSegmentAge(segmentAgeMsMax(settings));
      if (isDeepStrictEqual(settings, before)) return;
      const { retainBytes, retainMs, compressions } = settings;
      this.#context.logEvent('info', 'log altered', { log: slot.name, retainBytes, retainMs, compressions });
    });
  }

  /** Durably sets a flag of the descriptor. Rejects with DiskError, or with ProtocolError if the replica has ended. */
  async mark(slot: LogSlot, flag: 'hasCrons' | 'isCompacted' | 'feedsCompacted' | 'isRecoverySource'): Promise<void> {
    if (slot.descriptor[flag]) return;
    await this.opener.change(slot, async () => {
      if (slot.descriptor[flag]) return;
      const descriptor: LogDescriptor = { ...slot.descriptor, [flag]: true };
      await this.#files.writeDescriptor(slot.directory, descriptor);
      slot.descriptor = descriptor;
      this.#context.offsite?.changed(slot.uid, descriptor);
      slot.replica?.alter(descriptor);
    });
  }

  /**
   * Ends this replica and moves its files to the trash. The log may go on elsewhere. Writes that have an index are
   * answered with their result; waiting requests are answered with `ending` once the end is on disk. Rejects with
   * DiskError (then nothing has changed), or with ProtocolError when the replica had ended before.
   */
  async retire(slot: LogSlot, ending: Ending): Promise<void> {
    // Opened, because the trash lists its last figures.
    await this.opener.open(slot);
    await this.opener.change(slot, () => this.#retire(slot, ending));
  }

  async #retire(slot: LogSlot, ending: Ending): Promise<void> {
    const { replica, uid } = slot;
    slot.withdraw();
    let { descriptor } = slot;
    try {
      await replica?.group.settled();
      if (replica !== null) slot.noteLast(replica);
      await slot.upkeep?.finish();
      descriptor = { ...descriptor, deletedMs: this.#context.clock.nowMs(), trashKeepMs: Number.isFinite(this.#trashKeepMs) ? this.#trashKeepMs : undefined, figures: slot.figures ?? undefined };
      await this.#files.writeDescriptor(slot.directory, descriptor);
    } catch (error) {
      slot.replica = replica;
      slot.upkeep?.resume();
      if (replica !== null) slot.runTasks(replica);
      throw error;
    }
    // The replica has ended now. If anything fails after this, the next start finishes it.
    slot.ended = ending;
    this.trash.expect(descriptor);
    this.#note(uid, null);
    this.#context.offsite?.changed(uid, this.trash.keeps(descriptor) ? descriptor : null);
    this.#owner.ended(slot);
    slot.failTasks(ending.code, ending.message);
    if (replica !== null) {
      replica.end(ErrorCode.LEADERSHIP_LOST, ending.code);
      const done = this.opener.release(slot, replica);
      this.#note(uid, { state: 'changing', done });
      await done;
      this.#note(uid, null);
    }
    await this.trash.bury(descriptor).catch((error: unknown) => {
      if (!(error instanceof DiskError)) throw error;
      this.#context.logEvent('warn', 'deleted log left in place', { log: slot.name, reason: error.message });
    });
  }

  /**
   * Moves a folder whose log.json is corrupt to the trash, with `descriptor` as its new log.json. Rejects with DiskError,
   * or with ProtocolError if the node is stopping.
   */
  async retireCorrupt(descriptor: LogDescriptor): Promise<void> {
    const { uid, name } = descriptor;
    if (this.#isStopping) throw new ProtocolError(ErrorCode.SHUTTING_DOWN);
    // The catalog does not record whether a log has crons. A wrong flag only opens an undeleted log at startup.
    const retired = { ...descriptor, deletedMs: this.#context.clock.nowMs(), hasCrons: true } as const;
    await this.#files.writeDescriptor(`${LOGS}/${uid}`, retired);
    // The journal may be closed by now. The next startup finishes the move.
    if (this.#isStopping) throw new ProtocolError(ErrorCode.SHUTTING_DOWN);
    this.trash.expect(retired);
    this.#note(uid, null);
    this.#context.logEvent('info', 'replica ended', { log: name, uid });
    await this.trash.bury(retired);
  }

  /**
   * Rewrites a log.json from memory if it has become corrupt or unreadable since the startup. Rejects with DiskError, or
   * with ProtocolError if the replica has ended.
   */
  async repairDescriptor(slot: LogSlot): Promise<void> {
    const { isCorrupt, isUnreadable } = await this.#files.reread({ folder: slot.directory, uid: slot.uid });
    if (isCorrupt !== true && isUnreadable !== true) return;
    await this.opener.change(slot, () => this.#files.writeDescriptor(slot.directory, slot.descriptor));
    this.#context.counters.damageFound++;
    this.#context.logEvent('warn', 'metadata file is corrupt', { path: `${slot.directory}/log.json` });
  }

  /** Closes all logs, each with a snapshot until that monotonic time. */
  async stop(snapshotsUntilMs: number): Promise<void> {
    this.#isStopping = true;
    this.opener.stop(snapshotsUntilMs);
    await Promise.all([...this.#folders.values()].map((folder) => (folder.state === 'changing' ? folder.done.catch(() => {}) : null)));
    await Promise.all(this.slots().map((slot) => this.opener.close(slot)));
    await this.trash.close();
  }
}

function unlessFull(error: unknown): void {
  if (!isShortage(error)) throw error;
}

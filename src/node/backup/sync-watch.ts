// Checks whether the replicas of a cluster node are current, and stores the result for backups (sync-note.ts).
//
// A check first notes where each open replica ends, and then confirms every replica with its leader, as a
// linearizable read does. A group that sleeps is not woken: it is current if it still sleeps after its leader's node
// has responded to a request. An idle node checks nothing until the file is due for a refresh.
import { DiskError } from '../../index/disk.ts';
import { CallError } from '../../peers/calls.ts';
import { Topic } from '../../peers/topics.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { ignoreError } from '../../wire/errors.ts';
import type { ClusterParts } from '../cluster/own-catalog.ts';
import type { LogSlot } from '../logs/opener.ts';
import { hasProgress } from './progress.ts';
import { REFRESH_MS, readSyncNote, storeSyncNote, type SyncNote } from './sync-note.ts';

/** The least time between two checks. A node with many logs waits for one millisecond per log. */
const CHECK_EVERY_MS = 1_000;
const POLL_MS = 100;
const RETRY_MS = 1_000;
/** A check that takes longer than this reports a problem. The time covers an election. */
const BEHIND_AFTER_MS = 5_000;
const NOT_CHECKED = 'this node has not caught up with its cluster since it started';

/** The confirmation of one replica. */
interface Read {
  readonly replica: LogReplica;
  ticket: number;
  askedMs: number;
  /** The index that must be on disk, once the leader has confirmed the read. */
  index: number | null;
}

interface Check {
  readonly beganMs: number;
  readonly result: Pick<SyncNote, 'checkedMs' | 'ends'>;
  readonly progress: string;
  /** The replicas that are not confirmed yet. */
  readonly pending: Map<LogSlot, Read | null>;
  /** For each node that was asked, the time of the request, or true once the node has responded. */
  readonly pings: Map<string, number | true>;
}

export class SyncWatch {
  readonly #parts: ClusterParts;
  #note: SyncNote;
  /** The ends of the logs with consumers, as of the last successful check. */
  #progress = '';
  #check: Check | null = null;
  #hadPeers = false;
  #nextMs = 0;
  #refreshAtMs = 0;
  #isStored = false;
  #storeAtMs = 0;
  #storing: Promise<void> | null = null;

  constructor(parts: ClusterParts, start: string) {
    this.#parts = parts;
    this.#note = { start, isStopped: false, problem: NOT_CHECKED, checkedMs: 0, ends: [] };
  }

  /** Keeps what an earlier startup has confirmed, which stays true. */
  async begin(): Promise<void> {
    const { checkedMs, ends } = (await readSyncNote(this.#parts.context.disk)) ?? this.#note;
    this.#update({ checkedMs, ends });
  }

  tick(nowMs: number): void {
    if (nowMs < this.#nextMs || this.#note.isStopped) return;
    if (this.#isAlone) return;
    this.#nextMs = nowMs + Math.max(CHECK_EVERY_MS, this.#parts.replicas.slots().length);
    this.#check ??= this.#begin(nowMs);
    if (this.#check !== null) this.#advance(this.#check, nowMs);
    if (nowMs >= this.#storeAtMs) this.#store();
  }

  /** Resolves when the file records the shutdown, or when that write has failed. */
  async stop(): Promise<void> {
    if (this.#isAlone) return;
    this.#update({ isStopped: true });
    await this.#storing;
    this.#store();
    await this.#storing;
  }

  /** A node that never had peers since its startup needs no note. */
  get #isAlone(): boolean {
    this.#hadPeers ||= this.#parts.peers.list().length > 0;
    return !this.#hadPeers;
  }

  /** Returns null if nothing has happened since the last check. */
  #begin(nowMs: number): Check | null {
    const { replicas, context, own } = this.#parts;
    const slots = replicas.slots();
    const open = slots.flatMap(({ replica }) => replica ?? []);
    const endOf = ({ descriptor, log }: LogReplica) => ({ uid: descriptor.uid, index: log.lastIndex });
    const progress = JSON.stringify(open.filter(({ name, state }) => hasProgress(name, state)).map(endOf));
    const isAsleep = open.every((replica) => replica.group.core.asleep || leadsIdleMajority(replica));
    const isIdle = isAsleep && !own.isLost && progress === this.#progress && nowMs < this.#refreshAtMs;
    if (isIdle) return null;
    const result = { checkedMs: Math.floor(context.clock.latestMs()), ends: open.map(endOf) };
    const pending = new Map<LogSlot, Read | null>(slots.map((slot) => [slot, null]));
    return { beganMs: nowMs, result, progress, pending, pings: new Map() };
  }

  #advance(check: Check, nowMs: number): void {
    const { pending, progress, result } = check;
    for (const slot of pending.keys()) if (this.#isCurrent(check, slot, nowMs)) pending.delete(slot);
    if (pending.size > 0 || this.#parts.own.isLost) {
      const isLate = nowMs - check.beganMs >= BEHIND_AFTER_MS;
      this.#nextMs = nowMs + (isLate ? RETRY_MS : POLL_MS);
      if (isLate && this.#note.problem === '') this.#update({ problem: this.#problemOf(check) });
      return;
    }
    this.#check = null;
    // A slow check proves nothing about the records that were acknowledged while it ran.
    const problem = nowMs - check.beganMs >= BEHIND_AFTER_MS ? this.#note.problem : '';
    if (
      problem === '' &&
      this.#note.problem === '' &&
      progress === this.#progress &&
      nowMs < this.#refreshAtMs
    )
      return;
    this.#progress = progress;
    this.#refreshAtMs = problem === '' ? nowMs + REFRESH_MS : 0;
    this.#update({ ...result, problem });
  }

  #problemOf({ pending }: Check): string {
    const { own } = this.#parts;
    const [slot] = pending.keys();
    if (slot === undefined || own.leaderNode === '') return 'this node has lost contact with its cluster';
    return `this node's replica of log "${slot.name}" is behind or has no leader`;
  }

  #isCurrent(check: Check, slot: LogSlot, nowMs: number): boolean {
    const { replica, sleep } = slot;
    const log = this.#parts.own.catalog.logs.get(slot.uid);
    const isUnreplicated = log !== undefined && (log.phase !== 'live' || log.members.length <= 1);
    if (slot.ended !== null || (isUnreplicated && slot !== this.#parts.own.slot)) return true;
    if (sleep !== null) return this.#hasResponded(check, sleep.leaderNode, nowMs);
    if (replica === null) return slot.changing === null && slot.failure === '';
    const { group } = replica;
    if (leadsIdleMajority(replica)) return true;
    if (group.core.asleep && group.core.leaderNode !== '')
      return this.#hasResponded(check, group.core.leaderNode, nowMs);
    let read = check.pending.get(slot);
    if (read?.replica !== replica) read = { replica, ticket: 0, askedMs: -Infinity, index: null };
    check.pending.set(slot, read);
    return isConfirmed(read, nowMs);
  }

  #hasResponded({ pings }: Check, nodeId: string, nowMs: number): boolean {
    const ping = pings.get(nodeId) ?? -Infinity;
    if (ping === true) return true;
    if (nowMs - ping < RETRY_MS) return false;
    pings.set(nodeId, nowMs);
    // Every release responds to this topic, and ignores a request that names no log.
    const response = this.#parts.peers.ask(nodeId, Topic.USED, Buffer.alloc(0), RETRY_MS);
    void response.then(() => pings.set(nodeId, true), ignoreError(CallError));
    return false;
  }

  #update(fields: Partial<SyncNote>): void {
    this.#note = { ...this.#note, ...fields };
    this.#isStored = false;
  }

  #store(): void {
    if (this.#isStored || this.#storing !== null) return;
    const { disk, clock } = this.#parts.context;
    this.#isStored = true;
    const retryLater = (error: unknown): void => {
      if (!(error instanceof DiskError)) throw error;
      this.#isStored = false;
      this.#storeAtMs = clock.monotonicMs() + BEHIND_AFTER_MS;
    };
    this.#storing = storeSyncNote(disk, this.#note)
      .catch(retryLater)
      .finally(() => {
        this.#storing = null;
      });
  }
}

/** Such a leader stays awake while a follower is down, and a read would wake the other followers. */
function leadsIdleMajority({ group }: LogReplica): boolean {
  if (group.office !== 'leading') return false;
  const { peers, config } = group.core;
  return 2 * (1 + peers.filter(({ voter, idle }) => voter && idle).length) > config.config.voters.length;
}

/** Repeats a read that has not been confirmed. The confirmation of a later ticket includes the first one. */
function isConfirmed(read: Read, nowMs: number): boolean {
  const { group, state, log } = read.replica;
  const hasTicket = (): boolean => read.ticket > 0 && read.ticket <= group.confirmedTicket;
  if (!hasTicket() && (read.ticket === 0 || nowMs - read.askedMs >= RETRY_MS)) {
    const ticket = group.requestRead();
    read.ticket ||= ticket;
    read.askedMs = nowMs;
  }
  if (hasTicket()) read.index ??= state.appliedIndex;
  return read.index !== null && log.durableIndex >= read.index;
}

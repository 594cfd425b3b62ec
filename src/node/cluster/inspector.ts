// Builds this node's health report, which the surveying node collects from every node (survey.ts). The report
// covers the replication progress of the logs that this node leads, and any faults in its own replicas, disk
// and connections.
//
// Invariant: the previous release reads `logs` and `silences`, and reports no other fields.
import { memberOn } from '../../catalog/members.ts';
import type { ReplicaEnd } from '../../catalog/recovery.ts';
import type { FullDisk, LogReport, ReplicaFault } from '../../catalog/status.ts';
import type { CatalogLog, Id } from '../../catalog/types.ts';
import type { RaftNode } from '../../raft/node.ts';
import { explainSetAside, listSetAside } from '../../replica/catch-up/set-aside.ts';
import type { LogReplica } from '../../replica/replica.ts';
import type { LogFigures } from '../../replica/settings.ts';
import { ErrorCode } from '../../wire/errors.ts';
import { damageIn, type Finding } from '../disk/known-damage.ts';
import type { LogSlot } from '../logs/opener.ts';
import type { ClusterParts } from './own-catalog.ts';
import { isLost } from './own-catalog.ts';

/**
 * How often the commit index is sampled. A replica is in sync if it has everything that was committed one to
 * two intervals ago.
 */
const MARK_EVERY_MS = 1_500;

/** For how long nodes have been silent, and how long that is tolerated, in milliseconds. */
export type Silences = Readonly<Record<Id, { readonly silentMs: number; readonly patienceMs: number }>>;

/** The settings that should be the same on all nodes, keyed by flag. */
export type SharedSettings = Readonly<Record<string, number>>;

interface LedLog extends Omit<LogReport, 'leader' | 'behind'> {
  readonly uid: Id;
  readonly figures: LogFigures | undefined;
  /** Pairs of a replica id and the number of committed entries that the replica lacks. */
  readonly behind: readonly (readonly [number, number])[];
}

/** A compacted log, and the nodes that may still have its erased values after the deadline. */
export interface OverdueErasure {
  readonly log: string;
  readonly nodes: readonly string[];
}

export interface NodeReport {
  readonly logs: readonly LedLog[];
  /** Null unless the reporting node leads the catalog. */
  readonly silences: Silences | null;
  /** For each node that is down, the time since the reporting node last heard from it, if it ever has. */
  readonly unheardMs?: Readonly<Record<Id, number | undefined>>;
  readonly faults?: readonly ReplicaFault[];
  readonly ends?: readonly ReplicaEnd[];
  readonly disk?: FullDisk | null;
  /** Describes a stalled or failed disk, or is '' if the disk works. */
  readonly diskProblem?: string;
  /** Describes a pause of its clients that does not end. */
  readonly pauseProblem?: string;
  readonly notReady?: string | null;
  readonly notes?: readonly string[];
  readonly overdueErasures?: readonly OverdueErasure[];
  /** The nodes that the reporting node cannot connect to, with the reason for each. */
  readonly unreached?: Readonly<Record<Id, string>>;
  /** The nodes in `unreached` with which a handshake was refused. */
  readonly refused?: readonly Id[];
  readonly settings?: SharedSettings;
  /** Release 0.10 sends CHECK_SOURCE only to nodes that report this. */
  readonly checksSources?: boolean;
}

interface InspectorOptions extends ClusterParts {
  readonly settings: SharedSettings;
  silences(): Silences | null;
  notReady(): string | null;
  notes(): string[];
  overdueErasures(): readonly OverdueErasure[];
  /**
   * Returns why this node serves no records of the log, regardless of its replica's state, or '' if it serves
   * them.
   */
  withholds(log: CatalogLog): string;
}

/** The two latest samples of a leader's commit index within one term. */
interface Marks {
  readonly term: number;
  older: number;
  newer: number;
}

export class Inspector {
  readonly #options: InspectorOptions;
  readonly #marks = new WeakMap<RaftNode, Marks>();
  /** Known damage is cached here, because closing a log discards the damage that its reads have found. */
  readonly #damage = new WeakMap<LogSlot, Finding>();
  #damageFound = 0;
  #setAside: readonly string[] = [];
  /**
   * The value of `logsOpened` when the set-aside replicas were last listed. A replica is set aside when its
   * log is opened.
   */
  #listedAfter = -1;
  #markedMs = -Infinity;

  constructor(options: InspectorOptions) {
    this.#options = options;
  }

  tick(nowMs: number): void {
    const { replicas, context } = this.#options;
    if (context.counters.damageFound !== this.#damageFound) {
      const slots = [...replicas.slots()];
      for (const slot of slots) this.damageOf(slot);
      // An opening counts its damage before the slot has the replica, so the next tick must look again.
      const isOpening = slots.some(({ openingSinceMs }) => openingSinceMs < Infinity);
      if (!isOpening) this.#damageFound = context.counters.damageFound;
    }
    if (nowMs - this.#markedMs < MARK_EVERY_MS) return;
    this.#markedMs = nowMs;
    if (this.#listedAfter !== context.counters.logsOpened || this.#setAside.length > 0) void this.#list();
    for (const { replica } of replicas.slots()) {
      if (replica?.group.office === 'leading') this.#mark(replica.group.core);
    }
  }

  /** A note for each replica that this node has set aside, until an operator deletes its files. */
  get setAside(): readonly string[] {
    return this.#setAside;
  }

  async #list(): Promise<void> {
    const { disk, counters } = this.#options.context;
    this.#listedAfter = counters.logsOpened;
    this.#setAside = (await listSetAside(disk)).map((one) => `${one.log}: ${explainSetAside(one)}`);
  }

  #mark(core: RaftNode): void {
    const { term, commitIndex } = core;
    const marks = this.#marks.get(core);
    if (marks?.term === term) {
      marks.older = marks.newer;
      marks.newer = commitIndex;
    } else if (core.termCommitted) {
      this.#marks.set(core, { term, older: commitIndex, newer: commitIndex });
    }
  }

  report(): NodeReport {
    const { replicas, context, peers, settings, silences, notReady, notes } = this.#options;
    const { full, reason, isExhausted } = context.space;
    const unreached = peers.list().filter((peer) => peer.unreachable);
    return {
      logs: replicas.slots().flatMap((slot) => this.#led(slot) ?? []),
      silences: silences(),
      unheardMs: Object.fromEntries(peers.list().map(({ nodeId, unheardMs }) => [nodeId, unheardMs])),
      faults: this.#faults(),
      ends: replicas.slots().flatMap((slot) => endOf(slot) ?? []),
      disk: full ? { reason, isExhausted } : null,
      diskProblem: context.diskHealth.problem,
      pauseProblem: context.memory.problem,
      notReady: notReady(),
      notes: [...notes(), ...(context.featureNotes?.() ?? [])],
      overdueErasures: this.#options.overdueErasures(),
      unreached: Object.fromEntries(unreached.map((peer) => [peer.nodeId, peer.unreachable ?? ''])),
      refused: unreached.filter(({ wasRefused }) => wasRefused).map(({ nodeId }) => nodeId),
      settings,
      checksSources: true,
    };
  }

  #led({ uid, replica, failure, figures, descriptor: { replicaId } }: LogSlot): LedLog | null {
    const log = this.#options.own.catalog.logs.get(uid);
    const refusal = (log && this.#options.withholds(log)) || undefined;
    if (replica !== null) {
      if (replica.group.office !== 'leading') return null;
      return { uid, ...this.#progress(replica), refusal };
    }
    // A log's only replica is closed while it is unused, but becomes leader as soon as it is opened.
    const voters = log?.configured.voters ?? [];
    if (failure !== '' || voters.join() !== `${replicaId}`) return null;
    return { uid, figures: figures ?? undefined, voters, learners: [], behind: [[replicaId, 0]], refusal };
  }

  #progress({ group: { core }, descriptor, figures }: LogReplica): Omit<LedLog, 'uid'> {
    const { voters, learners } = core.committedConfig.config;
    const marks = this.#marks.get(core);
    // Until it commits an entry in its own term, a leader may not know everything that its predecessor
    // committed.
    const known = core.termCommitted ? core.commitIndex : core.lastIndex;
    const due = marks?.term === core.term ? marks.older : known;
    const heard = core.peers.filter(({ alive }) => alive);
    const lagging = heard.filter(({ match, state }) => match < (state === 'replicate' ? due : known));
    const lacks = heard.map((peer) => [peer.replicaId, Math.max(0, core.commitIndex - peer.match)] as const);
    return {
      figures,
      voters: voters.map(({ replicaId }) => replicaId),
      learners: learners.map(({ replicaId }) => replicaId),
      behind: [[descriptor.replicaId, 0], ...lacks],
      lagging: lagging.map(({ replicaId }) => replicaId),
    };
  }

  #faults(): ReplicaFault[] {
    const { own, replicas, context } = this.#options;
    const ofDisk = context.diskHealth.isBroken ? stopped(context.diskHealth.problem) : null;
    return [...own.catalog.logs.values()].flatMap((log) => {
      const slot = replicas.get(log.uid);
      // A replica without a slot may still be a voter, although its successor is already planned.
      const voter = log.former.find(
        (one) => one.nodeId === context.raft.nodeId && log.configured.voters.includes(one.replicaId),
      );
      const replicaId =
        slot?.descriptor.replicaId ?? (voter ?? memberOn(log, context.raft.nodeId))?.replicaId;
      if ((log.phase !== 'live' && log.phase !== 'deleting') || replicaId === undefined) return [];
      const finding = ofDisk ?? (slot === null ? this.#absence(log, replicaId) : this.#faultOf(slot));
      return finding === null ? [] : [{ uid: log.uid, replicaId, ...finding }];
    });
  }

  #faultOf(slot: LogSlot): Finding | null {
    const stop = stopOf(slot);
    const damage = stop === null || stop.isLost === true ? this.damageOf(slot) : null;
    // A recovery may continue from a lost replica, and prefers one whose entries are intact.
    const ranges =
      damage?.ranges.filter(([first, last]) => first <= last && last < Number.MAX_SAFE_INTEGER) ?? [];
    return stop === null ? damage : { ...stop, ranges };
  }

  /**
   * Returns the fault for a replica that is missing from this node. A replica that has not been created yet
   * is not a fault.
   */
  #absence({ uid }: CatalogLog, replicaId: number): Finding | null {
    const { replicas } = this.#options;
    const unread = replicas.whyUnread(uid);
    if (unread !== '') return replicas.hasCorrupt(uid) ? lost(unread) : stopped(unread);
    return replicas.hasLost(uid, replicaId) ? lost('its files are gone') : null;
  }

  /** Returns the known damage in one of this node's replicas, or null. */
  damageOf(slot: LogSlot): Finding | null {
    if (slot.replica === null) return this.#damage.get(slot) ?? null;
    const damage = damageIn(slot.replica);
    if (damage === null) this.#damage.delete(slot);
    else this.#damage.set(slot, damage);
    return damage;
  }
}

function stopped(detail: string): Finding {
  return { kind: 'stopped', detail, ranges: [] };
}

function lost(detail: string): Finding {
  return { ...stopped(detail), isLost: true };
}

/** Returns null for a replica that cannot be the source of a recovery, which keeps a healthy node's report small. */
function endOf({ uid, replica, descriptor: { replicaId } }: LogSlot): ReplicaEnd | null {
  if (replica === null) return null;
  const { isInTouch, core } = replica.group;
  const isDamagedLeader = core.role === 'leader' && !core.isSoleVoter && damageIn(replica) !== null;
  if (isInTouch && !isDamagedLeader && core.serving !== 'stopped' && core.serving !== 'lost') return null;
  const { lastTerm: term, lastIndex: index, nextOffset } = replica.log;
  return { uid, replicaId, term, index, nextOffset };
}

function stopOf({ failure, isCorrupt, replica }: LogSlot): Finding | null {
  // After an error of the disk, a restart may open the replica.
  if (failure !== '') return isCorrupt ? lost(failure) : stopped(failure);
  if (isLost(replica)) return lost('it has lost entries that it had acknowledged');
  if (replica?.group.core.serving !== 'stopped') return null;
  const { writes, message } = replica.condition;
  const { failure: cause } = replica.group;
  const detail = writes === ErrorCode.LOG_STOPPED ? message : cause || 'it has stopped after a failure';
  // Without a failure since it was opened, its files are the cause, and a restart does not help.
  return cause === '' ? lost(detail) : stopped(detail);
}

// What one node knows about the health of the cluster, for the node that asks all (survey.ts): how far the
// replicas of the logs that it leads are, and what is wrong with its own replicas, disk and connections.
//
// Invariant: the previous release reads `logs` and `silences`, and tells nothing else.
import { memberOn } from '../../catalog/members.ts';
import type { FullDisk, ReplicaFault } from '../../catalog/status.ts';
import type { CatalogLog, Id } from '../../catalog/types.ts';
import type { RaftNode } from '../../raft/node.ts';
import { explainSetAside, listSetAside } from '../../replica/catch-up/set-aside.ts';
import type { LogReplica } from '../../replica/replica.ts';
import type { LogFigures } from '../../replica/settings.ts';
import { ErrorCode } from '../../wire/errors.ts';
import { damageIn, type Finding } from '../known-damage.ts';
import type { LogSlot } from '../opener.ts';
import type { ClusterParts } from './own-catalog.ts';
import { isLost } from './own-catalog.ts';

/** A replica is current when it has what was committed between one and two such steps ago. */
const MARK_EVERY_MS = 1_500;

/** For how long nodes have been silent, and how long that is tolerated, in milliseconds. */
export type Silences = Readonly<Record<Id, { readonly silentMs: number; readonly patienceMs: number }>>;

/** Settings that should be the same on all nodes, by flag. */
export type SharedSettings = Readonly<Record<string, number>>;

export interface LedLog {
  readonly uid: Id;
  readonly figures: LogFigures | undefined;
  readonly voters: readonly number[];
  readonly learners: readonly number[];
  /** Replica id, and the committed entries that it lacks. */
  readonly behind: readonly (readonly [number, number])[];
  readonly lagging?: readonly number[];
  readonly refusal?: string | undefined;
}

export interface NodeReport {
  readonly logs: readonly LedLog[];
  /** Only from the catalog's leader. */
  readonly silences: Silences | null;
  readonly faults?: readonly ReplicaFault[];
  readonly disk?: FullDisk | null;
  readonly notReady?: string | null;
  readonly notes?: readonly string[];
  /** The nodes to which it cannot connect, and why. */
  readonly unreached?: Readonly<Record<Id, string>>;
  /** Those of them with which a handshake was refused. */
  readonly refused?: readonly Id[];
  readonly settings?: SharedSettings;
}

export interface InspectorOptions extends ClusterParts {
  readonly settings: SharedSettings;
  silences(): Silences | null;
  notReady(): string | null;
  notes(): string[];
  /** Why this node serves no records of a log, whatever its replica would do; '' = it does. */
  withholds(log: CatalogLog): string;
}

/** Commit indexes of one term of a leader. */
interface Marks {
  readonly term: number;
  older: number;
  newer: number;
}

export class Inspector {
  readonly #options: InspectorOptions;
  readonly #marks = new WeakMap<RaftNode, Marks>();
  /** Kept here, because a log forgets the damage that a read has found when it is closed. */
  readonly #damage = new WeakMap<LogSlot, Finding>();
  #damageFound = 0;
  #setAside: readonly string[] = [];
  /** How many logs had been opened when they were listed; a replica is set aside at an opening. */
  #listedAfter = -1;
  #markedMs = -Infinity;

  constructor(options: InspectorOptions) {
    this.#options = options;
  }

  tick(nowMs: number): void {
    const { replicas, context } = this.#options;
    if (context.counters.damageFound !== this.#damageFound) {
      this.#damageFound = context.counters.damageFound;
      for (const slot of replicas.slots()) this.damageOf(slot);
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
      faults: this.#faults(),
      disk: full ? { reason, isExhausted } : null,
      notReady: notReady(),
      notes: notes(),
      unreached: Object.fromEntries(unreached.map((peer) => [peer.nodeId, peer.unreachable ?? ''])),
      refused: unreached.filter(({ wasRefused }) => wasRefused).map(({ nodeId }) => nodeId),
      settings,
    };
  }

  #led({ uid, replica, failure, figures, descriptor: { replicaId } }: LogSlot): LedLog | null {
    const log = this.#options.own.catalog.logs.get(uid);
    const refusal = (log && this.#options.withholds(log)) || undefined;
    if (replica !== null) {
      if (replica.group.office !== 'leading') return null;
      return { uid, ...this.#progress(replica), refusal };
    }
    // The only replica is closed while nobody uses it, and leads as soon as it is opened.
    const voters = log?.configured.voters ?? [];
    if (failure !== '' || voters.join() !== `${replicaId}`) return null;
    return { uid, figures: figures ?? undefined, voters, learners: [], behind: [[replicaId, 0]], refusal };
  }

  #progress({ group: { core }, descriptor, figures }: LogReplica): Omit<LedLog, 'uid'> {
    const { voters, learners } = core.committedConfig.config;
    const marks = this.#marks.get(core);
    // Until its term has a commit, a leader may not know all that its predecessor has committed.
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
    return [...own.catalog.logs.values()].flatMap((log) => {
      const slot = replicas.get(log.uid);
      const replicaId = slot?.descriptor.replicaId ?? memberOn(log, context.raft.nodeId)?.replicaId;
      if (log.phase !== 'live' || replicaId === undefined) return [];
      const finding = slot === null ? this.#absence(log, replicaId) : (stopOf(slot) ?? this.damageOf(slot));
      return finding === null ? [] : [{ uid: log.uid, replicaId, ...finding }];
    });
  }

  /** A replica that is yet to be made is no fault. */
  #absence({ uid }: CatalogLog, replicaId: number): Finding | null {
    const { replicas } = this.#options;
    const unread = replicas.whyUnread(uid);
    if (unread !== '') return stopped(unread);
    return replicas.hasLost(uid, replicaId) ? stopped('its files are gone') : null;
  }

  /** The damage that is known of a replica of this node. */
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

function stopOf({ failure, lacksFiles, replica }: LogSlot): Finding | null {
  if (failure !== '') return stopped(failure);
  if (lacksFiles || isLost(replica)) return stopped('it has lost entries that it had acknowledged');
  if (replica?.group.core.serving !== 'stopped') return null;
  const { writes, message } = replica.condition;
  return stopped(writes === ErrorCode.LOG_STOPPED ? message : 'it has stopped after a failure');
}

// Which logs there are, by name, and where each is served. `Directory` is what others ask, on a single node as in a
// cluster. `LocalDirectory` answers from the replicas of this node, as if there were no others.
//
// Invariant: a name belongs to at most one log, and stays taken until the end of that log is on disk.
import { withOffsite } from '../replica/offsite.ts';
import { alteredSettings, isFault } from '../replica/settings.ts';
import type { LogDescriptor, LogSettings, SettingsChange } from '../replica/settings.ts';
import { ErrorCode, ProtocolError } from '../wire/errors.ts';
import type { ErrorOptions, LeaderHint } from '../wire/errors.ts';
import { tooManyLogs } from '../wire/log-rules.ts';
import { KAFKA_GROUPS_LOG, logsMaxFor } from '../wire/hidden-logs.ts';
import { nameTakenError, partitionName, topicOfFirstPartition } from '../wire/partitions.ts';
import { LocalVersion } from './active-version.ts';
import type { ActiveVersion } from './active-version.ts';
import type { ClusterFacts } from './cluster/facts.ts';
import type { NodeContext } from './context.ts';
import type { LogSlot } from './logs/opener.ts';
import { FIRST_REPLICA } from './logs/replicas.ts';
import type { ReplicaOwner, Replicas } from './logs/replicas.ts';
import { firstPartitionOf, listByName } from './topics.ts';

/** What a log is, whoever holds it. */
export type LogFacts = Pick<LogDescriptor, 'uid' | 'name' | 'createdMs' | 'settings'>;
export type DeletedLog = LogFacts & Pick<LogDescriptor, 'deletedMs' | 'figures'>;

/** Where a log is, as far as this node knows. */
export interface Place {
  readonly log: LogFacts;
  /** This node's replica, open or not; null = it has none. */
  readonly here: LogSlot | null;
  /** The node that probably leads it; null when that is not known, or when `here` knows. */
  readonly leader: LeaderHint | null;
}

export interface CatalogPosition {
  readonly clusterId: string;
  readonly catalogIndex: number;
}

export interface Directory {
  /** What is known of the other nodes; null on a node that has none. */
  readonly cluster: ClusterFacts | null;
  /** Which kinds of entries the logs may be given. */
  readonly activeVersion: ActiveVersion;
  /** How many logs count toward --max-logs; negative = this node does not know its cluster yet. */
  readonly size: number;
  /** Changes whenever `find` may return something else, so that callers know when to ask again. */
  readonly version: number;
  /** What this node knows of a log; null = it knows no log of this name. */
  find(name: string): Place | null;
  /** Returns the cluster's id, and an index of its catalog at which this log existed, or 0 if it is unknown. */
  catalogPosition(uid: string): CatalogPosition;
  /**
   * Called before a client is told that a log does not exist or has changed, because this node may not know. `uid` is
   * that of the request, or null. Calls `refuse` once, now or later: with LOG_NOT_FOUND or LOG_CHANGED, or with NO_LEADER
   * when it is not certain, or not so any more.
   */
  confirm(name: string, uid: string | null, refuse: (code: ErrorCode, options: ErrorOptions) => void): void;
  /** Resolves when this node knows every change that was complete before the call. Rejects with ProtocolError. */
  refresh(): Promise<void>;
  /** Logs whose name begins with `prefix`, in the order of their names as bytes (names are ASCII). */
  list(prefix: string): Place[];
  /**
   * The same for deleted logs that can be restored. Of one name the latest deletion comes first.
   * `includesPending` adds those that are still being moved to the trash.
   */
  listDeleted(prefix: string, includesPending?: boolean): DeletedLog[];
  /** Whether such a log is in neither list for now, because it is being made, restored or moved to the trash. */
  isUnsettled(prefix: string): boolean;
  /**
   * This and the next three resolve when the change is durable, and reject with ProtocolError or DiskError. LOG_EXISTS
   * is certain.
   */
  create(name: string, settings: LogSettings): Promise<Place>;
  /** Restores the deleted log `uid`, which gets a new uid. */
  undelete(name: string, uid: string): Promise<Place>;
  alter(place: Place, change: SettingsChange): Promise<void>;
  /** With `force` it does not wait for the log's leader, so the end of the log is uncertain. */
  delete(place: Place, force?: boolean): Promise<void>;
}

export interface LocalPlace extends Place {
  readonly here: LogSlot;
}

function placeOf(here: LogSlot): LocalPlace {
  return { here, leader: null, get log() { return here.descriptor; } };
}

export class LocalDirectory implements Directory, ReplicaOwner {
  readonly cluster = null;
  readonly knowsNames = false;
  readonly activeVersion: LocalVersion;
  version = 0;
  readonly #context: NodeContext;
  readonly #replicas: Replicas;
  readonly #logsMax: number;
  readonly #places = new Map<string, LocalPlace>();
  /** Names of logs that are being made. Another request for the same name waits. */
  readonly #creating = new Map<string, Promise<unknown>>();

  constructor(context: NodeContext, replicas: Replicas, logsMax: number) {
    this.#context = context;
    this.#replicas = replicas;
    this.#logsMax = logsMax;
    this.activeVersion = new LocalVersion(context);
  }

  get size(): number {
    return this.#places.size - Number(this.#places.has(KAFKA_GROUPS_LOG));
  }

  find(name: string): LocalPlace | null {
    const place = this.#places.get(name);
    if (place !== undefined) return place;
    const head = this.#places.get(topicOfFirstPartition(name) ?? '');
    return head?.log.settings.isGrown ? firstPartitionOf(head) : null;
  }

  catalogPosition(): CatalogPosition {
    return { clusterId: '', catalogIndex: 0 };
  }

  confirm(name: string, _uid: string | null, refuse: (code: ErrorCode, options: ErrorOptions) => void): void {
    const holder = this.find(name)?.log.uid ?? '';
    const { doubt } = this.#replicas;
    if (holder !== '') refuse(ErrorCode.LOG_CHANGED, { logUid: Buffer.from(holder, 'hex') });
    else if (doubt !== '') refuse(ErrorCode.LOG_STOPPED, { message: doubt });
    else refuse(ErrorCode.LOG_NOT_FOUND, {});
  }

  refresh(): Promise<void> {
    return Promise.resolve();
  }

  list(prefix: string): LocalPlace[] {
    return listByName([...this.#places.values()], prefix);
  }

  listDeleted(prefix: string, includesPending = false): DeletedLog[] {
    return this.#replicas.trash.list(prefix, includesPending);
  }

  isUnsettled(prefix: string): boolean {
    return [...this.#creating.keys(), ...this.#replicas.trash.comingNames].some((name) => name.startsWith(prefix));
  }

  // What the replicas tell

  prepare(): Promise<void> {
    return this.activeVersion.begin();
  }

  holder(name: string): string {
    return this.#places.get(name)?.log.uid ?? '';
  }

  began(slot: LogSlot): void {
    this.#places.set(slot.descriptor.name, placeOf(slot));
    this.version++;
  }

  ended(slot: LogSlot): void {
    this.#places.delete(slot.descriptor.name);
    this.version++;
    this.#context.logEvent('info', 'log deleted', { log: slot.descriptor.name, uid: slot.uid });
  }

  // What clients ask for

  create(name: string, settings: LogSettings): Promise<LocalPlace> {
    const make = (): Promise<LogSlot> => this.#replicas.make(this.#newDescriptor(name, settings));
    return withOffsite(this.#context.offsite, () => this.#reserve(name, make));
  }

  async undelete(name: string, uid: string): Promise<LocalPlace> {
    const deleted = this.#replicas.trash.get(uid);
    if (deleted === null) {
      const reason = this.#replicas.whyUnread(uid);
      throw reason === '' ? new ProtocolError(ErrorCode.LOG_NOT_FOUND) : new ProtocolError(ErrorCode.LOG_STOPPED, { message: `${reason}; check the disk and restart sidelog` });
    }
    const restore = (): Promise<LogSlot> => this.#replicas.restore(uid, this.#newDescriptor(name, deleted.settings));
    const undelete = (): Promise<LocalPlace> => withOffsite(this.#context.offsite, () => this.#reserve(name, restore));
    return deleted.settings.isGrown ? this.#withSecondName(name, undelete) : undelete();
  }

  #newDescriptor(name: string, settings: LogSettings): LogDescriptor {
    const uid = this.#context.randomBytes(16).toString('hex');
    return { uid, name, createdMs: this.#context.clock.nowMs(), replicaId: FIRST_REPLICA, settings };
  }

  /** Runs `make` for a name that is free. */
  async #reserve(name: string, make: () => Promise<LogSlot>): Promise<LocalPlace> {
    await this.#creating.get(name)?.catch(() => {});
    const holder = this.find(name)?.log.uid ?? '';
    if (holder !== '') throw new ProtocolError(ErrorCode.LOG_EXISTS, { logUid: Buffer.from(holder, 'hex') });
    if (this.#creating.has(name)) return this.#reserve(name, make);
    const { doubt } = this.#replicas;
    // A log that cannot be read may have this name, and a start could serve only one of the two.
    if (doubt !== '') throw new ProtocolError(ErrorCode.LOG_STOPPED, { message: doubt });
    if (this.#namesTaken() >= logsMaxFor(name, this.#logsMax)) {
      throw new ProtocolError(ErrorCode.INVALID_ARGUMENT, tooManyLogs(this.#logsMax));
    }
    const making = make();
    this.#creating.set(name, making);
    try {
      return placeOf(await making);
    } finally {
      this.#creating.delete(name);
    }
  }

  /** Reserves the name of a topic's partition 0 while `work` gives it to a grown log. */
  async #withSecondName<Result>(topic: string, work: () => Promise<Result>): Promise<Result> {
    const name = partitionName(topic, 0);
    while (this.#creating.has(name)) await this.#creating.get(name)!.catch(() => {});
    if (this.#places.has(name)) throw nameTakenError(name);
    const { doubt } = this.#replicas;
    if (doubt !== '') throw new ProtocolError(ErrorCode.LOG_STOPPED, { message: doubt });
    const working = work().finally(() => this.#creating.delete(name));
    this.#creating.set(name, working);
    return working;
  }

  /** Counts a log that is being made once, even if it is served already. */
  #namesTaken(): number {
    const isAdded = (name: string): boolean => name !== KAFKA_GROUPS_LOG && !this.#places.has(name);
    return this.size + [...this.#creating.keys()].filter(isAdded).length;
  }

  alter({ here }: LocalPlace, change: SettingsChange): Promise<void> {
    const alter = (): Promise<void> => withOffsite(this.#context.offsite, () => this.#replicas.alter(here, (now) => {
      const settings = alteredSettings(now, change);
      if (isFault(settings)) throw new ProtocolError(ErrorCode.INVALID_ARGUMENT, settings);
      return settings;
    }).then(() => void this.version++));
    return change.series === undefined ? alter() : this.#withSecondName(here.descriptor.name, alter);
  }

  delete({ here }: LocalPlace): Promise<void> {
    const ending = { code: ErrorCode.LOG_NOT_FOUND, message: 'the log was deleted' };
    return withOffsite(this.#context.offsite, () => this.#replicas.retire(here, ending));
  }
}

// The directory of a node that belongs to a cluster: names come from the catalog (own-catalog.ts), files from this node's
// replicas. Changes go to the catalog's leader; what is told to a client as certain was confirmed there.
//
// Invariant: a log is found only once the catalog says that it is live. Before that nothing may be acked, because its
// founding may still be begun anew.
import type { Command, Outcome } from '../../catalog/commands.ts';
import { sourcesOf } from '../../catalog/log-rules.ts';
import { isOnlyVoter } from '../../catalog/members.ts';
import { copiesAsked, serversOf } from '../../catalog/placement.ts';
import { isSame } from '../../catalog/replica-steps.ts';
import { CLUSTER_LOG, holdsName } from '../../catalog/types.ts';
import type { CatalogLog } from '../../catalog/types.ts';
import type { LogDescriptor, LogSettings, SettingsChange } from '../../replica/settings.ts';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import type { ErrorOptions, LeaderHint } from '../../wire/errors.ts';
import { servedNameOf } from '../../wire/partitions.ts';
import type { NodeContext } from '../context.ts';
import type { CatalogPosition, DeletedLog, Directory, Place } from '../directory.ts';
import type { LogSlot } from '../logs/opener.ts';
import type { ReplicaOwner, Replicas } from '../logs/replicas.ts';
import { keepMsOf } from '../logs/scratch-logs.ts';
import { firstPartitionOf, listByName } from '../topics.ts';
import type { ClusterFacts } from './facts.ts';
import type { ClusterParts, OwnCatalog } from './own-catalog.ts';
import { ClusterVersion } from './version.ts';

/** A change of the directory may take a founding that is begun anew. */
const CHANGE_MS = 25_000;
/** A client that asks for a log that this node does not know waits this long for the catalog's leader. */
const CONFIRM_MS = 5_000;
/** ALTER_LOG waits this long for a replica. One that is slower gets the settings after the answer. */
const SETTINGS_MS = 2_000;
/** A doubt that only comes from the start is over by then. */
const DOUBT_MS = 1_200;
const JUST_HEARD = 'this node has only now heard of the log';

export class ClusterDirectory implements Directory, ReplicaOwner {
  readonly cluster: ClusterFacts;
  readonly knowsNames = true;
  readonly activeVersion: ClusterVersion;
  readonly #context: NodeContext;
  readonly #replicas: Replicas;
  readonly #own: OwnCatalog;
  readonly #trashKeepMs: number;
  /** Of replicas that have begun or ended here, and of the doubt. */
  #changes = 0;
  #doubt = '';
  /** This node has founded a cluster of several, and the others do not vote yet. It acks nothing that only it would have. */
  isGrowing = false;

  constructor(parts: ClusterParts, cluster: ClusterFacts, trashKeepMs: number) {
    const { context, replicas, own } = parts;
    this.cluster = cluster;
    this.#context = context;
    this.#replicas = replicas;
    this.#own = own;
    this.#trashKeepMs = trashKeepMs;
    this.activeVersion = new ClusterVersion(parts);
  }

  prepare(): Promise<void> {
    return this.activeVersion.begin();
  }

  get version(): number {
    return this.#own.version + this.#changes;
  }

  get size(): number {
    const { catalog } = this.#own;
    return catalog.namesTaken - catalog.exemptNames;
  }

  find(name: string): Place | null {
    const log = this.#own.catalog.named(name);
    if (log === null || !isServed(log) || this.#isWithheld(log) || this.#isInDoubt(log)) return null;
    return log.name === name ? this.#place(log) : firstPartitionOf(this.#place(log));
  }

  catalogPosition(uid: string): CatalogPosition {
    const { clusterId, logs } = this.#own.catalog;
    return { clusterId, catalogIndex: logs.get(uid)?.generation ?? 0 };
  }

  /** Takes `Peers.doubt`. */
  noteDoubt(doubt: string): void {
    if (doubt !== this.#doubt) this.#changes++;
    this.#doubt = doubt;
  }

  /** The node begins or ends to refuse requests, so what connections remember of their logs does not hold. */
  noteRefusal(): void {
    this.#changes++;
  }

  /** A log needs no other node where this one has the only vote. So a copied or replaced node would begin a second history of it. */
  #isInDoubt(log: CatalogLog | null): boolean {
    return this.#doubt !== '' && log !== null && isOnlyVoter(log, this.#context.raft.nodeId);
  }

  #isWithheld(log: CatalogLog | null): boolean {
    return this.isGrowing || !this.activeVersion.isRaised || this.#isSealed(log);
  }

  /** Ends `isGrowing`, and resolves, when no log has one voter that could have more. */
  async grown(): Promise<void> {
    const isAlone = (log: CatalogLog): boolean => log.phase === 'live' && log.configured.voters.length === 1 && copiesAsked(this.#own.catalog, log.settings) > 1;
    await this.#own.until((catalog) => catalog.nodes.size >= 3 && (serversOf(catalog).length < 3 || ![...catalog.logs.values()].some(isAlone)), Infinity);
    this.isGrowing = false;
  }

  /** Its replica here knows that it was deleted. The catalog here may be behind, and another log may have the name. */
  #isSealed(log: CatalogLog | null): boolean {
    return log !== null && this.#replicas.get(log.uid)?.replica?.condition.writes === ErrorCode.LOG_NOT_FOUND;
  }

  #place(log: CatalogLog): Place {
    return { log, here: this.#replicas.get(log.uid), leader: this.#hint(log) };
  }

  /** A voter, which leads the log or knows who does. */
  #hint(log: CatalogLog): LeaderHint | null {
    const { nodes } = this.#own.catalog;
    const others = log.members.filter(({ nodeId, votes }) => votes && nodeId !== this.#context.raft.nodeId);
    const node = others.length === 0 ? undefined : nodes.get(others[0]!.nodeId);
    return node === undefined ? null : { node: node.name, term: 0, address: node.address };
  }

  confirm(name: string, uid: string | null, refuse: (code: ErrorCode, options: ErrorOptions) => void): void {
    const nowMs = this.#context.clock.monotonicMs();
    if (this.activeVersion.isBlocked) return this.#context.defer(() => refuse(ErrorCode.NO_LEADER, this.#notRaised));
    if (this.#isInDoubt(this.#own.catalog.named(name))) {
      const answer = (): void => refuse(ErrorCode.NO_LEADER, { message: this.#doubt || JUST_HEARD });
      return void this.#own.until(() => this.#doubt === '', nowMs + DOUBT_MS).then(answer, answer);
    }
    const deadlineMs = nowMs + CONFIRM_MS;
    const settled = (): Promise<void> => this.#own.until((catalog) => !this.#isWithheld(catalog.named(name)), deadlineMs);
    this.#own.refresh(deadlineMs).then(settled).then(
      () => {
        const log = this.#own.catalog.named(name);
        if (log === null) refuse(ErrorCode.LOG_NOT_FOUND, {});
        else if (uid !== null && uid !== log.uid && isServed(log)) refuse(ErrorCode.LOG_CHANGED, { logUid: Buffer.from(log.uid, 'hex') });
        else refuse(ErrorCode.NO_LEADER, { message: isServed(log) ? JUST_HEARD : 'the log is being made' });
      },
      (error: unknown) => {
        if (!(error instanceof ProtocolError)) throw error;
        if (!this.activeVersion.isRaised) return refuse(ErrorCode.NO_LEADER, this.#notRaised);
        refuse(ErrorCode.NO_LEADER, { message: 'this node does not know the log, and the cluster cannot say now whether it exists' });
      },
    );
  }

  get #notRaised(): ErrorOptions {
    return { message: `this node is not ready: ${this.activeVersion.waitReason}`, reason: 'out-of-service' };
  }

  /** A member that still runs an old release could not read the settings of a new log. */
  async #awaitRaise(): Promise<void> {
    const deadlineMs = this.#context.clock.monotonicMs() + (this.activeVersion.isBlocked ? 0 : CONFIRM_MS);
    await this.#own.until(() => this.activeVersion.isRaised, deadlineMs).catch(() => {
      throw new ProtocolError(ErrorCode.NO_LEADER, this.#notRaised);
    });
  }

  refresh(): Promise<void> {
    return this.#own.refresh(this.#context.clock.monotonicMs() + CONFIRM_MS);
  }

  list(prefix: string): Place[] {
    const logs = [...this.#own.catalog.logs.values()]
      .filter((log) => isServed(log) && log.name !== CLUSTER_LOG && servedNameOf(log).startsWith(prefix));
    return listByName(logs.map((log) => this.#place(log)), prefix);
  }

  listDeleted(prefix: string): DeletedLog[] {
    const logs = [...this.#own.catalog.logs.values()].filter((log) => sourcesOf(log).length > 0 && log.deletion!.restoredAs === null && log.name.startsWith(prefix));
    const deleted = logs.map(({ uid, name, createdMs, settings, deletion }) => {
      return { uid, name, createdMs, settings, deletedMs: deletion!.deletedMs, figures: deletion!.figures ?? undefined };
    });
    return deleted.sort((a, b) => (a.name === b.name ? b.deletedMs - a.deletedMs : a.name < b.name ? -1 : 1));
  }

  isUnsettled(prefix: string): boolean {
    return [...this.#own.catalog.logs.values()].some((log) => holdsName(log) && log.name.startsWith(prefix));
  }

  // What the replicas tell

  /** Two logs of one name may lie here, one of them deleted: the catalog knows which is which. */
  holder(): string {
    return '';
  }

  whyClosed({ name }: LogSlot): string {
    return name === CLUSTER_LOG ? '' : this.activeVersion.waitReason;
  }

  began(): void {
    this.#changes++;
  }

  ended(slot: LogSlot): void {
    this.#changes++;
    this.#context.logEvent('info', 'replica ended', { log: slot.name, uid: slot.uid });
  }

  // What clients ask for

  create(name: string, settings: LogSettings): Promise<Place> {
    const uid = this.#newUid();
    return this.#madeLog(name, uid, (deadlineMs) => this.#own.ask({ ask: 'create', uid, name, settings }, deadlineMs));
  }

  undelete(name: string, uid: string): Promise<Place> {
    const newUid = this.#newUid();
    const made = this.#madeLog(name, newUid, (deadlineMs) =>
      this.#own.ask({ ask: 'undelete', uid, newUid, name }, deadlineMs),
    );
    return made.catch((error: unknown) => {
      const { catalog } = this.#own;
      const log = catalog.named(name);
      const node = log?.askedAs === newUid ? catalog.nodes.get(log.members[0]?.nodeId ?? '') : undefined;
      if (!(error instanceof ProtocolError) || error.status !== ErrorCode.TIMEOUT || node === undefined) throw error;
      const message =
        `${node.name} has not finished the undelete. If that lasts, its copy may be damaged: stop ${node.name}, ` +
        'run "sidelog verify" there, accept what it reports with --accept-loss, and start the node again';
      throw new ProtocolError(ErrorCode.TIMEOUT, { message });
    });
  }

  #newUid(): string {
    return this.#context.randomBytes(16).toString('hex');
  }

  /** A founding may be begun anew under another uid; `askedAs` stays. */
  async #madeLog(name: string, askedAs: string, ask: (deadlineMs: number) => Promise<Outcome>): Promise<Place> {
    const deadlineMs = this.#context.clock.monotonicMs() + CHANGE_MS;
    if (!this.activeVersion.isRaised) await this.#awaitRaise();
    await this.#askForName(ask, deadlineMs);
    let made: CatalogLog | undefined;
    await this.#own.until((catalog) => {
      const holder = catalog.named(name);
      const logs = holder?.askedAs === askedAs ? [holder] : catalog.logs.values();
      made = undefined;
      for (const log of logs) if (log.askedAs === askedAs && log.phase !== 'gone') made = log;
      return made === undefined || made.phase !== 'founding';
    }, deadlineMs);
    if (made === undefined) throw new ProtocolError(ErrorCode.NO_LEADER, { message: 'the log could not be made: too few nodes were there' });
    // Restoring it was given up.
    if (made.phase === 'deleted' && made.source !== null) throw new ProtocolError(ErrorCode.LOG_NOT_FOUND);
    return this.#place(made);
  }

  /** LOG_EXISTS names a uid, and that of a founding may not last. So it is said only once the other log is live. */
  async #askForName(ask: (deadlineMs: number) => Promise<Outcome>, deadlineMs: number): Promise<void> {
    try {
      await ask(deadlineMs);
    } catch (error) {
      if (!(error instanceof ProtocolError) || error.status !== ErrorCode.LOG_EXISTS) throw error;
      const other = (): CatalogLog | undefined => this.#own.catalog.logs.get(error.detail.logUid!.toString('hex'));
      await this.#own.refresh(deadlineMs);
      await this.#own.until(() => other()?.phase !== 'founding', deadlineMs);
      if (other() !== undefined && isServed(other()!)) throw error;
      await this.#askForName(ask, deadlineMs);
    }
  }

  async alter({ log: { uid, name } }: Place, change: SettingsChange): Promise<void> {
    const { retainBytes, retainMs, replication, compressions, partitions, series } = change;
    const known = { retainBytes, retainMs, replication, compressions, ...(partitions && { partitions }) };
    const { declared } = change;
    const given = { ...known, ...(declared && { declared }), ...(series && { series }) };
    await this.#change(name, { kind: 'alterLog', uid, change: given });
    await Promise.allSettled([this.awaitSettings(uid), this.cluster.spreadSettings(uid, SETTINGS_MS)]);
  }

  /** Resolves when the replica here, if there is one, has the newest settings of its log. Rejects with ProtocolError. */
  async awaitSettings(uid: string): Promise<void> {
    const deadlineMs = this.#context.clock.monotonicMs() + SETTINGS_MS;
    await this.#own.refresh(deadlineMs);
    await this.#own.until(({ logs }) => {
      const [log, slot] = [logs.get(uid), this.#replicas.get(uid)];
      return log?.phase !== 'live' || slot === null || isSame(slot.descriptor.settings, log.settings);
    }, deadlineMs);
  }

  async delete({ log: { uid, name } }: Place, force = false): Promise<void> {
    const keepMs = keepMsOf(name, this.#trashKeepMs);
    const deadlineMs = await this.#change(name, { kind: 'deleteLog', uid, force, keepMs });
    await this.#own.until((catalog) => catalog.logs.get(uid)?.phase !== 'deleting', deadlineMs);
    // The catalog replaces a grown log with a new head.
    if (force) await this.#own.until((catalog) => catalog.named(name)?.phase !== 'founding', deadlineMs);
  }

  async #change(name: string, command: Command & { uid: string }): Promise<number> {
    const deadlineMs = this.#context.clock.monotonicMs() + CHANGE_MS;
    if (!this.activeVersion.isRaised) await this.#awaitRaise();
    // The client named the log, and the uid is from a catalog that may be behind.
    await this.#own.refresh(deadlineMs);
    const log = this.#own.catalog.named(name);
    if (log === null) throw new ProtocolError(ErrorCode.LOG_NOT_FOUND);
    if (log.uid !== command.uid) throw new ProtocolError(ErrorCode.NO_LEADER, { message: JUST_HEARD });
    await this.#own.ask({ ask: 'command', command }, deadlineMs).catch((error: unknown) => {
      // A deletion is asked for again when its answer was lost.
      if (command.kind !== 'deleteLog' || (error as ProtocolError).status !== ErrorCode.LOG_NOT_FOUND) throw error;
    });
    return deadlineMs;
  }
}

function isServed({ phase }: CatalogLog): boolean {
  return phase === 'live' || phase === 'deleting';
}

/** What a replica's file says of its log. */
export function descriptorOf({ uid, name, createdMs, settings }: CatalogLog, replicaId: number, voters: LogDescriptor['voters']): LogDescriptor {
  return { uid, name, createdMs, settings, replicaId, ...(voters === undefined ? {} : { voters }) };
}

// Carries out what the catalog wishes for the replicas of this node: makes them, gives them up, and changes the voters of
// the logs that this node leads. What is to be done is decided in catalog/replica-steps.ts and catalog/leader-steps.ts;
// here it is done, one step per log at a time, and looked at again when it has ended.
//
// Invariant: what could found a log a second time, or bring a removed one back, is done only after the catalog was
// confirmed. Files of a replica go only with a proof that it does not count.
import type { Catalog } from '../../catalog/catalog.ts';
import { isOut, leaderReports, leaderStep, needsCheck, removesLostVoter } from '../../catalog/leader-steps.ts';
import type { GroupSight, LeaderStep } from '../../catalog/leader-steps.ts';
import { isSuperseded, needsConfirmation, replicaSteps } from '../../catalog/replica-steps.ts';
import type { LocalReplica, ReplicaStep } from '../../catalog/replica-steps.ts';
import type { Command } from '../../catalog/commands.ts';
import { sourcesOf } from '../../catalog/log-rules.ts';
import { holdersOf, isChanging, memberOn } from '../../catalog/members.ts';
import { CLUSTER_LOG } from '../../catalog/types.ts';
import type { CatalogLog, Id } from '../../catalog/types.ts';
import { DiskError } from '../../index/disk.ts';
import { CallError } from '../../peers/calls.ts';
import { Topic } from '../../peers/topics.ts';
import { confirmed as readConfirmed } from '../../replica/read.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { DamageError } from '../../segment/damage.ts';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import type { LogSlot } from '../logs/opener.ts';
import { keepMsOf } from '../logs/scratch-logs.ts';
import { descriptorOf } from './directory.ts';
import { isLost } from './own-catalog.ts';
import type { ClusterParts } from './own-catalog.ts';
import { repairEveryEntry } from './recovery/full-repair.ts';

const STEP_EVERY_MS = 100;
/** After so many looks without a step or a change of the catalog, it looks less often. */
const CALM_LOOKS = 50;
const CALM_EVERY_MS = 1_000;
/** Between two looks at all logs, so that their share of the processor does not grow with their number. */
const SWEEP_PER_LOG_MS = 1;
const SWEEP_MAX_MS = 3_000;
/** The term of a group's founding entry. Its first election has a higher one. */
const FOUNDING_TERM = 1;
/** A step that failed is tried again after this time. */
const RETRY_MS = 1_000;
/** A transfer holds up writes, and fails for as long as its target is being repaired. */
const TRANSFER_EVERY_MS = 3_000;
/** Steps at once, so that a node with many logs is not busy with them alone. */
const STEPS_MAX = 16;
const PROOF_MS = 3_000;
const ASK_MS = 10_000;

export interface KeeperOptions extends ClusterParts {
  readonly trashKeepMs: number;
  /** While this is false, only the catalog's own replicas are looked after. */
  isRaised(): boolean;
}

export class Keeper {
  readonly #options: KeeperOptions;
  /** Logs with a step under way, and when those that failed are looked at again. */
  readonly #busy = new Set<Id>();
  readonly #retryMs = new Map<Id, number>();
  /** For which generation of the wish a replica was read and found whole. */
  readonly #checked = new WeakMap<LogReplica, number>();
  /** The generation of the placement for which a replica has borrowed all that it lacks. */
  readonly #repaired = new WeakMap<LogSlot, number>();
  #steppedMs = -Infinity;
  #looks = 0;
  /** When all logs were looked at last. */
  #sweptMs = -Infinity;
  /** The steps that one look begins share one confirmation of the catalog. */
  #confirming: Promise<void> | null = null;
  #isAdvancing = false;
  #stopped = false;

  constructor(options: KeeperOptions) {
    this.#options = options;
  }

  tick(nowMs: number): void {
    if (this.#stopped || nowMs - this.#steppedMs < (this.#looks < CALM_LOOKS ? STEP_EVERY_MS : CALM_EVERY_MS)) return;
    this.#looks++;
    this.#steppedMs = nowMs;
    const { own, context, replicas: { trash } } = this.#options;
    const { catalog } = own;
    if (catalog.clusterId === '') return;
    if (context.journal.mayMissReplicas) this.begin('enter', nowMs, () => this.#enterWished());
    const logs = this.#logsToLookAt(nowMs);
    this.#confirming = null;
    // A replica that is still being created has no slot yet, and must not be reported as gone.
    for (const { uid } of logs) if (this.#busy.has(uid)) own.changedLogs.add(uid);
    for (const step of this.#replicaSteps(logs.filter(({ uid }) => !this.#busy.has(uid)))) {
      if (step.kind !== 'tell') own.changedLogs.add(step.log.uid);
      this.begin(keyOf(step), nowMs, () => this.#replicaStep(step));
    }
    for (const { uid, replicaId } of trash.list('')) if (isSuperseded(catalog.logs.get(uid), replicaId)) this.begin(uid, nowMs, () => trash.discard(uid));
    for (const log of logs) this.#lead(log, nowMs);
  }

  /** Those that have changed or are changing. All of them only now and then, if they are many. */
  #logsToLookAt(nowMs: number): CatalogLog[] {
    const { catalog, changedLogs } = this.#options.own;
    if (!this.#options.isRaised()) return [catalog.own];
    const isForAll = nowMs - this.#sweptMs >= Math.min(catalog.logs.size * SWEEP_PER_LOG_MS, SWEEP_MAX_MS);
    if (isForAll) this.#sweptMs = nowMs;
    const logs = isForAll ? [...catalog.logs.values()] : [...changedLogs].flatMap((uid) => catalog.logs.get(uid) ?? []);
    changedLogs.clear();
    for (const log of logs) if (isUnderWay(log)) changedLogs.add(log.uid);
    return logs;
  }

  #replicaSteps(logs: readonly CatalogLog[]): ReplicaStep[] {
    const { own, context } = this.#options;
    return replicaSteps(own.catalog, context.raft.nodeId, (uid) => this.#find(uid), logs);
  }

  /** Something has changed: what comes next need not wait. */
  hurry(): void {
    this.#steppedMs = -Infinity;
    this.#looks = 0;
  }

  /** A client waits for each new log, so its next step begins in this turn. Ticks retry a step that fails. */
  advanceFoundings(): void {
    // Before the first tick, the node is still starting.
    if (this.#isAdvancing || this.#sweptMs === -Infinity) return;
    this.#isAdvancing = true;
    this.#options.context.defer(() => {
      this.#isAdvancing = false;
      if (!this.#stopped) this.#beginFoundingSteps();
    });
  }

  #beginFoundingSteps(): void {
    const { own: { catalog, changedLogs }, context, replicas } = this.#options;
    const nowMs = context.clock.monotonicMs();
    const changed = [...changedLogs].flatMap((uid) => catalog.logs.get(uid) ?? []);
    const logs = changed.filter(({ phase }) => phase === 'founding');
    this.#confirming = null;
    for (const step of this.#replicaSteps(logs)) this.begin(keyOf(step), nowMs, () => this.#replicaStep(step));
    for (const { uid } of logs) {
      const replica = replicas.get(uid)?.replica;
      if (replica?.group.office !== 'leading' || this.#busy.has(`lead ${uid}`)) continue;
      // A read is confirmed once the leader's first entry is committed.
      this.begin(`confirm ${uid}`, nowMs, () => readConfirmed(replica).then(() => this.#leadNow(uid)));
    }
  }

  #leadNow(uid: Id): void {
    const { own, context } = this.#options;
    const log = own.catalog.logs.get(uid);
    if (log !== undefined && !this.#stopped) this.#lead(log, context.clock.monotonicMs());
  }

  stop(): void {
    this.#stopped = true;
  }

  /** Begins a step unless it is under way, or has just failed. */
  begin(key: Id, nowMs: number, work: () => Promise<void>, stepsMax = STEPS_MAX): void {
    if (this.#busy.has(key) || this.#busy.size >= stepsMax || (this.#retryMs.get(key) ?? 0) > nowMs) return;
    this.#busy.add(key);
    this.#retryMs.delete(key);
    work().catch((error: unknown) => {
      if (!(error instanceof ProtocolError || error instanceof DiskError || error instanceof CallError || error instanceof DamageError)) throw error;
      this.#retryMs.set(key, this.#options.context.clock.monotonicMs() + RETRY_MS);
      this.#options.context.logEvent('debug', 'step of the cluster failed', { log: this.#options.own.catalog.logs.get(key)?.name ?? key, reason: error.message });
    }).finally(() => {
      this.#busy.delete(key);
      this.hurry();
    });
  }

  // The replicas of this node

  #find(uid: Id): LocalReplica | null {
    const { replicas, own, context } = this.#options;
    const slot = replicas.get(uid);
    if (slot !== null) {
      const { replicaId, settings } = slot.descriptor;
      return { replicaId, settings, state: slot.isCorrupt || isLost(slot.replica) ? 'lost' : 'here' };
    }
    const buried = replicas.trash.get(uid);
    const log = own.catalog.logs.get(uid)!;
    if (replicas.hasCorrupt(uid)) return { replicaId: this.#corruptReplicaId(log), settings: log.settings, state: 'lost' };
    const replicaId = memberOn(log, context.raft.nodeId)?.replicaId ?? 0;
    // Nothing is left to do for one of a deleted log.
    const isUsed = log.phase === 'live' || log.phase === 'deleting';
    if (isUsed && replicaId > (buried?.replicaId ?? 0) && replicas.hasLost(uid, replicaId)) return { replicaId, settings: log.settings, state: 'lost' };
    if (buried !== null) return { replicaId: buried.replicaId, settings: buried.settings, state: 'trash' };
    // Files that were reported gone count no more. Other copies are better than one that cannot be read, but it may be the last.
    const isLastHope = replicas.whyUnread(uid) !== '' && sourcesOf(log).map((one) => one.replicaId).join() === `${replicaId}`;
    return isLastHope ? { replicaId, settings: log.settings, state: 'trash' } : null;
  }

  /** The ids of all replicas of a log that may have files on this node, in ascending order. */
  #replicaIdsHere(log: CatalogLog): number[] {
    const here = holdersOf(log).filter(({ nodeId }) => nodeId === this.#options.context.raft.nodeId);
    return here.map(({ replicaId }) => replicaId).sort((a, b) => a - b);
  }

  /**
   * Infers the replica id of a folder whose log.json is corrupt. If the folder belongs to a later replica, that replica is
   * not in the journal, so it has neither voted nor acknowledged anything.
   */
  #corruptReplicaId(log: CatalogLog): number {
    const lowest = this.#options.replicas.lowestReplicaId(log.uid);
    return this.#replicaIdsHere(log).find((replicaId) => replicaId >= lowest) ?? lowest;
  }

  async #enterWished(): Promise<void> {
    const { own, context, replicas } = this.#options;
    await own.refresh(context.clock.monotonicMs() + ASK_MS);
    await replicas.enterWished([...own.catalog.logs.values()].flatMap((log) => {
      // A corrupt folder may belong to any of these replicas, and an operator may repair it.
      if (replicas.hasCorrupt(log.uid)) return this.#replicaIdsHere(log).map((replicaId) => ({ uid: log.uid, replicaId }));
      const mine = memberOn(log, context.raft.nodeId);
      return mine === null || log.deletion !== null ? [] : { uid: log.uid, replicaId: mine.replicaId };
    }));
  }

  async #replicaStep(step: ReplicaStep): Promise<void> {
    const { own, context } = this.#options;
    // A limit that was raised since would trim records. The next look finds the step again if it still holds.
    if (step.kind === 'alter' && own.mayHaveGoneBack) return own.refresh(context.clock.monotonicMs() + ASK_MS);
    const needsJournal = needsConfirmation(step) || (step.kind !== 'tell' && this.#options.replicas.hasCorrupt(step.log.uid));
    if (needsJournal && context.journal.mayMissReplicas) throw new ProtocolError(ErrorCode.LOG_STOPPED, { message: 'it may have been here before' });
    if (!needsConfirmation(step)) return this.#carryOut(step);
    this.#confirming ??= own.refresh(context.clock.monotonicMs() + ASK_MS);
    await this.#confirming;
    const log = step.kind === 'tell' ? undefined : own.catalog.logs.get(step.log.uid);
    const steps = this.#replicaSteps(log === undefined ? [] : [log]);
    const confirmed = steps.find((other) => other.kind === step.kind && keyOf(other) === keyOf(step));
    if (confirmed !== undefined) await this.#carryOut(confirmed);
  }

  async #carryOut(step: ReplicaStep): Promise<void> {
    const { replicas } = this.#options;
    if (step.kind === 'tell') return this.#tell(step.command);
    const { log } = step;
    const slot = replicas.get(log.uid);
    switch (step.kind) {
      case 'found':
        // A log with one founder needs no agreement on who votes.
        await replicas.make(descriptorOf(log, step.replicaId, step.founders.length === 1 ? undefined : step.founders));
        // A replica campaigns only once its first term is on disk.
        await replicas.get(log.uid)?.replica?.group.termSettled;
        this.#options.context.defer(() => this.#leadNow(log.uid));
        break;
      case 'join':
        await replicas.make(descriptorOf(log, step.replicaId, []));
        break;
      case 'restore':
        await this.#restore(log, step.replicaId).catch((error: unknown) => {
          if (!(error instanceof ProtocolError) || error.status !== ErrorCode.LOG_NOT_FOUND) throw error;
          // Its room was needed. Another node may still have it.
          return this.#tell({ kind: 'withdraw', uid: log.uid, anew: null });
        });
        break;
      case 'alter':
        await replicas.alter(slot!, () => log.settings);
        break;
      case 'leave':
        // The proof may take long. Asked for without a pause, it would keep other steps from beginning.
        if (!(await (slot === null ? this.giveUpCorrupt(log) : this.giveUp(log, slot, step.generation)))) throw new ProtocolError(ErrorCode.TIMEOUT, { message: 'the replica here still counts' });
        break;
      case 'setAside':
        await this.#setAside(log, step.replicaId, step.isSource);
        break;
      case 'bury':
      case 'remove':
        if (slot !== null) await replicas.retire(slot, { code: ErrorCode.LOG_NOT_FOUND, message: 'the log was deleted' });
        else if (replicas.hasCorrupt(log.uid)) await replicas.retireCorrupt(descriptorOf(log, step.replicaId, []));
        if (step.kind === 'remove') await replicas.trash.discard(log.uid);
        break;
    }
  }

  #restore(log: CatalogLog, replicaId: number): Promise<LogSlot> {
    const { replicas, own } = this.#options;
    const { uid } = log.source!;
    const deletion = own.catalog.logs.get(uid)?.deletion;
    // Without a seal, the log has ended without its majority, so this replica may lack its last claims.
    const isRecovery = deletion?.sealedBy.length === 0;
    return replicas.restore(uid, descriptorOf(log, replicaId, undefined), deletion?.isRecovered, isRecovery);
  }

  /** Ends this node's replica of a recovered log, and keeps its files. */
  async #setAside(log: CatalogLog, replicaId: number, isSource: boolean): Promise<void> {
    const { replicas } = this.#options;
    // The trash may have an earlier replica with more records, which the next one would overwrite.
    await replicas.trash.setAside(log.uid);
    const slot = replicas.get(log.uid);
    if (slot !== null && isSource) await replicas.mark(slot, 'isRecoverySource');
    if (slot !== null) await replicas.retire(slot, { code: ErrorCode.NOT_LEADER, message: 'the log is being recovered' });
    else if (replicas.hasCorrupt(log.uid)) await replicas.retireCorrupt(descriptorOf(log, replicaId, []));
    if (!isSource) await replicas.trash.setAside(log.uid);
  }

  /** Ends a replica that left the wishes with that generation, if it is proved that it does not count; else false. */
  async giveUp(log: CatalogLog, slot: LogSlot, generation: number): Promise<boolean> {
    const { replicas } = this.#options;
    if (!(await this.#isProvedOut(log, slot.descriptor.replicaId, generation))) return false;
    await replicas.retire(slot, { code: ErrorCode.NOT_LEADER, message: 'this node has no replica of the log any more' });
    await this.#discardUnlessReplaced(log);
    return true;
  }

  /** Like `giveUp`, for a folder whose log.json is corrupt. Every former replica of this node must be proved out. */
  async giveUpCorrupt(log: CatalogLog): Promise<boolean> {
    const { replicas, context } = this.#options;
    for (const { nodeId, replicaId, generation } of log.former) {
      if (nodeId === context.raft.nodeId && !(await this.#isProvedOut(log, replicaId, generation))) return false;
    }
    await replicas.retireCorrupt(descriptorOf(log, this.#corruptReplicaId(log), []));
    await this.#discardUnlessReplaced(log);
    return true;
  }

  async #discardUnlessReplaced(log: CatalogLog): Promise<void> {
    const { replicas, context } = this.#options;
    // Records stay until a successor here has them (`isSuperseded`).
    if (log.name === CLUSTER_LOG || memberOn(log, context.raft.nodeId) === null) await replicas.trash.discard(log.uid);
  }

  async #tell(command: Command): Promise<void> {
    const { own, context } = this.#options;
    await own.ask({ ask: 'command', command }, context.clock.monotonicMs() + ASK_MS);
  }

  /** A committed configuration without a replica proves for good that it does not count, whoever has it. */
  async #isProvedOut(log: CatalogLog, replicaId: number, generation: number): Promise<boolean> {
    const { peers, context } = this.#options;
    const question = Buffer.from(JSON.stringify({ uid: log.uid, replicaId, generation }));
    for (const { nodeId } of log.members) {
      if (nodeId === context.raft.nodeId || !peers.isAlive(nodeId)) continue;
      const answer = await peers.ask(nodeId, Topic.LOG, question, PROOF_MS).catch(() => null);
      if (answer?.toString() === 'out') return true;
    }
    return false;
  }

  /** Another node asks whether its replica of a log counts no more. */
  answerProof(question: Buffer): Buffer {
    const { uid, replicaId, generation } = JSON.parse(question.toString()) as { uid: Id; replicaId: number; generation: number };
    const core = this.#options.replicas.get(uid)?.replica?.group.core;
    return Buffer.from(core?.configCommitted === true && isOut(core.config.config, replicaId, generation) ? 'out' : 'unknown');
  }

  // The logs that this node leads

  #lead(log: CatalogLog, nowMs: number): void {
    const { replicas, own } = this.#options;
    const slot = replicas.get(log.uid);
    if (slot === null || slot.failure !== '' || (slot.sleep !== null && log.phase === 'live')) return;
    // Its other replicas wait for this one, or its deletion does.
    if (slot.replica === null && (log.members.length + log.former.length > 1 || log.phase !== 'live') && slot.changing === null) return this.begin(`open ${log.uid}`, nowMs, () => replicas.opener.open(slot));
    const { replica } = slot;
    if (replica !== null && opensFirstElection(log, replica)) replica.group.campaign();
    // A log that is sealed takes no writes, and its seal may still have to be told.
    const mayAct = replica?.condition.writes === 0 || log.phase === 'deleting';
    if (replica?.group.office !== 'leading' || !mayAct || !replica.group.core.configCommitted) return;
    const sight = sightOf(replica, own.catalog);
    for (const command of leaderReports(own.catalog, log, sight)) this.begin(`tell ${log.uid}`, nowMs, () => this.#tell(command));
    const step = leaderStep(log, sight);
    // The replica to be removed may have the only copy of the oldest records.
    const removes = step?.kind === 'change' && step.change.kind === 'remove';
    if (removes && !replica.group.repairs.hasBorrowedAll(log.generation)) return;
    if (step?.kind === 'change' && needsCheck(log, sight.config, step.change) && this.#checked.get(replica) !== log.generation) {
      // One log at a time, and a damaged one only when it is repaired.
      const isWhole = replica.log.damage.length === 0 && !replica.group.awaitsLostStart;
      if (isWhole) this.begin('check', nowMs, () => this.#check(log, replica));
    } else if (step?.kind === 'change' && removesLostVoter(log, sight.config, step.change) && this.#repaired.get(slot) !== log.generation) {
      this.begin('check', nowMs, () => this.#repair(log, slot));
    } else if (step !== null) {
      // Foundings that are nearly done must not time out behind those that have not begun.
      const stepsMax = step.kind === 'declareLive' ? 2 * STEPS_MAX : STEPS_MAX;
      this.begin(`lead ${log.uid}`, nowMs, () => this.#leaderStep(log, replica, step), stepsMax);
    }
  }

  async #leaderStep({ uid, name }: CatalogLog, replica: LogReplica, step: LeaderStep): Promise<void> {
    const { context, trashKeepMs } = this.#options;
    const { group } = replica;
    switch (step.kind) {
      case 'declareLive':
        return this.#tell({ kind: 'live', uid });
      case 'seal': {
        const { holders, figures } = await replica.writes.seal();
        return this.#tell({ kind: 'sealed', uid, sealedBy: holders, figures, keepMs: keepMsOf(name, trashKeepMs) });
      }
      case 'transfer':
        group.transferLeadership(step.replicaId);
        this.#retryMs.set(`lead ${uid}`, context.clock.monotonicMs() + TRANSFER_EVERY_MS);
        return;
      case 'change': {
        const result = await group.changeConfig(group.core.config.index, step.change, step.generation);
        const fields = { log: name, change: JSON.stringify(step.change) };
        if (typeof result === 'number') context.logEvent('info', 'voters changed', fields);
        else if (result !== 'change_in_progress') throw new ProtocolError(ErrorCode.NO_LEADER, { message: `the voters were not changed: ${result}` });
      }
    }
  }

  /** Reads the copy that is to be the only one. Damage ends this, and is repaired from the other copies. */
  async #check({ uid, generation }: CatalogLog, replica: LogReplica): Promise<void> {
    const isWanted = (): boolean => replica.group.office === 'leading' && this.#options.own.catalog.logs.get(uid)?.generation === generation;
    const { replicas } = this.#options;
    await replicas.repairDescriptor(replicas.get(uid)!);
    if (!isWanted()) return;
    replica.pin();
    if (await replica.log.check(replica.group.commitIndex, isWanted).finally(() => replica.unpin())) this.#checked.set(replica, generation);
  }

  /** A lost voter may have the only good copy of an entry whose damage here is not known yet. */
  async #repair({ generation }: CatalogLog, slot: LogSlot): Promise<void> {
    await repairEveryEntry(this.#options, slot);
    this.#repaired.set(slot, generation);
  }
}

/** Its next step may become due without a change of the catalog. */
function isUnderWay(log: CatalogLog): boolean {
  if (log.phase === 'live') return isChanging(log) || log.former.length > 0;
  return log.phase !== 'deleted';
}

/**
 * A new log has no leader to wait for, so one founder asks for votes until the others are there. The log_uid
 * picks it, which spreads the leaders. If it is away, the others begin an election after their timeout.
 */
function opensFirstElection({ uid, phase, configured }: CatalogLog, { group, descriptor }: LogReplica): boolean {
  if (phase !== 'founding' || group.core.term > FOUNDING_TERM || group.core.isSoleVoter) return false;
  const { voters } = configured;
  // The first members of a topic's partitions are spread evenly already (catalog/placement.ts).
  if (descriptor.settings.partition !== undefined) return voters[0] === descriptor.replicaId;
  return voters[Number.parseInt(uid.slice(0, 4), 16) % voters.length] === descriptor.replicaId;
}

/** Steps for the same log exclude each other. */
function keyOf(step: ReplicaStep): Id {
  return step.kind === 'tell' ? `tell ${step.command.kind}` : step.log.uid;
}

function sightOf({ group: { core }, descriptor }: LogReplica, { nodes }: Catalog): GroupSight {
  // A node that was replaced is dead, though it may have been heard a moment ago.
  const peer = (replicaId: number) => core.peers.find((one) => one.replicaId === replicaId && nodes.get(one.nodeId)?.standing !== 'removed');
  return {
    config: core.config.config, configIndex: core.config.index, self: descriptor.replicaId,
    isAlive: (replicaId) => replicaId === descriptor.replicaId || peer(replicaId)?.alive === true,
    isCaughtUp: (replicaId) => replicaId === descriptor.replicaId || peer(replicaId)?.caughtUp === true,
  };
}

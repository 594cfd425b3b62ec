// Opens one log: the newest valid snapshot, then the entries after it, then its group. Damage decides whether the log
// takes records, never whether it can be read.
//
// Invariant: when this resolves, every entry that is known to be committed is applied. A sole voter leads by then, in a
// new term that is on disk, or the log says why it takes no records.
import { unpooled } from '../wire/bytes.ts';
import { baseName, DiskError, parentPath } from '../index/disk.ts';
import type { Configuration } from '../raft/config.ts';
import { NO_PEERS } from '../raft/driver/ports.ts';
import { describeDamage, messageOf } from '../segment/damage.ts';
import { isTrimmed, listSegments } from '../segment/recovery/heads-read.ts';
import { isHeadDamage, rewriteKnownHeads } from '../segment/recovery/heads-rewrite.ts';
import { SegmentedLog } from '../segment/log.ts';
import type { Durability as SegmentDurability, LogOptions } from '../segment/log-options.ts';
import { Durability } from '../wire/ops.ts';
import { removeOtherGenerations, Staging } from './catch-up/staging.ts';
import type { Replacement, StagingOptions } from './catch-up/staging.ts';
import type { ReplicaContext } from './context.ts';
import { reportDamage } from './catch-up/damage-reports.ts';
import { RaftGroup } from './group/group.ts';
import type { CatchUpOptions } from './group/ports.ts';
import { describeStart, isLost, RaftScan, writeFounding } from './group/start.ts';
import { acceptedRangesOf } from './modules/accepted-loss.ts';
import { reopenUndeleted } from './reopen.ts';
import { LogReplica } from './replica.ts';
import { segmentAgeMsMax } from './settings.ts';
import type { LogDescriptor, LogSettings } from './settings.ts';
import { SnapshotStore } from './snapshot-store.ts';
import type { LoadedSnapshot } from './snapshot-store.ts';
import { ReplicaState } from './state.ts';
import type { KnownEnd } from './state.ts';
import { LogUpkeep } from './upkeep.ts';

export interface OpenLog {
  readonly replica: LogReplica;
  readonly group: RaftGroup;
  readonly upkeep: LogUpkeep;
}

/** Ticks may be this far apart, so an interval is shortened by it. With a shorter interval each write is synced. */
const TICK_MS = 50;

const NO_SNAPSHOT: LoadedSnapshot = { state: null, damaged: [], unreadable: null, fault: '' };

/**
 * `isEmpty`: `directory` was made a moment ago, so there is nothing to look for. `jumpsTerm`: see `RaftOptions`.
 * Rejects with DiskError, DamageError or Error when the log cannot even be read.
 */
export async function openLog(
  context: ReplicaContext, descriptor: LogDescriptor, directory: string, reinstall: (replica: LogReplica, replacement: Replacement) => Promise<void>,
  isEmpty = false, jumpsTerm = false, mayRewriteHeads = true,
): Promise<OpenLog> {
  const folder = parentPath(directory);
  if (!isEmpty) await removeOtherGenerations(context.disk, folder, baseName(directory));

  const uid = unpooled(Buffer.from(descriptor.uid, 'hex'));
  const snapshots = new SnapshotStore(context.disk, directory, context.yieldTurn);
  const loaded = isEmpty ? NO_SNAPSHOT : await snapshots.load(uid);
  // The state of trimmed entries is only in the snapshot. A log opened without it would store an incomplete state.
  if (loaded.state === null && loaded.unreadable !== null && (await isTrimmed(context.disk, directory))) throw loaded.unreadable;
  context.counters.damageFound += loaded.damaged.length;
  for (const damage of loaded.damaged) context.logEvent('error', 'snapshot damaged', { log: descriptor.name, damage });
  const { nodeId } = context.raft;
  const { replicaId } = descriptor;
  const founding: Configuration = { voters: descriptor.voters ?? [{ replicaId, nodeId }], learners: [], generation: 0 };
  const state = loaded.state ?? new ReplicaState(uid);
  state.plugIn(context.machineOf(descriptor));
  const scan = new RaftScan(state, replicaId, founding);
  scan.rebuild.fault = loaded.fault;
  let group: RaftGroup | undefined;
  const mustSync = context.offsite?.holdsAcks === true;
  const isAlone = (): boolean => !mustSync && group?.core.isAlone === true && group.core.configCommitted;
  const log = await openSegments(context, descriptor, directory, scan, isAlone, isEmpty);
  log.acceptedRanges = acceptedRangesOf(state.modules);
  if (mayRewriteHeads && log.damage.some(isHeadDamage)) {
    await log.close();
    await rewriteHeads(context, descriptor, directory);
    return openLog(context, descriptor, directory, reinstall, false, jumpsTerm, false);
  }
  let upkeep: LogUpkeep | null = null;
  try {
    await writeFounding(log, scan, founding, descriptor.createdMs, isLost(context.journal, uid, replicaId));
    await scan.applyCommitted(log);
    await reopenUndeleted(context.journal, descriptor, log, scan);
    if (scan.alone) scan.rebuild.reach(endForReaders(log, state));
    const stopped = whyStopped(context, descriptor, log, scan);
    group = await openGroup(context, descriptor, log, scan, stopped, {
      disk: context.disk,
      pace: context.catchUpPace,
      snapshot: () => upkeep!.freshSnapshot(),
      stage: (offer) => Staging.begin(stagingOptions(context, descriptor, directory), offer),
      install: (replacement) => reinstall(upkeep!.replica, replacement),
    }, () => {
      upkeep?.replica.readers.ledAnew();
      context.ledAnew();
    }, jumpsTerm);
  } catch (error) {
    // The next attempt opens the files again, so these must not stay open.
    await log.close().catch(() => {});
    throw error;
  }
  const replica = new LogReplica(context, descriptor, log, group, scan.rebuild.state);
  upkeep = new LogUpkeep(context, replica, snapshots);
  group.begin(replica);
  return { replica, group, upkeep };
}

/** A head that cannot be written stays damaged, and does not keep the log from opening. */
async function rewriteHeads(context: ReplicaContext, { uid, name: log }: LogDescriptor, directory: string): Promise<void> {
  const { disk, yieldTurn, counters, logEvent } = context;
  try {
    await rewriteKnownHeads({ disk, directory, logUid: Buffer.from(uid, 'hex'), yieldTurn }, (range) => {
      counters.damageFound++;
      logEvent('warn', 'segment head rewritten', { log, damage: describeDamage(range) });
    });
  } catch (error) {
    if (!(error instanceof DiskError)) throw error;
    logEvent('warn', 'log upkeep failed', { log, reason: messageOf(error) });
  }
}

function stagingOptions(context: ReplicaContext, descriptor: LogDescriptor, directory: string): StagingOptions {
  const logUid = unpooled(Buffer.from(descriptor.uid, 'hex'));
  return {
    disk: context.disk, folder: parentPath(directory), current: baseName(directory), logUid, yieldTurn: context.yieldTurn,
    logOptions: (staged) => logOptions(context, descriptor, logUid, staged),
  };
}

async function openGroup(
  context: ReplicaContext, descriptor: LogDescriptor, log: SegmentedLog, scan: RaftScan, stopped: string, catchUp: CatchUpOptions,
  ledAnew: () => void, jumpsTerm: boolean,
): Promise<RaftGroup> {
  const { journal, randomBytes, clock, defer, raft } = context;
  const { clusterId, nodeId, settings, transport, watch } = raft;
  const { uid, replicaId } = descriptor;
  const logUid = unpooled(Buffer.from(uid, 'hex'));
  const identity = { clusterId, logUid: uid, nodeId, replicaId };
  const votersInDoubt = lags(log, scan) && transport !== NO_PEERS;
  const start = { identity, incarnation: raft.nextIncarnation(), settings, randomBytes, journal, logUid, log, scan, stopped, votersInDoubt, jumpsTerm };
  return RaftGroup.open({
    log,
    journal,
    logUid,
    raft: await describeStart(start),
    transport,
    watch,
    nowMs: () => clock.nowMs(),
    defer,
    stopped,
    state: scan.rebuild.state,
    garbled: scan.garbled,
    stateLags: lags(log, scan),
    votersInDoubt,
    ledAnew,
    shortage: (error) => context.space.exhausted(error),
    catchUp,
    isPaused: () => context.pausedLogs?.has(uid) === true,
    offsite: context.offsite && (await context.offsite.open(uid, log)),
    report: (event, reason, level = 'warn') => context.logEvent(level, event, { log: descriptor.name, reason }),
  });
}

async function openSegments(
  context: ReplicaContext, descriptor: LogDescriptor, directory: string, scan: RaftScan, isAlone: () => boolean,
  isEmpty: boolean,
): Promise<SegmentedLog> {
  const { disk, journal } = context;
  const uid = unpooled(Buffer.from(descriptor.uid, 'hex'));
  const mayHaveCopy = descriptor.voters !== undefined || Boolean(context.offsite);
  const asked = { ...logOptions(context, descriptor, uid, directory), hasPeers: () => !scan.alone, mayHaveCopy };
  // A log without fsync has other replicas only while it moves. What they promise each other must be on disk (I3): the old
  // copy is given up on the word of the new one.
  const options = asked.durability === SYNCED ? asked : { ...asked, get durability() { return isAlone() ? asked.durability : SYNCED; } };
  const isNew = async (): Promise<boolean> => isEmpty || listSegments(await disk.list(directory)).length === 0;
  const entered = isLost(journal, uid, descriptor.replicaId) || (journal.get(uid, descriptor.replicaId)?.term ?? 0) > 0;
  // A lost replica takes no part in its group, and can say so only once its log is open.
  const isGivenUp = !scan.alone && isLost(journal, uid, descriptor.replicaId);
  if ((!entered || isGivenUp) && (await isNew())) return SegmentedLog.create(options);
  return SegmentedLog.open(options, (buffer, at) => scan.visit(buffer, at), scan.rebuild.state.appliedIndex);
}

function logOptions(context: ReplicaContext, descriptor: LogDescriptor, uid: Buffer, directory: string): LogOptions {
  const { settings } = descriptor;
  return {
    disk: context.disk,
    directory,
    logUid: uid,
    segmentBytes: settings.segmentBytes,
    maxSegmentAgeMs: segmentAgeMsMax(settings),
    durability: segmentDurability(settings),
    cacheBytes: context.cacheBytes,
    syncGate: context.syncGate,
    gathering: context.gathering,
    writeJournal: context.writeJournal,
    flagsSuccessors: context.flagsSuccessors,
    defer: context.defer,
    yieldTurn: context.yieldTurn,
    slabs: context.slabs,
    handles: context.handles,
  };
}

const SYNCED: SegmentDurability = { mode: 'fsync' };

function segmentDurability(settings: LogSettings): SegmentDurability {
  switch (settings.durability) {
    case Durability.FSYNC:
      return SYNCED;
    case Durability.INTERVAL: {
      const ms = settings.intervalMs - TICK_MS;
      return ms > 0 ? { mode: 'interval', ms } : SYNCED;
    }
    default:
      return { mode: 'memory' };
  }
}

/**
 * The end of the log for readers. If it is not known how much the log held, it is one record further: a log that simply
 * ended would hide the loss.
 */
function endForReaders(log: SegmentedLog, state: ReplicaState): KnownEnd {
  const { lastIndex, lastTerm, lastAppendTime, nextOffset } = log;
  if (!log.isEndUnknown) return { lastIndex, lastTerm, lastAppendTime, nextOffset };
  // A snapshot may reach further than the entries that are left.
  return {
    lastIndex: Math.max(lastIndex, state.appliedIndex) + 1,
    lastTerm,
    lastAppendTime,
    nextOffset: Math.max(nextOffset, state.nextOffset) + 1,
  };
}

/** Whether the state may lack acked entries. That matters only for a sole voter; otherwise other replicas have them. */
function lags(log: SegmentedLog, { alone, rebuild }: RaftScan): boolean {
  return alone && (log.isEndUnknown || rebuild.fault !== '');
}

/** Why the log can be read only; '' when it takes records. */
function whyStopped(context: ReplicaContext, descriptor: LogDescriptor, log: SegmentedLog, scan: RaftScan): string {
  const { rebuild } = scan;
  const repair = `run "sidelog verify --accept-loss" on the data directory to go on without what is damaged`;
  reportDamage(context, descriptor.name, log.damage);
  if (log.lacksNewestSegment) {
    return `its newest segment file is missing, so its end is not known; put the file back, or ${repair}`;
  }
  if (log.isEndUnknown) return `how much of the log was durable is not known; ${repair}`;
  if (scan.fault !== '') return `${scan.fault}; ${repair}`;
  // Other replicas have the damaged entries.
  if (scan.alone && rebuild.fault !== '') return `${rebuild.fault}; ${repair}`;
  if (rebuild.state.appliedIndex > log.lastIndex) return `entries below a snapshot are missing at the end; ${repair}`;
  return '';
}

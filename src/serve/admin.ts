// Requests about logs as a whole (CREATE_LOG, ALTER_LOG, DELETE_LOG, DESCRIBE_LOG, LIST_LOGS) and about nodes. The work
// itself is done by the directory (node/directory.ts).
import { DiskError, isShortage } from '../index/disk.ts';
import type { DeletedLog, LogFacts, Place } from '../node/directory.ts';
import type { LogSlot } from '../node/logs/opener.ts';
import type { NodeConfig } from '../node/node.ts';
import { grownHeadOf } from '../node/topics.ts';
import { RoomFor } from '../replica/context.ts';
import { notWhileCompacted } from '../replica/modules/compaction/compaction.ts';
import { hasKeyIndex } from '../replica/modules/key-index.ts';
import { isFault, replicationOf, settingsFromWish } from '../replica/settings.ts';
import type { LogFigures, SettingsChange } from '../replica/settings.ts';
import { explainCode } from '../segment/damage.ts';
import type { Reader, Writer } from '../wire/bytes.ts';
import { ErrorCode, ProtocolError } from '../wire/errors.ts';
import {
  alterLogRequest, createLogRequest, createLogResponse, deleteLogRequest, describeClusterRequest, describeClusterResponse,
  describeLogRequest, describeLogResponse, listLogsRequest, listLogsResponse, logInfo, recoverLogRequest, recoverLogResponse,
  recoveryPreviewResponse, removeNodeRequest, transferLeaderRequest, transferLeaderResponse, upgradeClusterRequest,
} from '../wire/messages.ts';
import type { LogInfo } from '../wire/messages.ts';
import { Compression, NodeState, Op, REMOVE_NODE_FORCE, Role } from '../wire/ops.ts';
import { partitionName } from '../wire/partitions.ts';
import { describeStreamRequest, describeStreamResponse } from '../wire/streams/stream.ts';
import { Errand } from './client.ts';
import type { Client } from './client.ts';
import { confirmDescription, type DescribeRequest } from './reads/current-description.ts';
import { whyUndeletable } from './relay/explain.ts';
import { Listing, NO_GREASE } from './listing.ts';
import type { Handlers, NodeService } from './service.ts';
import { ServiceTask } from './tasks.ts';
import { newDeclaration } from './topics/declaration.ts';
import { refusalOfPartition, requireUnreservedName } from './topics/refusals.ts';
import { allowUndelete, permissionNameOfLog, undelete } from './undelete.ts';

export const ADMIN: Handlers = {
  [Op.DESCRIBE_CLUSTER]: describeCluster, [Op.CREATE_LOG]: createLog, [Op.ALTER_LOG]: alterLog, [Op.DELETE_LOG]: deleteLog,
  [Op.DESCRIBE_LOG]: describeLog, [Op.LIST_LOGS]: listLogs, [Op.TRANSFER_LEADER]: transferLeader, [Op.REMOVE_NODE]: removeNode,
  [Op.UPGRADE_CLUSTER]: upgradeCluster, [Op.ABANDON_LOG]: abandonLog, [Op.RECOVER_LOG]: recoverLog,
};

/** What this node reports about its cluster. */
export type ClusterView = Pick<
  NodeConfig,
  'clusterId' | 'nodeId' | 'nodeName' | 'address' | 'zone' | 'version' | 'segmentBytes'
>;

/** The catalog of one node never changes its leader. */
const CATALOG_TERM = 1;

/** Bytes that the folder and first segment of a new log take, roughly. */
const NEW_LOG_SIZE = 256 * 1024;

/** Runs work on the directory for a request. It resolves with what writes the answer, if that has fields; an error is the answer, too. */
export function work(
  service: NodeService, client: Client, op: Op, id: number, begin: () => Promise<((w: Writer) => void) | void>,
): void {
  const task = new ServiceTask(client, op, id, service.deadline(), null);
  client.deadlines.add(task);
  begin().then((write) => task.succeed(() => client.session.reply(id, op, write ?? null)), (error: unknown) => {
    if (error instanceof ProtocolError) return task.refuse(error);
    if (!(error instanceof DiskError)) throw error;
    const full = isShortage(error);
    const message = full ? explainCode(error.code) : `the disk failed: ${error.message}`;
    task.error(full ? ErrorCode.STORAGE_FULL : ErrorCode.INTERNAL, { message });
  });
}

function createLog(service: NodeService, client: Client, id: number, payload: Reader): void {
  const request = createLogRequest.read(payload);
  const { directory, context, cluster, policy } = service.parts;
  const { identity } = client.session;
  const restoreUid = request.restoreUid?.toString('hex');
  // An undelete is audited once both of its logs are judged.
  const isJudgedLater = restoreUid !== undefined && policy.allows(identity, 'manage', request.log);
  if (!isJudgedLater && !service.allow(client, Op.CREATE_LOG, id, request.log, 'manage')) return;
  const settings = settingsFromWish(request, cluster.segmentBytes);
  // Checked even for a restored log, which keeps its own settings (SL-LOG-50).
  if (isFault(settings)) return client.fail(id, Op.CREATE_LOG, ErrorCode.INVALID_ARGUMENT, settings);
  work(service, client, Op.CREATE_LOG, id, async () => {
    if (restoreUid !== undefined) await allowUndelete(service, identity, request.log, restoreUid);
    else requireUnreservedName(directory, request.log);
    requireRoomForLog(service);
    const { log } = restoreUid !== undefined
      ? await undelete(service, request.log, restoreUid)
      : await directory.create(request.log, { ...settings, ...newDeclaration(directory, request.log, 1) });
    context.logEvent('info', restoreUid === undefined ? 'log created' : 'log restored', { log: log.name, uid: log.uid });
    const logUid = Buffer.from(log.uid, 'hex');
    return (w) => createLogResponse.write(w, { logUid, uid: logUid });
  });
}

/** @throws ProtocolError */
export function requireRoomForLog({ parts: { context, directory } }: NodeService): void {
  if (!context.space.admits(RoomFor.SMALL_STATE, NEW_LOG_SIZE) && directory.cluster?.hasRoomElsewhere !== true) {
    const message = context.space.reason || 'the disk is nearly full';
    throw new ProtocolError(ErrorCode.STORAGE_FULL, { message, retryAfterMs: 1000 });
  }
}

function alterLog(service: NodeService, client: Client, id: number, payload: Reader): void {
  const request = alterLogRequest.read(payload);
  const place = service.findLog(client, Op.ALTER_LOG, id, request.log, request.logUid, 'manage');
  if (place === null) return;
  const change = async (): Promise<void> => {
    await service.parts.directory.alter(place, request);
    // The log may have grown since this node looked it up.
    if (!service.find(request.log, place.log.uid)?.log.settings.isGrown) return;
    const { changeTopicLogs } = await import('./topics/settings.ts');
    await changeTopicLogs(service, client.session.identity, Op.ALTER_LOG, request);
  };
  // Only a log with a key index can be compacted, so other logs are not opened for this check.
  const mayBeCompacted = place.log.settings.compressions === 1 << Compression.NONE;
  const isUnfit = mayBeCompacted && (request.retainBytes > 0 || request.retainMs === 0);
  const alter = isUnfit ? (): Promise<void> => refuseIfCompacted(service, client, place, request).then(change) : change;
  const addsCompression = request.compressions > 1 << Compression.NONE;
  work(service, client, Op.ALTER_LOG, id, addsCompression ? () => refuseWithKeyIndex(service, place).then(alter) : alter);
}

/** A node that has no replica cannot tell. The index then unpacks compressed batches, which only delays conditional appends. */
async function refuseWithKeyIndex({ parts: { opener } }: NodeService, { here }: Place): Promise<void> {
  if (here !== null) await opener.open(here);
  if (here?.replica == null || !hasKeyIndex(here.replica.state.modules)) return;
  const message = 'a log with a key index cannot accept compressed batches: disable the index first (--no-key-index)';
  throw new ProtocolError(ErrorCode.INVALID_ARGUMENT, { field: 'compressions', message });
}

/** The change is allowed if the log's leader does not respond. It cannot harm a compacted log, and status reports it. */
async function refuseIfCompacted(service: NodeService, client: Client, { log, here }: Place, { retainBytes }: SettingsChange): Promise<void> {
  const errand = new Errand(service, client.session.identity);
  const asking = errand.ask(Op.DESCRIBE_STREAM, (w) => describeStreamRequest.write(w, { log: log.name, confirm: 1 }));
  const isCompacted = await asking.then(({ payload }) => describeStreamResponse.read(payload).compact, () => here?.descriptor.isCompacted);
  errand.end();
  if (isCompacted !== true) return;
  if (retainBytes > 0) throw notWhileCompacted(log.name, 'have a size limit, which deletes current values: use --budget', 'retain_bytes');
  throw notWhileCompacted(log.name, 'keep its history forever: it must have a retention time', 'retain_ms');
}

function deleteLog(service: NodeService, client: Client, id: number, payload: Reader): void {
  const request = deleteLogRequest.read(payload);
  const place = service.findLog(client, Op.DELETE_LOG, id, request.log, request.logUid, 'manage');
  if (place === null) return;
  const message = whyUndeletable(service.parts.directory.cluster, place);
  if (message !== '') return client.fail(id, Op.DELETE_LOG, ErrorCode.LOG_STOPPED, { message });
  const refusal = refusalOfPartition(service.parts.directory, place.log, 'be deleted alone: delete the topic');
  if (refusal !== null) return client.refuse(id, Op.DELETE_LOG, refusal);
  const deleteTopic = async (): Promise<void> => (await import('./topics/removal.ts')).deleteTopic(service, place.log);
  const isHead = place.log.settings.partitionCount !== undefined;
  work(service, client, Op.DELETE_LOG, id, isHead ? deleteTopic : () => deletePlainLog(service, place));
}

/** Also deletes the partitions that the log has gained since this node looked it up. */
async function deletePlainLog({ parts: { directory } }: NodeService, place: Place): Promise<void> {
  const { name } = place.log;
  const findSecond = (): LogFacts | undefined => directory.find(partitionName(name, 1))?.log;
  const wasFree = findSecond() === undefined;
  await directory.delete(place);
  const settings = findSecond()?.settings;
  if (!wasFree || settings?.partition !== 1 || directory.find(name) !== null) return;
  await (await import('./topics/removal.ts')).deleteAddedPartitions(directory, { ...place.log, settings }, 0);
}

function describeLog(service: NodeService, client: Client, id: number, payload: Reader): void {
  const request = describeLogRequest.read(payload);
  const here = service.findHere(client, Op.DESCRIBE_LOG, id, request.log, request.logUid, 'describe');
  if (here === null) return;
  const answer = (): void => answerDescribe(service, client, id, request, here);
  if (request.current === true && service.parts.directory.cluster !== null) {
    confirmDescription({ service, client, id, request, here }, answer);
  } else answer();
}

function answerDescribe(service: NodeService, client: Client, id: number, request: DescribeRequest, here: LogSlot): void {
  const known = request.logUid !== undefined;
  work(service, client, Op.DESCRIBE_LOG, id, async () => {
    await service.parts.opener.makeKnown([here]);
    if (here.ended !== null) throw new ProtocolError(here.ended.code);
    // The directory has new settings before the replica.
    const log = service.find(request.log, here.uid)?.log ?? here.descriptor;
    const info = infoOf(service, log, here);
    const uid = known ? undefined : info.logUid;
    return (w) => describeLogResponse.write(w, { ...info, uid, partitions: log.settings.partitionCount });
  });
}

function listLogs(service: NodeService, client: Client, id: number, payload: Reader): void {
  const { prefix, trash } = listLogsRequest.read(payload);
  const { directory, opener, policy } = service.parts;
  const { identity } = client.session;
  const answer = { codec: logInfo, write: (w: Writer, infos: LogInfo[]) => listLogsResponse.write(w, { logs: infos }, NO_GREASE) };
  if (trash === true) {
    const isVisible = (log: DeletedLog): boolean => policy.allows(identity, 'manage', permissionNameOfLog(log));
    const begin = (): DeletedLog[] => directory.listDeleted(prefix).filter(isVisible);
    return new Listing(client, Op.LIST_LOGS, id, service.deadline(), { begin, element: trashInfo, ...answer }).advance();
  }
  const told = new Map<string, LogInfo>();
  new Listing(client, Op.LIST_LOGS, id, service.deadline(), {
    begin: () => directory.size < 0 ? ErrorCode.NO_LEADER : directory.list(prefix).filter(({ log }) => policy.allows(identity, 'describe', log.name)),
    prepare: (places) => {
      const opening = opener.makeKnown(places.flatMap(({ here }) => here ?? []));
      const others = places.filter((place) => service.forwarder.mustPass(Op.DESCRIBE_LOG, place));
      return others.length === 0 ? opening : describeElsewhere(new Errand(service, identity), others, told).then(() => opening ?? undefined);
    },
    element: (place) => {
      const { log, here } = place;
      if (here?.ended?.code === ErrorCode.LOG_NOT_FOUND) return null;
      // No figures are better than those of half a copy.
      return told.get(log.name) ?? infoOf(service, log, service.forwarder.mustPass(Op.DESCRIBE_LOG, place) ? null : here);
    },
    ...answer,
  }).advance();
}

/** Asks other nodes about logs, and notes the answers by name. A log for which nobody answers is left out. */
async function describeElsewhere(errand: Errand, places: readonly Place[], told: Map<string, LogInfo>): Promise<void> {
  await Promise.allSettled(places.map(async ({ log: { name } }) => {
    const { payload } = await errand.ask(Op.DESCRIBE_LOG, (w) => describeLogRequest.write(w, { log: name }));
    told.set(name, describeLogResponse.read(payload));
  }));
  errand.end();
}

const NO_FIGURES: LogFigures = { logStart: 0, committedEnd: 0, fence: 0, bytes: 0, term: 1 };

function infoOf(service: NodeService, log: LogFacts, here: Place['here']): LogInfo {
  const { nodeName } = service.parts.cluster;
  const stored = here?.replica != null ? here.replica.figures : (here?.figures ?? NO_FIGURES);
  // The records of a grown log count for its partition 0.
  const figures = log.settings.isGrown ? { ...NO_FIGURES, term: stored.term } : stored;
  const { cluster } = service.parts.directory;
  if (cluster !== null) return { ...info(log, figures), ...cluster.rolesOf({ log, here }) };
  return { ...info(log, figures), leader: nodeName, replicas: [{ node: nodeName, role: Role.VOTER }] };
}

/** In the trash `created` is the time of the deletion. */
function trashInfo(entry: DeletedLog): LogInfo {
  return { ...info(entry, entry.figures ?? NO_FIGURES), created: entry.deletedMs!, leader: '', replicas: [] };
}

function info({ name, uid, createdMs, settings }: LogFacts, figures: LogFigures): Omit<LogInfo, 'leader' | 'replicas'> {
  const { logStart, committedEnd, fence, bytes, term } = figures;
  return {
    log: name, logUid: Buffer.from(uid, 'hex'), logStart, committedEnd, fence, bytes, created: createdMs,
    term: Math.max(1, term), ...settings, replication: replicationOf(settings),
  };
}

function describeCluster(service: NodeService, client: Client, id: number, payload: Reader): void {
  describeClusterRequest.read(payload);
  if (!service.allow(client, Op.DESCRIBE_CLUSTER, id, '', 'describe')) return;
  const { clusterId, nodeId, nodeName, address, zone, version } = service.parts.cluster;
  const { cluster } = service.parts.directory;
  const self = { node: nodeName, nodeId, address, state: NodeState.ALIVE, role: Role.VOTER, zone, version };
  const answer = { clusterId, ...(cluster?.describe() ?? { term: CATALOG_TERM, catalogLeader: nodeName, nodes: [self] }) };
  client.session.reply(id, Op.DESCRIBE_CLUSTER, (w) => describeClusterResponse.write(w, answer));
}

/** A single node leads all logs already. */
function transferLeader(service: NodeService, client: Client, id: number, payload: Reader): void {
  const { log: name, node, logUid } = transferLeaderRequest.read(payload);
  const { nodeName } = service.parts.cluster;
  const { cluster } = service.parts.directory;
  service.withLog(client, Op.TRANSFER_LEADER, id, name, logUid, 'admin', (log) => {
    if (cluster !== null) {
      return work(service, client, Op.TRANSFER_LEADER, id, async () => {
        const leader = await cluster.transfer(log, node);
        return (w) => transferLeaderResponse.write(w, { leader, term: log.group.term });
      });
    }
    if (node !== '' && node !== nodeName) {
      return client.fail(id, Op.TRANSFER_LEADER, ErrorCode.INVALID_ARGUMENT, { field: 'node', message: 'no such voter' });
    }
    const answer = { leader: nodeName, term: log.group.term };
    client.session.reply(id, Op.TRANSFER_LEADER, (w) => transferLeaderResponse.write(w, answer));
  });
}

function upgradeCluster(service: NodeService, client: Client, id: number, payload: Reader): void {
  const { version } = upgradeClusterRequest.read(payload);
  if (!service.allow(client, Op.UPGRADE_CLUSTER, id, '', 'admin')) return;
  work(service, client, Op.UPGRADE_CLUSTER, id, () => service.parts.directory.activeVersion.raise(version));
}

function abandonLog(service: NodeService, client: Client, id: number, payload: Reader): void {
  const request = deleteLogRequest.read(payload);
  const place = service.findLog(client, Op.ABANDON_LOG, id, request.log, request.logUid, 'admin');
  if (place === null) return;
  const { directory } = service.parts;
  if (directory.cluster?.hasLivingVoter(place.log.uid) ?? true) {
    return client.fail(id, Op.ABANDON_LOG, ErrorCode.INVALID_ARGUMENT, { field: 'log', message: 'a living node has a copy of it' });
  }
  const head = grownHeadOf(directory, place.log.name);
  work(service, client, Op.ABANDON_LOG, id, async () => {
    await directory.delete(head ?? place, true);
    if (head !== null) await (await import('./topics/settings.ts')).restoreHeadSettings(service, head.log.name);
  });
}

function recoverLog(service: NodeService, client: Client, id: number, payload: Reader): void {
  const { log, preview } = recoverLogRequest.read(payload);
  // A hidden log belongs to the cluster.
  const scope = log.startsWith('$') ? '' : log;
  // The audit log must not show a permitted preview as a recovery.
  const isPermittedPreview = preview === true && service.parts.policy.allows(client.session.identity, 'admin', scope);
  if (!isPermittedPreview && !service.allow(client, Op.RECOVER_LOG, id, scope, 'admin')) return;
  const { cluster } = service.parts.directory;
  if (cluster === null) {
    const message = 'a single node has no other replica to recover from: see "sidelog verify --accept-loss"';
    return client.fail(id, Op.RECOVER_LOG, ErrorCode.INVALID_ARGUMENT, { field: 'log', message });
  }
  work(service, client, Op.RECOVER_LOG, id, async () => {
    if (preview === true) {
      const found = await cluster.recovery.preview(log);
      return (w) => recoveryPreviewResponse.write(w, found);
    }
    const head = grownHeadOf(service.parts.directory, log);
    const recovered = await cluster.recover(log);
    if (head !== null) await (await import('./topics/settings.ts')).restoreHeadSettings(service, head.log.name);
    return (w) => recoverLogResponse.write(w, recovered);
  });
}

function removeNode(service: NodeService, client: Client, id: number, payload: Reader): void {
  const { node, flags } = removeNodeRequest.read(payload);
  if (!service.allow(client, Op.REMOVE_NODE, id, '', 'admin')) return;
  const { cluster } = service.parts.directory;
  if (cluster !== null) {
    return work(service, client, Op.REMOVE_NODE, id, () => cluster.remove(node, (flags & REMOVE_NODE_FORCE) !== 0));
  }
  const alone = node === service.parts.cluster.nodeName;
  const message = alone ? 'it is the only node of its cluster' : 'no node has this name';
  client.fail(id, Op.REMOVE_NODE, ErrorCode.INVALID_ARGUMENT, { field: 'node', message });
}

// How commands about logs change the catalog, and when they are refused.
//
//   createLog → founding → live → deleting → deleted → gone → (forgotten, once nobody has files of it)
//                  └ withdraw → gone (or deleted, if it was being restored)
import { alteredSettings, asFirstPartition, isFault, SEGMENT_BYTES_DEFAULT } from '../replica/settings.ts';
import type { LogSettings } from '../replica/settings.ts';
import { ErrorCode, optionsOf } from '../wire/errors.ts';
import { tooManyLogs } from '../wire/log-rules.ts';
import { COMPRESSIONS_DEFAULT, Durability } from '../wire/ops.ts';
import { nameTakenError, partitionName } from '../wire/partitions.ts';
import type { Catalog } from './catalog.ts';
import { done, outdated, refuse } from './commands.ts';
import type { Anew, Commands, MemberWish, Outcome, Refusal } from './commands.ts';
import { firstMembers, holdersOf, isOnlyVoter, withMembers, withoutHolders } from './members.ts';
import { countReplicas, isFull } from './placement.ts';
import { holdsName, takesReplicas } from './types.ts';
import type { CatalogLog, Deletion, Id, LogPhase, Member } from './types.ts';

/** Of `$cluster`. */
export const OWN_SETTINGS: LogSettings = {
  durability: Durability.FSYNC, intervalMs: 0, replication: 0, retainBytes: 0, retainMs: 0, segmentBytes: SEGMENT_BYTES_DEFAULT,
  compressions: COMPRESSIONS_DEFAULT,
};

type NewLog = Pick<CatalogLog, 'uid' | 'name' | 'settings' | 'members'> & Partial<CatalogLog>;

export function newLog(log: NewLog, phase: LogPhase, index: number, timeMs: number): CatalogLog {
  const { uid, name, settings, members } = log;
  const nextReplicaId = Math.max(...members.map(({ replicaId }) => replicaId)) + 1;
  const voters = members.filter(({ votes }) => votes).map(({ replicaId }) => replicaId);
  return {
    uid, name, createdMs: log.createdMs ?? timeMs, settings, phase, generation: index, members, nextReplicaId, former: [],
    configured: { index: 0, voters }, isForced: false,
    askedAs: log.askedAs ?? uid, attempt: log.attempt ?? 0, source: log.source ?? null, deletion: log.deletion ?? null,
  };
}

export function adopt(catalog: Catalog, command: Commands['adopt'], index: number): Outcome {
  if (!catalog.isAdopting) return done();
  for (const { uid, name, createdMs, settings, replicaId, deletion } of command.logs) {
    // A part may come twice, when its sender did not hear the answer.
    if (catalog.logs.has(uid)) continue;
    const members: Member[] = [{ replicaId, nodeId: command.nodeId, votes: true }];
    const ended = deletion === null ? null : { ...deletion, sealedBy: [replicaId], restoredAs: null };
    catalog.putLog(newLog({ uid, name, createdMs, settings, members, deletion: ended }, ended === null ? 'live' : 'deleted', index, createdMs));
  }
  catalog.isAdopting = !command.isLast;
  return done();
}

export function createLog(catalog: Catalog, command: Commands['createLog'], index: number, timeMs: number): Outcome {
  const { uid, name, settings, members, logsMax } = command;
  const problem = faultOfNew(catalog, uid, name, logsMax) ?? faultOfMembers(catalog, members) ?? faultOfRoom(catalog, members);
  if (problem !== null) return problem;
  return done(catalog.putLog(newLog({ uid, name, settings, members: firstMembers(members) }, 'founding', index, timeMs)));
}

/** Why no log can begin under this uid and name; or the log, when the command was applied before. */
function faultOfNew(catalog: Catalog, uid: Id, name: string, logsMax: number): Outcome | null {
  if (catalog.isAdopting) return outdated('its first node is still entering its logs');
  const holder = catalog.named(name);
  if (holder !== null && holder.askedAs === uid) return done(holder);
  if (holder !== null) return refuse(ErrorCode.LOG_EXISTS, { logUid: Buffer.from(holder.uid, 'hex') });
  if (catalog.logs.has(uid)) return refuse(ErrorCode.INVALID_ARGUMENT, { field: 'log_uid', message: 'there was a log with this uid' });
  if (catalog.namesTaken >= logsMax) return refuse(ErrorCode.INVALID_ARGUMENT, tooManyLogs(logsMax - catalog.exemptNames));
  return null;
}

/** Why these nodes cannot keep another log open. One of a single copy is closed when files get scarce. */
function faultOfRoom(catalog: Catalog, members: readonly MemberWish[]): Outcome | null {
  if (members.length === 1) return null;
  const loads = countReplicas(catalog);
  const full = members.flatMap(({ nodeId }) => catalog.nodes.get(nodeId) ?? []).find((node) => isFull(node, loads));
  if (full === undefined) return null;
  const message = `${full.name} may open too few files for another log: start it with a higher ulimit -n, or delete a log`;
  return refuse(ErrorCode.INVALID_ARGUMENT, { field: 'log', limit: full.replicasMax!, message });
}

/** Why these nodes cannot get replicas; those that have one already may keep it. */
function faultOfMembers(catalog: Catalog, members: readonly MemberWish[]): Refusal | null {
  if (!members.some(({ votes }) => votes)) return outdated('no node is left that could vote');
  if (new Set(members.map(({ nodeId }) => nodeId)).size !== members.length) return outdated('a node would have two replicas');
  const wrong = members.find(({ nodeId, replicaId }) => replicaId === 0 && !takesReplicas(catalog.nodes.get(nodeId)));
  return wrong === undefined ? null : outdated(`node ${catalog.nodes.get(wrong.nodeId)?.name ?? wrong.nodeId} takes no replicas`);
}

export function live(catalog: Catalog, { uid }: Commands['live']): Outcome {
  const log = catalog.logs.get(uid);
  if (log === undefined || log.phase === 'gone' || log.phase === 'deleted') return notFound();
  return done(log.phase === 'founding' ? catalog.putLog({ ...log, phase: 'live' }) : log);
}

export function withdraw(catalog: Catalog, { uid, anew }: Commands['withdraw'], index: number, timeMs: number): Outcome {
  const log = catalog.logs.get(uid);
  if (log?.phase !== 'founding') return outdated('the log is not being founded');
  const problem = anew === null ? null : faultOfAnew(catalog, log, anew);
  if (problem !== null) return problem;
  endFounding(catalog, log, timeMs);
  if (anew === null) return done();
  const { name, settings, createdMs, askedAs } = log;
  const members = firstMembers(anew.members);
  const source = log.source === null ? null : { uid: log.source.uid, replicaId: anew.sourceReplicaId };
  if (source !== null) noteRestored(catalog, source.uid, anew.uid);
  return done(
    catalog.putLog(newLog({ uid: anew.uid, name, settings, createdMs, askedAs, members, source, attempt: log.attempt + 1 }, 'founding', index, timeMs)),
  );
}

function faultOfAnew(catalog: Catalog, { source }: CatalogLog, anew: Anew): Refusal | null {
  if (catalog.logs.has(anew.uid)) return outdated('there was a log with this uid');
  if (source !== null && !canRestore(catalog.logs.get(source.uid), anew.sourceReplicaId)) return outdated('that replica cannot be restored');
  return faultOfMembers(catalog, anew.members);
}

/** A founding that ends acked nothing. But what was being restored goes back to the trash, for it may be the only copy. */
function endFounding(catalog: Catalog, log: CatalogLog, timeMs: number): void {
  if (log.source === null) {
    putEnded(catalog, { ...log, phase: 'gone' });
    return;
  }
  const deletion = catalog.logs.get(log.source.uid)?.deletion ?? { keepMs: KEEP_MS_UNKNOWN, figures: null };
  const sealedBy = log.members.map(({ replicaId }) => replicaId);
  putEnded(catalog, { ...log, phase: 'deleted', deletion: { ...deletion, deletedMs: timeMs, sealedBy, restoredAs: null } });
  noteRestored(catalog, log.source.uid, null);
}

/** Where nobody says for how long a deleted log is kept: a week. */
export const KEEP_MS_UNKNOWN = 7 * 24 * 3600 * 1000;

function noteRestored(catalog: Catalog, uid: Id, restoredAs: Id | null): void {
  const log = catalog.logs.get(uid);
  if (log?.phase === 'deleted') catalog.putLog({ ...log, deletion: { ...log.deletion!, restoredAs } });
}

export function alterLog(catalog: Catalog, { uid, change }: Commands['alterLog']): Outcome {
  const log = inUse(catalog, uid);
  if (log?.phase !== 'live') return notFound();
  const settings = alteredSettings(log.settings, change);
  if (isFault(settings)) return refuse(ErrorCode.INVALID_ARGUMENT, settings);
  return faultOfSecondName(catalog, { ...log, settings }) ?? done(catalog.putLog({ ...log, settings }));
}

/** A grown log also needs the name of its partition 0. */
function faultOfSecondName(catalog: Catalog, { uid, name, settings }: CatalogLog): Refusal | null {
  const holder = settings.isGrown ? catalog.named(partitionName(name, 0)) : null;
  if (holder === null || holder.uid === uid) return null;
  return refuse(ErrorCode.INVALID_ARGUMENT, optionsOf(nameTakenError(holder.name)));
}

export function deleteLog(catalog: Catalog, { uid, force, keepMs }: Commands['deleteLog'], timeMs: number): Outcome {
  const known = catalog.logs.get(uid);
  // Whoever did not hear the answer asks again.
  if (known?.deletion != null) return done(known);
  const log = inUse(catalog, uid);
  if (log === null) return notFound();
  if (!force) return done(log.phase === 'deleting' ? log : catalog.putLog({ ...log, phase: 'deleting' }));
  // The log that it was restored from may have the only whole copies now.
  const origin = [...catalog.logs.values()].find(({ deletion }) => deletion?.restoredAs === uid);
  if (origin !== undefined) noteRestored(catalog, origin.uid, null);
  return done(end(catalog, log, { keepMs, figures: null, sealedBy: [] }, timeMs));
}

export function sealed(catalog: Catalog, { uid, sealedBy, figures, keepMs }: Commands['sealed'], timeMs: number): Outcome {
  const log = catalog.logs.get(uid);
  if (log === undefined) return notFound();
  if (log.phase === 'deleted' || log.phase === 'gone') return done(log);
  if (log.phase !== 'deleting') return outdated('the log is not being deleted');
  return done(end(catalog, log, { keepMs, figures, sealedBy }, timeMs));
}

type End = Pick<Deletion, 'keepMs' | 'figures' | 'sealedBy'>;

function end(catalog: Catalog, log: CatalogLog, how: End, timeMs: number): CatalogLog {
  const { keepMs, figures, sealedBy } = how;
  const phase = keepMs === 0 ? 'gone' : 'deleted';
  return putEnded(catalog, { ...log, phase, deletion: { deletedMs: timeMs, keepMs, figures, sealedBy, restoredAs: null } });
}

/** Stores a log that has ended. Nobody will tell what became of its files on removed nodes, so these hold nothing. */
function putEnded(catalog: Catalog, log: CatalogLog): CatalogLog {
  const ended = withoutHolders(log, ({ nodeId }) => catalog.nodes.get(nodeId)?.standing === 'removed');
  keepHolders(catalog, ended);
  return ended;
}

export function purge(catalog: Catalog, { uid }: Commands['purge']): Outcome {
  const log = catalog.logs.get(uid);
  if (log?.phase !== 'deleted') return notFound();
  if (catalog.logs.get(log.deletion!.restoredAs ?? '')?.phase === 'founding') return outdated('the log is being restored');
  return done(putEnded(catalog, { ...log, phase: 'gone' }));
}

export function filesGone(catalog: Catalog, { replicas }: Commands['filesGone']): Outcome {
  for (const { uid, replicaId } of replicas) {
    const log = catalog.logs.get(uid);
    if (log !== undefined) keepHolders(catalog, withoutHolders(log, (holder) => holder.replicaId === replicaId));
  }
  return done();
}

/** Stores a log that lost holders, or forgets it when there are none left. */
export function keepHolders(catalog: Catalog, log: CatalogLog): void {
  // Also when it is forgotten, its name is free.
  catalog.putLog(log);
  if (holdersOf(log).length === 0) catalog.dropLog(log.uid);
}

export function undelete(catalog: Catalog, command: Commands['undelete'], index: number, timeMs: number): Outcome {
  const { uid, newUid, name, replicaId, logsMax } = command;
  const problem = faultOfNew(catalog, newUid, name, logsMax);
  if (problem !== null) return problem;
  const deleted = catalog.logs.get(uid);
  if (deleted?.phase !== 'deleted' || deleted.deletion!.restoredAs !== null) return notFound();
  if (!canRestore(deleted, replicaId)) return outdated('that replica cannot be restored');
  const { nodeId } = deleted.members.find((member) => member.replicaId === replicaId)!;
  if (!takesReplicas(catalog.nodes.get(nodeId))) return outdated('its node takes no replicas');
  const noRoom = faultOfRoom(catalog, deleted.members) ?? faultOfSecondName(catalog, { ...deleted, name });
  if (noRoom !== null) return noRoom;
  noteRestored(catalog, uid, newUid);
  const members = firstMembers([{ nodeId, votes: true, replicaId: 0 }]);
  return done(catalog.putLog(newLog({ uid: newUid, name, settings: deleted.settings, members, source: { uid, replicaId } }, 'founding', index, timeMs)));
}

/** One entry ends the old log and begins the new one, so no client can create another log under the name in between. */
export function recoverLog(catalog: Catalog, { uid, newUid, replicaId }: Commands['recoverLog'], index: number, timeMs: number): Outcome {
  // A retry, after the response was lost.
  if (catalog.logs.has(newUid)) return done(catalog.logs.get(newUid));
  const log = inUse(catalog, uid);
  if (log === null) return notFound();
  if (log.phase === 'deleting') return deleteLog(catalog, { uid, force: true, keepMs: KEEP_MS_UNKNOWN }, timeMs);
  const source = holdersOf(log).find((holder) => holder.replicaId === replicaId);
  if (replicaId !== 0 && (source === undefined || catalog.nodes.get(source.nodeId)?.standing === 'removed')) {
    return refuse(ErrorCode.INVALID_ARGUMENT, { field: 'log', message: 'its replicas have changed: run the command again' });
  }
  const restoredAs = source === undefined ? null : newUid;
  const deletion = { deletedMs: timeMs, keepMs: KEEP_MS_UNKNOWN, figures: null, sealedBy: [], restoredAs, isRecovered: true } as const;
  putEnded(catalog, { ...log, phase: source === undefined ? 'gone' : 'deleted', deletion });
  if (source === undefined) return done();
  const { name, settings, createdMs } = log;
  const members = firstMembers([{ nodeId: source.nodeId, votes: true, replicaId: 0 }]);
  const successor = { uid: newUid, name, settings, createdMs, members, source: { uid, replicaId } };
  return done(catalog.putLog(newLog(successor, 'founding', index, timeMs)));
}

/** One entry does both, so that no client can create a plain log under the topic's name in between. */
export function replaceHead(
  catalog: Catalog, command: Commands['replaceHead'], index: number, timeMs: number,
): Outcome {
  const { uid, newUid, members, isRecovered, keepMs } = command;
  const log = catalog.logs.get(uid);
  if (log?.phase !== 'live' || catalog.logs.has(newUid)) return outdated('the log has already ended');
  const problem = faultOfMembers(catalog, members);
  if (problem !== null) return problem;
  // The trash gets an ordinary partition, which can be undeleted into its topic if a node returns.
  catalog.putLog(asFirstPartition(log));
  const origin = [...catalog.logs.values()].find(({ deletion }) => deletion?.restoredAs === uid);
  if (origin?.settings.isGrown) catalog.putLog(asFirstPartition(origin));
  if (isRecovered) recoverLog(catalog, { uid, newUid, replicaId: 0 }, index, timeMs);
  else deleteLog(catalog, { uid, force: true, keepMs }, timeMs);
  const { isGrown, ...settings } = log.settings;
  const head = { uid: newUid, name: log.name, createdMs: log.createdMs, settings, members: firstMembers(members) };
  return done(catalog.putLog(newLog(head, 'founding', index, timeMs)));
}

/** True when that replica holds all that was acked; of a log deleted by force nobody knows, so any may be chosen. */
export function canRestore(log: CatalogLog | undefined, replicaId: number): boolean {
  if (log?.phase !== 'deleted' || log.deletion!.isRecovered) return false;
  const { sealedBy } = log.deletion!;
  return log.members.some((member) => member.replicaId === replicaId) && (sealedBy.length === 0 || sealedBy.includes(replicaId));
}

/** The replicas from which a deleted log can come back. A full disk or a removed node may have taken them all. */
export function sourcesOf(log: CatalogLog | undefined): Member[] {
  return log?.members.filter(({ replicaId }) => canRestore(log, replicaId)) ?? [];
}

export function renew(catalog: Catalog, { uid, replicaId }: Commands['renew'], index: number): Outcome {
  const log = catalog.logs.get(uid);
  if (log === undefined || (log.phase !== 'live' && log.phase !== 'deleting')) return notFound();
  const lost = log.members.find((member) => member.replicaId === replicaId);
  if (lost === undefined) return done(log);
  if (isOnlyVoter(log, lost.nodeId)) return outdated('no other replica has a vote');
  const others: MemberWish[] = log.members.filter((member) => member !== lost);
  return done(catalog.putLog(withMembers(log, [...others, { ...lost, replicaId: 0 }], index)));
}

export function configured(catalog: Catalog, { uid, index, voters }: Commands['configured']): Outcome {
  const log = catalog.logs.get(uid);
  if (log === undefined) return notFound();
  return done(index > log.configured.index ? catalog.putLog({ ...log, configured: { index, voters } }) : log);
}

export function setMembers(catalog: Catalog, command: Commands['setMembers'], index: number): Outcome {
  const log = catalog.logs.get(command.uid);
  if (log?.phase !== 'live') return notFound();
  if (log.generation !== command.generation) return outdated('other replicas are wished for this log');
  const isThere = ({ replicaId, nodeId }: MemberWish): boolean =>
    replicaId === 0 || log.members.some((member) => member.replicaId === replicaId && member.nodeId === nodeId);
  if (!command.members.every(isThere)) return outdated('a replica is no member');
  return faultOfMembers(catalog, command.members) ?? done(catalog.putLog(withMembers(log, command.members, index, command.force)));
}

/** A log that a client may change: not `$cluster`, and not one that is still being founded. */
function inUse(catalog: Catalog, uid: Id): CatalogLog | null {
  const log = catalog.logs.get(uid);
  return log !== undefined && uid !== catalog.logUid && holdsName(log) && log.phase !== 'founding' ? log : null;
}

function notFound(): Refusal {
  return refuse(ErrorCode.LOG_NOT_FOUND);
}

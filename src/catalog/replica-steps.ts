// What a node does with its own replicas, as the catalog says: make them, give them up, say that their files are gone.
//
// Absence proves nothing: a replica of a log that the catalog does not know is left alone. Files go only when the log is
// deleted, or when a committed configuration proves that the replica does not count (`isOut`, I15).
import { isDeepStrictEqual } from 'node:util';
import type { GroupMember, LogSettings } from '../replica/settings.ts';
import type { Catalog } from './catalog.ts';
import type { Command } from './commands.ts';
import { KEEP_MS_UNKNOWN } from './log-rules.ts';
import { isChanging, isOnlyVoter, memberOn } from './members.ts';
import type { CatalogLog, Id, Member } from './types.ts';

/** A replica as this node has it. */
export interface LocalReplica {
  readonly replicaId: number;
  readonly settings: LogSettings;
  /** `lost`: it does not know its promises, or its folder is missing. */
  readonly state: 'here' | 'lost' | 'trash';
}

export type ReplicaStep =
  /** Begin the log together with the other founders. */
  | { readonly kind: 'found'; readonly log: CatalogLog; readonly replicaId: number; readonly founders: readonly GroupMember[] }
  /** Make an empty replica that the leader will catch up. */
  | { readonly kind: 'join'; readonly log: CatalogLog; readonly replicaId: number }
  /** Make the log of the replica `log.source` in the trash here. If that is certainly gone, propose `withdraw`. */
  | { readonly kind: 'restore'; readonly log: CatalogLog; readonly replicaId: number }
  | { readonly kind: 'alter'; readonly log: CatalogLog }
  /** Ask the log's leader whether the replica `isOut`; if it is, move its folder to the trash. It is no deleted log there. */
  | { readonly kind: 'leave'; readonly log: CatalogLog; readonly replicaId: number; readonly generation: number }
  /** The log is deleted: move it to the trash. */
  | { readonly kind: 'bury'; readonly log: CatalogLog; readonly replicaId: number }
  /** The log was recovered: move it to `set-aside/`, or to the trash if the new log is restored from it. */
  | { readonly kind: 'setAside'; readonly log: CatalogLog; readonly replicaId: number; readonly isSource: boolean }
  /** Nobody can get the log back: remove the files, also from the trash. */
  | { readonly kind: 'remove'; readonly log: CatalogLog; readonly replicaId: number }
  /** Propose this. */
  | { readonly kind: 'tell'; readonly command: Command };

/** These may found a log a second time, or bring a removed one back, when the catalog here is old. */
const MADE: ReadonlySet<ReplicaStep['kind']> = new Set(['found', 'join', 'restore']);

/**
 * True when the step may be done only after a confirmed read of the catalog: compute the steps anew then, and do those
 * that are still among them.
 */
export function needsConfirmation({ kind }: ReplicaStep): boolean {
  return MADE.has(kind);
}

/** Replicas that one command names, so that it fits an entry. */
const TOLD_MAX = 1000;

/**
 * What is to be done here now. A new replica of `$cluster` is no wish of the catalog: its node asks for it. `find` gives the replica in `logs/`; when there is none, the one in
 * the trash. Only `logs` are looked at.
 */
export function replicaSteps(
  catalog: Catalog,
  nodeId: Id,
  find: (uid: Id) => LocalReplica | null,
  logs: Iterable<CatalogLog> = catalog.logs.values(),
): ReplicaStep[] {
  const steps: ReplicaStep[] = [];
  const gone: { uid: Id; replicaId: number }[] = [];
  for (const log of logs) {
    const mine = memberOn(log, nodeId);
    const former = log.former.filter((one) => one.nodeId === nodeId);
    if (mine === null && former.length === 0) continue;
    const local = find(log.uid);
    const isOver = log.phase === 'deleted' || log.phase === 'gone';
    for (const { replicaId } of isOver && mine !== null ? [...former, mine] : former) {
      if (!hasFiles(log, local, replicaId) && !isSource(catalog, log, replicaId)) gone.push({ uid: log.uid, replicaId });
    }
    if (log.uid === catalog.logUid) continue;
    // The source of a restore must reach the trash first.
    if (log.phase === 'founding' && catalog.logs.has(log.source?.uid ?? '') && (find(log.source!.uid)?.state ?? 'trash') !== 'trash') continue;
    const step = isOver ? endStep(catalog, log, local) : (leaveStep(log, local, former) ?? (mine === null ? null : memberStep(log, mine, local)));
    if (step !== null) steps.push(step);
  }
  if (gone.length > 0) steps.push({ kind: 'tell', command: { kind: 'filesGone', replicas: gone.slice(0, TOLD_MAX) } });
  return steps;
}

/** A replica that moved away is done with once it is in the trash; one of a deleted log when it has left that, too. */
function hasFiles(log: CatalogLog, local: LocalReplica | null, replicaId: number): boolean {
  if (local === null || local.replicaId !== replicaId) return false;
  return log.phase === 'deleted' || log.phase === 'gone' || local.state !== 'trash';
}

/**
 * The files of a replica that was given up are not needed: all wished voters have caught up. Until then they may hold the
 * last good copy of a record. Holds for good, so the catalog may be old.
 */
export function isSuperseded(log: CatalogLog | undefined, replicaId: number): boolean {
  return log?.phase === 'live' && !isChanging(log) && replicaId < log.nextReplicaId && log.members.every((member) => member.replicaId !== replicaId);
}

/** While a log is being restored from a replica, that may be in neither place, and come back if it fails. */
function isSource(catalog: Catalog, { deletion }: CatalogLog, replicaId: number): boolean {
  const restored = catalog.logs.get(deletion?.restoredAs ?? '');
  return restored?.phase === 'founding' && restored.source!.replicaId === replicaId;
}

function endStep(catalog: Catalog, log: CatalogLog, local: LocalReplica | null): ReplicaStep | null {
  if (local === null) return null;
  if (log.deletion?.isRecovered) {
    const step = { kind: 'setAside', log, replicaId: local.replicaId, isSource: isSource(catalog, log, local.replicaId) } as const;
    return step.isSource && local.state === 'trash' ? null : step;
  }
  if (log.phase === 'gone') return { kind: 'remove', log, replicaId: local.replicaId };
  return local.state === 'trash' ? null : { kind: 'bury', log, replicaId: local.replicaId };
}

function leaveStep(log: CatalogLog, local: LocalReplica | null, former: CatalogLog['former']): ReplicaStep | null {
  if (local === null || local.state === 'trash') return null;
  const left = former.find(({ replicaId }) => replicaId === local.replicaId);
  return left === undefined ? null : { kind: 'leave', log, replicaId: left.replicaId, generation: left.generation };
}

function memberStep(log: CatalogLog, mine: Member, local: LocalReplica | null): ReplicaStep | null {
  const { replicaId, nodeId } = mine;
  if (local !== null && local.state !== 'trash') {
    // A folder that was absent for a while may return after the catalog has forgotten its replica.
    if (local.replicaId < replicaId) return { kind: 'leave', log, replicaId: local.replicaId, generation: log.generation };
    if (local.replicaId !== replicaId) return null;
    if (local.state === 'lost') return isOnlyVoter(log, nodeId) ? onlyCopyStep(log) : { kind: 'tell', command: { kind: 'renew', uid: log.uid, replicaId } };
    return isSame(local.settings, log.settings) ? null : { kind: 'alter', log };
  }
  if (log.phase === 'founding') {
    if (!mine.votes) return null;
    if (log.source !== null) return { kind: 'restore', log, replicaId };
    const founders = log.members.filter(({ votes }) => votes).map((one) => ({ replicaId: one.replicaId, nodeId: one.nodeId }));
    return { kind: 'found', log, replicaId, founders };
  }
  // An empty replica with the only vote would lead an empty log.
  return isOnlyVoter(log, nodeId) && log.configured.voters.includes(replicaId) ? onlyCopyStep(log) : { kind: 'join', log, replicaId };
}

/** The only copy is not given up: what is left of it may be all that there is. But nobody can seal it for a deletion. */
function onlyCopyStep({ uid, phase }: CatalogLog): ReplicaStep | null {
  return phase === 'deleting' ? { kind: 'tell', command: { kind: 'deleteLog', uid, force: true, keepMs: KEEP_MS_UNKNOWN } } : null;
}

export function isSame(a: LogSettings, b: LogSettings): boolean {
  return (Object.keys(b) as (keyof LogSettings)[]).every((key) => a[key] === b[key] || isDeepStrictEqual(a[key], b[key]));
}

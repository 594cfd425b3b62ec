// Backs up the logs of a data directory. In a cluster, it then compares the copies with each other (gaps.ts), and
// copies lagging replicas again until they have caught up. It reads only files, so it learns from `sync.json`
// whether the node is in sync (sync-check.ts).
//
// Invariant: without a fault or a warning, each record that a copy has handed off is in the copy of its target,
// unless that target was deleted, and the progress of each consumer is older than the end of every other copy.
import type { Catalog } from '../../catalog/catalog.ts';
import { CLUSTER_LOG } from '../../catalog/types.ts';
import { JournalOverlay } from '../../segment/write-journal/overlay.ts';
import { hasKnownNodes } from '../cluster/renewal.ts';
import { LogFiles } from '../logs/files.ts';
import type { GapKind } from './copies.ts';
import { type CopiedLog, type CopyPorts, LogCopier, nameOf } from './copy-logs.ts';
import { GapCloser, readCatalog } from './gap-closer.ts';
import { type BackupPorts, Patience } from './patience.ts';
import { awaitSync, identityOf, retirementOf } from './sync-check.ts';

export interface Backup {
  readonly ofCluster: boolean;
  /** The node's copy of the catalog, or null if it has none that can be read. */
  readonly catalog: Catalog | null;
  /** The index of that catalog's last entry, or 0. */
  readonly catalogIndex: number;
  readonly logs: CopiedLog[];
  /** One message for each log that is missing, damaged or behind. */
  readonly faults: string[];
  /** The uids of the logs whose copies are damaged or missing. */
  readonly damagedUids: string[];
  /** Whether some logs have no replica on this node. */
  readonly isPartial: boolean;
  /** False if a copy may have progress whose output another copy lacks. */
  readonly isOrdered: boolean;
  /** Why the node may lack acknowledged records although its copies are consistent, or ''. */
  readonly staleness: string;
  /** One message for each check that was not possible. */
  readonly warnings: string[];
}

/** Rejects with DiskError. */
export async function backUp(given: BackupPorts): Promise<Backup> {
  const ports = { ...given, source: new JournalOverlay(given.source) };
  const own = (await new LogFiles(ports.source).look()).find((found) => nameOf(found) === CLUSTER_LOG);
  const faults: string[] = [];
  const patience = new Patience(ports);
  const staleness = own === undefined ? '' : await awaitSync(ports, patience);
  // The catalog is read first, so that each log in it is older than the listing of the replicas.
  const first = own === undefined ? null : await readCatalog(ports, own, faults);
  const copier = new LogCopier(ports, own?.uid);
  await copier.copy();
  const checked = own && first && (await new GapCloser(ports, patience, copier, own, first).run());
  const disorder = checked ? checked.disorder : await copier.extendAll();
  const copied = copier.result();
  if (own === undefined) faults.push(...(await faultsWithoutCatalog(ports, copied.logs)));
  const messagesOf = (...kinds: GapKind[]): string[] => {
    const gaps = (checked?.gaps ?? []).filter(({ kind }) => kinds.includes(kind));
    return [...new Set(gaps.map(({ message }) => message))];
  };
  // A replica that lags explains the disorder too.
  const disorders = disorder === '' || messagesOf('lag').length > 0 ? [] : [disorder];
  return {
    ofCluster: own !== undefined,
    catalog: checked?.latest.catalog ?? null,
    catalogIndex: checked?.latest.facts.lastIndex ?? 0,
    logs: copied.logs,
    faults: [...faults, ...copied.faults, ...messagesOf('absent', 'lag'), ...disorders],
    damagedUids: [...copier.outcomes().failed],
    isPartial: messagesOf('absent').length > 0,
    isOrdered: checked?.isOrdered ?? disorder === '',
    staleness: (await retirementOf(ports.source)) || staleness,
    warnings: messagesOf('doubt', 'unchecked'),
  };
}

/** Only a single node has no catalog. Any other node cannot tell which logs its backup lacks. */
async function faultsWithoutCatalog(ports: CopyPorts, logs: readonly CopiedLog[]): Promise<string[]> {
  const identity = await identityOf(ports.source);
  if (identity?.fresh && logs.length === 0)
    return ['this node has not joined a cluster or created a log yet'];
  if (identity === null || !(await hasKnownNodes(ports.source, identity.clusterId))) return [];
  return [`this node's replica of log "${CLUSTER_LOG}" is missing, so other logs may be missing too`];
}

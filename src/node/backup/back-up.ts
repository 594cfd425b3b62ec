// Backs up the logs of a data directory. In a cluster, it then compares the copies with each other (gaps.ts), and
// copies lagging replicas again until they have caught up. It reads only files, so it cannot ask the server.
//
// Invariant: without a fault or a warning, each record that a copy has handed off is in the copy of its target,
// unless that target was deleted.
import type { Catalog } from '../../catalog/catalog.ts';
import { CLUSTER_LOG } from '../../catalog/types.ts';
import { DiskError } from '../../index/disk.ts';
import { JournalOverlay } from '../../segment/write-journal/overlay.ts';
import { ignoreError } from '../../wire/errors.ts';
import { hasKnownNodes } from '../cluster/renewal.ts';
import { type FoundLog, LogFiles } from '../logs/files.ts';
import { findIdentity, IdentityError, type NodeIdentity } from '../identity.ts';
import { type CatalogCopy, Copies, type Gap, type GapKind } from './copies.ts';
import { factsOf } from './copy-facts.ts';
import { ATTEMPTS, type CopiedLog, type CopyPorts, LogCopier, nameOf, tryCopy } from './copy-logs.ts';
import { findGaps } from './gaps.ts';

/** How long the backup waits for each kind of gap to close, counted from the end of its first pass. */
const WAIT_MS: Readonly<Record<GapKind, number>> = { lag: 30_000, doubt: 5_000, absent: 0, unchecked: 0 };
const PAUSE_MS_MIN = 100;
const PAUSE_MS_MAX = 2_000;
/** A busy node is often a few milliseconds behind, which is not worth a notice. */
const ROUNDS_BEFORE_NOTICE = 3;

interface BackupPorts extends CopyPorts {
  readonly monotonicMs: () => number;
  /** Called once if the backup has to wait for a replica. */
  readonly onWait?: (reason: string) => void;
}

export interface Backup {
  readonly ofCluster: boolean;
  /** The node's copy of the catalog, or null if it has none that can be read. */
  readonly catalog: Catalog | null;
  readonly logs: CopiedLog[];
  /** One message for each log that is missing, damaged or behind. */
  readonly faults: string[];
  /** One message for each check that was not possible. */
  readonly warnings: string[];
}

/** Rejects with DiskError. */
export async function backUp(given: BackupPorts): Promise<Backup> {
  const ports = { ...given, source: new JournalOverlay(given.source) };
  const own = (await new LogFiles(ports.source).look()).find((found) => nameOf(found) === CLUSTER_LOG);
  const faults: string[] = [];
  // The catalog is read first, so that each log in it is older than the listing of the replicas.
  const first = own === undefined ? null : await readCatalog(ports, own, faults);
  const copier = new LogCopier(ports, own?.uid);
  await copier.copy();
  const checked = own && first && (await closeGaps(ports, copier, own, first));
  const copied = copier.result();
  if (own === undefined) faults.push(...(await faultsWithoutCatalog(ports, copied.logs)));
  const messagesOf = (...kinds: GapKind[]): string[] => {
    const gaps = (checked?.gaps ?? []).filter(({ kind }) => kinds.includes(kind));
    return [...new Set(gaps.map(({ message }) => message))];
  };
  return {
    ofCluster: own !== undefined,
    catalog: checked?.catalog ?? null,
    logs: copied.logs,
    faults: [...faults, ...copied.faults, ...messagesOf('absent', 'lag')],
    warnings: messagesOf('doubt', 'unchecked'),
  };
}

/** Resolves with the gaps that remain, and with the latest catalog. */
async function closeGaps(
  ports: BackupPorts,
  copier: LogCopier,
  own: FoundLog,
  first: CatalogCopy,
): Promise<{ gaps: Gap[]; catalog: Catalog }> {
  const nodeId = (await identityOf(ports))?.nodeId ?? null;
  const live = [...first.catalog.logs.values()].filter(
    ({ uid, phase }) => phase === 'live' && uid !== own.uid,
  );
  const requiredUids = live.map(({ uid }) => uid);
  const beganMs = ports.monotonicMs();
  let latest = first;
  for (let round = 0; ; round++) {
    const gaps = findGaps(new Copies(copier.outcomes(), latest, nodeId), requiredUids);
    const waitedMs = ports.monotonicMs() - beganMs;
    const open = gaps.filter(({ kind }) => waitedMs < WAIT_MS[kind]);
    if (open.length === 0) return { gaps, catalog: latest.catalog };
    if (round === ROUNDS_BEFORE_NOTICE) ports.onWait?.(open[0]!.message);
    await ports.sleep(Math.min(PAUSE_MS_MIN * 2 ** round, PAUSE_MS_MAX));
    latest = (await readCatalog(ports, own, [])) ?? latest;
    await copier.copy(open.flatMap(({ uid }) => uid ?? []));
  }
}

/** Reads the catalog from a temporary copy. Resolves with null, and adds a fault, if it cannot be copied. */
async function readCatalog(ports: CopyPorts, own: FoundLog, faults: string[]): Promise<CatalogCopy | null> {
  const copy = await tryCopy(ports, own, faults, ATTEMPTS);
  await new LogFiles(ports.target).discard(own.uid);
  if (copy === null || typeof own.descriptor === 'string') return null;
  return { catalog: copy.state.machine as Catalog, facts: factsOf(own.descriptor, copy.state) };
}

/** Only a single node has no catalog. Any other node cannot tell which logs its backup lacks. */
async function faultsWithoutCatalog(ports: CopyPorts, logs: readonly CopiedLog[]): Promise<string[]> {
  const identity = await identityOf(ports);
  if (identity?.fresh && logs.length === 0)
    return ['this node has not joined a cluster or created a log yet'];
  if (identity === null || !(await hasKnownNodes(ports.source, identity.clusterId))) return [];
  return [`this node's replica of log "${CLUSTER_LOG}" is missing, so other logs may be missing too`];
}

async function identityOf({ source }: CopyPorts): Promise<NodeIdentity | null> {
  return findIdentity(source).catch(ignoreError([IdentityError, DiskError], null));
}

// The two ways in which a data directory becomes a bucket's owner: it resumes as the bucket's last writer, or
// it is filled from the bucket. Every step that can fail because of a bad bucket runs before the fence is
// written, so a failed startup does not stop the current owner.
import { ACTIVE_VERSION_MAX, ACTIVE_VERSION_MIN } from '../../../node/active-version.ts';
import { findIdentity, storeVersion, versionOf, withBallast } from '../../../node/identity.ts';
import { formatSize } from '../../../text/units.ts';
import { BadObjectError, OwnerActiveError } from '../errors.ts';
import type { Changes } from '../format/contents.ts';
import { OwnerFlag } from '../format/objects.ts';
import type { Ledger } from '../ledger.ts';
import type { LocalLog } from '../local/inventory.ts';
import { type BucketOptions, type BucketPorts, newId } from '../ports.ts';
import { type Chain, type ChainOptions, withChain, withoutFill } from '../read/chain.ts';
import { Fill } from '../read/fill.ts';
import { LocalRuns } from '../read/local-runs.ts';
import type { Requests } from '../requests.ts';
import type { LastOwned } from '../standby/marker.ts';
import { PackWriter } from '../write/pack-writer.ts';
import { type Candidate, fence } from './fence.ts';
import { readRemains, wroteRemains } from './incomplete.ts';
import { install } from './install.ts';
import { requestPauses } from './pause-request.ts';
import { isLastWriter, type LocalDirectory, refuseMismatch, refuseNewerVersion } from './standing.ts';

/**
 * How many of the directory's own writer ids `bucket.json` keeps. One is not enough, because a writer's last
 * pack may arrive after the next startup has read the bucket.
 */
const AUTHORS_KEPT = 8;
const PROGRESS_MS = 5_000;

export interface Takeover {
  readonly ports: BucketPorts;
  readonly options: BucketOptions;
  readonly requests: Requests;
  readonly local: LocalDirectory;
  /** A standby may take over only if this is still the newest upload (pack). Null for any other startup. */
  readonly afterPack: number | null;
  readonly lastOwned: LastOwned;
}

/**
 * Takes over the bucket without a download if this directory was its last writer, and otherwise resolves with
 * null. `logs` is called for each attempt, because in ack mode `disk` the node may already be running.
 * Rejects with BucketError, DiskError, or any error from the requests or the preflight.
 */
export async function resume(takeover: Takeover, logs: () => readonly LocalLog[]): Promise<Chain | null> {
  const { requests, local } = takeover;
  if (local.clusterId === null) return null;
  try {
    const result = await withChain(requests, withoutFill, async (chain) => {
      let isLast = true;
      const hasFenced = await fenceAsLastWriter(takeover, chain, logs, async () => {
        refuseMismatch(local, chain.ledger);
        isLast = await isLastWriter(local, logs(), chain.ledger);
        return isLast;
      });
      if (hasFenced) return chain;
      // The packs that show another last writer may be stray uploads that reused the numbers of deleted
      // packs. Trust them only if `confirm` succeeds. Returning null reads the bucket again.
      return isLast || !(await chain.confirm()) ? null : 'superseded';
    });
    return result === 'superseded' ? null : result;
  } catch (error) {
    if (!(error instanceof BadObjectError)) throw error;
    const chain = await readRemains(requests);
    refuseNewerVersion(chain.ledger);
    if (!(await fenceAsLastWriter(takeover, chain, logs, () => wroteRemains(local, logs(), chain))))
      throw error;
    return chain;
  }
}

/**
 * Takes over the bucket if `isLast` confirms that this directory wrote to it last. The check is repeated
 * whenever another complete upload has been read.
 */
function fenceAsLastWriter(
  takeover: Takeover,
  chain: Chain,
  logs: () => readonly LocalLog[],
  isLast: () => Promise<boolean>,
): Promise<boolean> {
  const { ports, options, local } = takeover;
  const { note } = local;
  const { ledger } = chain;
  const writer = newId(ports);
  let checkedCut = -1;
  const mayFence = async (): Promise<boolean> => {
    refuseActiveOwner(takeover, ledger);
    if (ledger.cutNumber === checkedCut) return true;
    checkedCut = ledger.cutNumber;
    if (!(await isLast())) return false;
    await options.preflight?.(
      logs().map(({ descriptor }) => descriptor),
      false,
      ifEmpty(takeover, ledger),
    );
    const own = (note.current?.authors ?? []).slice(-AUTHORS_KEPT);
    const authors = [...new Set([...(ledger.node === null ? [] : [ledger.node.author]), ...own, writer])];
    const mayStartAlone = options.ack === 'disk' && note.current?.mayStartAlone === true;
    // Releases that know no buckets refuse this version, so they cannot start on the directory without its bucket.
    await storeVersion(local.disk, ACTIVE_VERSION_MIN);
    await withBallast(local.disk, () => note.update({ authors, mayStartAlone }));
    return true;
  };
  // After a change from `disk` to `bucket`, the disk may still hold acknowledged records that the bucket lacks.
  const flags = (): number => flagsOf(options) | (ledger.node?.ack === 'disk' ? OwnerFlag.ACKS_FROM_DISK : 0);
  const uploads = logs().length > 0 && note.current?.isShipped !== true;
  return raceOwner(takeover, chain, { writer, clusterId: local.clusterId!, uploads, flags, mayFence });
}

/** Fills the directory from the bucket and writes a fence. Rejects with the same errors as `resume`. */
export async function fillAndFence(takeover: Takeover): Promise<Chain> {
  const { ports, options, requests, local, lastOwned } = takeover;
  const ownedAt = Math.max(local.note.current?.ownedAt ?? 0, lastOwned.pack);
  const localRuns = new LocalRuns(ports.disk, local.inventory.logs, ownedAt);
  let fill: Fill;
  const withFill = async (): Promise<ChainOptions> => {
    fill = await Fill.begin(ports.disk, local.inventory.logs);
    return { fill, localRuns };
  };
  const mayFence = async ({ ledger }: Chain): Promise<boolean> => {
    refuseMismatch(local, ledger);
    refuseActiveOwner(takeover, ledger);
    await options.preflight?.(
      [...ledger.logs.values()].map(({ descriptor }) => descriptor),
      true,
      ifEmpty(takeover, ledger),
    );
    return true;
  };
  const stopLogging = logProgress(ports, () => fill?.size ?? 0);
  const chain = await withChain(requests, withFill, async (read) => {
    const candidate = {
      writer: newId(ports),
      clusterId: newId(ports),
      uploads: false,
      flags: () => flagsOf(options),
      mayFence: () => mayFence(read),
    };
    return (await raceOwner(takeover, read, candidate)) ? read : null;
  }).finally(stopLogging);
  const { ledger } = chain;
  if (ledger.node?.ack === 'disk') await renewUids(takeover, chain, fill!);
  await fill!.finish(ledger);
  await local.note.update({ authors: [], mayStartAlone: false });
  await install(
    ports,
    ledger,
    Math.max(ACTIVE_VERSION_MIN, await versionToInstall(takeover, ledger)),
    lastOwned,
    fill!,
  );
  const authors = [...(ledger.node === null ? [] : [ledger.node.author]), ledger.writer];
  await local.note.update({ authors, changedAt: ledger.node?.changedAt ?? 0, ownedAt: ledger.number });
  return chain;
}

/** Writes the fence, and asks a busy owner to pause if that takes long. */
function raceOwner({ requests, options }: Takeover, chain: Chain, candidate: Candidate): Promise<boolean> {
  if (options.isPooled) return fence(requests, chain, candidate);
  const stop = requestPauses(requests.traffic, chain.ledger, options.limits.pollMs);
  return fence(requests, chain, { ...candidate, onStored: stop }).finally(stop);
}

/** Logs the size of the download periodically, until the returned function is called. */
function logProgress({ setTimer, logEvent, store }: BucketPorts, size: () => number): () => void {
  const log = (): void => {
    logEvent('info', 'downloading the bucket', { bucket: store.url, downloaded: formatSize(size()) });
    cancel = setTimer(PROGRESS_MS, log);
  };
  let cancel = setTimer(PROGRESS_MS, log);
  return () => cancel();
}

function ifEmpty({ requests }: Takeover, { number }: Ledger): Requests | undefined {
  return number === 0 ? requests : undefined;
}

function refuseActiveOwner({ afterPack }: Takeover, { number }: Ledger): void {
  if (afterPack !== null && number > afterPack)
    throw new OwnerActiveError(`another node wrote pack ${number}`);
}

function flagsOf({ ack, isPooled }: BucketOptions): number {
  return (isPooled ? 0 : OwnerFlag.ANSWERS_PROBES) | (ack === 'disk' ? OwnerFlag.ACKS_FROM_DISK : 0);
}

/**
 * Chooses the active version for a directory that is downloaded from the bucket. Existing data and pools do not
 * get the newest version, so that a deploy can be rolled back.
 */
async function versionToInstall({ ports, options }: Takeover, { node }: Ledger): Promise<number> {
  if (node !== null) return node.activeVersion;
  if (options.isPooled) return ACTIVE_VERSION_MIN;
  const identity = await findIdentity(ports.disk);
  return identity === null ? ACTIVE_VERSION_MAX : versionOf(identity);
}

/**
 * Gives every log a new uid. The previous owner may have acked offsets that never reached the bucket, and
 * those offsets will be assigned again.
 */
async function renewUids(
  { ports, requests, options }: Takeover,
  { ledger }: Chain,
  fill: Fill,
): Promise<void> {
  const renamed = [...ledger.logs.keys()].map((from) => ({ from, to: newId(ports) }));
  const changes: Changes = {
    nodeId: ledger.node!.nodeId,
    ack: options.ack,
    activeVersion: ledger.node!.activeVersion,
    removed: [],
    renamed,
    logs: [],
  };
  const writer = new PackWriter(requests, ledger);
  writer.beginCut();
  await writer.write({ parts: [], buffers: [] }, changes);
  await fill.change(changes);
}

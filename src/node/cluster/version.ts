// The active version of a cluster node. The catalog is authoritative. Each node also records the version in
// `node.json`, where an older build finds it before it touches any log.
//
// A node whose directory is below the minimum of its build proposes that minimum. The catalog accepts it once every
// member's build supports it.
//
// Invariant: until the minimum is in `node.json`, the node runs only the catalog (`isRaised`).
import type { Catalog } from '../../catalog/catalog.ts';
import type { CatalogNode } from '../../catalog/types.ts';
import { DiskError } from '../../index/disk.ts';
import { ignoreError, ProtocolError } from '../../wire/errors.ts';
import type { RequiredVersion } from '../../wire/operation.ts';
import { type ActiveVersion, notUpgraded, sayRaised } from '../active-version.ts';
import type { NodeContext } from '../context.ts';
import { findIdentity, IdentityError, storeVersion, versionOf } from '../identity.ts';
import type { ClusterParts, OwnCatalog } from './own-catalog.ts';

/** How long a request waits for the catalog's leader. */
const CONFIRM_MS = 5_000;
const UPGRADE_MS = 5_000;
/** The interval between attempts to propose the minimum, and to record the version in `node.json`. */
const RETRY_MS = 1_000;
/** Each reason for the wait is logged once it has lasted this long. */
const SILENT_WAIT_MS = 3_000;

export class ClusterVersion implements ActiveVersion {
  /** Called when `isRaised` becomes true after `begin`. */
  onRaised: () => void = () => {};
  readonly #context: NodeContext;
  readonly #own: OwnCatalog;
  readonly #peers: ClusterParts['peers'];
  #founding: number;
  /** The version recorded in `node.json`, or Infinity if the file does not exist. */
  #stored = Infinity;
  #storing: Promise<void> | null = null;
  #storeFault = '';
  #nextStoreMs = -Infinity;
  #nextProposalMs = -Infinity;
  #wait = { reason: '', logAtMs: Infinity };
  #isStopped = false;

  constructor({ context, own, peers }: Omit<ClusterParts, 'replicas'>) {
    this.#peers = peers;
    this.#context = context;
    this.#own = own;
    this.#founding = context.versions.max;
  }

  /** A raised node never falls below the minimum, even while it replays or replaces its catalog. */
  get current(): number {
    return Math.max(this.#own.catalog.activeVersion, this.isRaised ? this.#context.versions.min : 1);
  }

  /** Whether this node may open other logs than the catalog. */
  get isRaised(): boolean {
    return this.#stored >= this.#context.versions.min;
  }

  /** The version that this node would found its cluster with. */
  get founding(): number {
    return this.#founding;
  }

  /** Whether the raise waits for an operator, so that a request should not wait for it. */
  get isBlocked(): boolean {
    return !this.isRaised && (this.#storeFault !== '' || this.#oldMembers.length > 0);
  }

  get #oldMembers(): CatalogNode[] {
    const { raft, versions } = this.#context;
    return this.#tooOldFor(versions.min).filter(({ nodeId }) => nodeId !== raft.nodeId);
  }

  /** Why this node runs only the catalog, with the remedy, or '' if it is raised. */
  get waitReason(): string {
    if (this.isRaised) return '';
    const { min } = this.#context.versions;
    if (this.#storeFault !== '') return `it cannot store active version ${min}: ${this.#storeFault}`;
    const waits = `it opens no log until its cluster has active version ${min}`;
    const oldMembers = this.#oldMembers;
    const refused = this.#peers.list().filter(({ wasRefused }) => wasRefused);
    const running = oldMembers.find((old) => refused.some(({ nodeId }) => nodeId === old.nodeId));
    if (running !== undefined) {
      return (
        `${waits}, and ${running.name} still runs ${running.version}: return this node to that release and ` +
        'upgrade through 0.10, or accept an outage until every node runs this release'
      );
    }
    const [old] = oldMembers;
    if (old === undefined) return `${waits}, which needs a majority of the nodes`;
    const { name, version } = old;
    return (
      `${waits}, and ${name} last ran ${version}: start ${name} with this release. If its disk is lost, ` +
      `give it an empty --data-dir, or run "sidelog cluster remove ${name} --force"`
    );
  }

  /** Rejects with DiskError. */
  async begin(): Promise<void> {
    const { disk, versions } = this.#context;
    const identity = await findIdentity(disk);
    if (identity === null) return;
    this.#stored = versionOf(identity);
    // When several nodes found a cluster together, they store the version that all of them support (joining.ts).
    if (!identity.fresh || identity.founding?.own?.state === 'founded')
      this.#founding = Math.max(this.#stored, versions.min);
  }

  async require(need: RequiredVersion): Promise<void> {
    if (this.current >= need.version) return;
    await this.#own.refresh(this.#context.clock.monotonicMs() + CONFIRM_MS);
    if (this.current >= need.version) return;
    const old = this.#tooOldFor(need.version).map(({ name }) => name);
    const steps =
      old.length === 0
        ? 'an administrator has to run "sidelog upgrade finalize" once'
        : `install this release on ${old.join(', ')}, then run "sidelog upgrade finalize"`;
    throw notUpgraded(need, this.current, steps);
  }

  #tooOldFor(version: number): CatalogNode[] {
    const nodes = [...this.#own.catalog.nodes.values()];
    return nodes.filter(
      ({ standing, activeVersionMax }) => standing !== 'removed' && activeVersionMax < version,
    );
  }

  async raise(activeVersion: number): Promise<void> {
    const { clock, raft, versions } = this.#context;
    const deadlineMs = clock.monotonicMs() + UPGRADE_MS;
    // Wait until the catalog lists this node's current build. Right after startup it lists the previous
    // build, which would make the upgrade fail.
    const isListed = ({ nodes }: Catalog): boolean =>
      (nodes.get(raft.nodeId)?.activeVersionMax ?? Infinity) >= versions.max;
    await this.#own.until(isListed, deadlineMs);
    await this.#own.ask({ ask: 'command', command: { kind: 'upgrade', activeVersion } }, deadlineMs);
    this.#nextStoreMs = -Infinity;
    this.#storeSoon(this.current, clock.monotonicMs());
    await this.#storing;
  }

  /** A retired node has no cluster to wait for, and its logs must stay readable. */
  tick(nowMs: number, isRetired: boolean): void {
    const { catalog } = this.#own;
    const { min } = this.#context.versions;
    this.#storeSoon(Math.max(catalog.activeVersion, isRetired ? min : 1), nowMs);
    if (!this.isRaised) this.#logWait(nowMs);
    if (catalog.activeVersion >= min || catalog.clusterId === '' || isRetired) return;
    if (nowMs >= this.#nextProposalMs && this.#tooOldFor(min).length === 0) void this.#propose(min);
  }

  async #propose(activeVersion: number): Promise<void> {
    this.#nextProposalMs = Infinity;
    await this.raise(activeVersion).catch(ignoreError(ProtocolError));
    this.#nextProposalMs = this.#context.clock.monotonicMs() + RETRY_MS;
  }

  #logWait(nowMs: number): void {
    const reason = this.waitReason;
    if (reason !== this.#wait.reason) this.#wait = { reason, logAtMs: nowMs + SILENT_WAIT_MS };
    if (nowMs < this.#wait.logAtMs) return;
    this.#wait.logAtMs = Infinity;
    this.#context.logEvent('warn', 'waiting for the active version', { reason });
  }

  #storeSoon(version: number, nowMs: number): void {
    if (version <= this.#stored || this.#storing !== null || nowMs < this.#nextStoreMs || this.#isStopped)
      return;
    this.#nextStoreMs = nowMs + RETRY_MS;
    this.#storing = this.#store(version).finally(() => {
      this.#storing = null;
    });
  }

  /** A failed attempt is retried. Until it succeeds, the catalog and the other nodes still refuse an older build. */
  async #store(version: number): Promise<void> {
    const { disk } = this.#context;
    const { isRaised } = this;
    try {
      // A node's first startup is about to write `node.json` itself, but only after the raise.
      if (isRaised && (await findIdentity(disk))?.fresh !== false) return;
      await storeVersion(disk, version);
    } catch (error) {
      if (!(error instanceof DiskError || error instanceof IdentityError)) throw error;
      this.#storeFault = error.message;
      return;
    }
    this.#stored = version;
    this.#storeFault = '';
    sayRaised(this.#context, version, 'the cluster has it');
    if (!isRaised && this.isRaised && !this.#isStopped) this.onRaised();
  }

  /** Records the version of a cluster that this node has just founded. Rejects with DiskError. */
  async founded(): Promise<void> {
    const { activeVersion } = this.#own.catalog;
    if (activeVersion <= this.#stored) return;
    await storeVersion(this.#context.disk, activeVersion);
    this.#stored = activeVersion;
  }

  stop(): void {
    this.#isStopped = true;
  }
}

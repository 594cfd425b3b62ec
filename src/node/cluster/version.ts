// The active version of a cluster node. The catalog is authoritative. Each node also records the version in
// `node.json`, where an older build finds it before it touches any log.
import { ACTIVE_VERSION_MAX } from '../../catalog/types.ts';
import type { Catalog } from '../../catalog/catalog.ts';
import { DiskError } from '../../index/disk.ts';
import { ErrorCode, nullIf } from '../../wire/errors.ts';
import type { RequiredVersion } from '../../wire/operation.ts';
import { notUpgraded, sayRaised } from '../active-version.ts';
import type { ActiveVersion } from '../active-version.ts';
import type { NodeContext } from '../context.ts';
import { findIdentity, IdentityError, storeVersion, versionOf } from '../identity.ts';
import type { OwnCatalog } from './own-catalog.ts';

/** How long a request waits for the catalog's leader. */
const CONFIRM_MS = 5_000;
const UPGRADE_MS = 5_000;
/** The interval between attempts to record the version in `node.json`. */
const NOTE_EVERY_MS = 1_000;

export class ClusterVersion implements ActiveVersion {
  readonly #context: NodeContext;
  readonly #own: OwnCatalog;
  /** The version that this node would found its cluster with. */
  #founding = ACTIVE_VERSION_MAX;
  #isCofounder = false;
  /** The version recorded in `node.json`, or Infinity if the file does not exist. */
  #noted = Infinity;
  #noting: Promise<void> | null = null;
  #nextNoteMs = -Infinity;

  constructor(context: NodeContext, own: OwnCatalog) {
    this.#context = context;
    this.#own = own;
  }

  get current(): number {
    return this.#own.catalog.activeVersion;
  }

  get founding(): number {
    return this.#founding;
  }

  /** Rejects with DiskError. */
  async begin(): Promise<void> {
    const identity = await findIdentity(this.#context.disk);
    if (identity === null) return;
    this.#noted = versionOf(identity);
    const founded = identity.founding?.own?.state === 'founded' ? identity.founding.own.proposal : null;
    this.#isCofounder = founded !== null && founded.nodes.length > 1;
    // When several nodes found a cluster together, they store the version that all of them support
    // (joining.ts).
    if (!identity.fresh || founded !== null) this.#founding = this.#noted;
  }

  async require(need: RequiredVersion): Promise<void> {
    if (this.current >= need.version) return;
    await this.#own.refresh(this.#context.clock.monotonicMs() + CONFIRM_MS);
    if (this.current >= need.version) return;
    // The upgrade is refused if a node with an older build has joined in the meantime.
    if (need.mayRaise && this.#isAlone)
      await this.raise(need.version).catch(nullIf(ErrorCode.INVALID_ARGUMENT));
    if (this.current < need.version) throw notUpgraded(need, this.current, this.#steps(need.version));
  }

  /**
   * Whether this node is the whole cluster. A cofounder is not: the other founders may run an older build and
   * may still be joining.
   */
  get #isAlone(): boolean {
    return this.#own.catalog.nodes.size === 1 && !this.#isCofounder;
  }

  #steps(version: number): string {
    const nodes = [...this.#own.catalog.nodes.values()].filter(({ standing }) => standing !== 'removed');
    const old = nodes.filter(({ activeVersionMax }) => activeVersionMax < version).map(({ name }) => name);
    if (old.length === 0) return 'an administrator has to run "sidelog upgrade finalize" once';
    return `install this release on ${old.join(', ')}, then run "sidelog upgrade finalize"`;
  }

  async raise(activeVersion: number): Promise<void> {
    const deadlineMs = this.#context.clock.monotonicMs() + UPGRADE_MS;
    // Wait until the catalog lists this node's current build. Right after startup it lists the previous
    // build, which would make the upgrade fail.
    const isListed = ({ nodes }: Catalog): boolean => {
      return (nodes.get(this.#context.raft.nodeId)?.activeVersionMax ?? Infinity) >= ACTIVE_VERSION_MAX;
    };
    await this.#own.until(isListed, deadlineMs);
    await this.#own.ask({ ask: 'command', command: { kind: 'upgrade', activeVersion } }, deadlineMs);
    this.#nextNoteMs = -Infinity;
    this.tick(this.#context.clock.monotonicMs());
    await this.#noting;
  }

  tick(nowMs: number): void {
    if (this.current <= this.#noted || this.#noting !== null || nowMs < this.#nextNoteMs) return;
    this.#nextNoteMs = nowMs + NOTE_EVERY_MS;
    this.#noting = this.#note(this.current).finally(() => {
      this.#noting = null;
    });
  }

  /**
   * Records the version in `node.json`. A failed attempt is retried. Until it succeeds, the catalog and the
   * other nodes still refuse an older build.
   */
  async #note(version: number): Promise<void> {
    const { disk } = this.#context;
    try {
      // Do nothing on a node's first startup, because the startup code is about to write `node.json` itself.
      if ((await findIdentity(disk))?.fresh !== false) return;
      await storeVersion(disk, version);
    } catch (error) {
      if (error instanceof DiskError || error instanceof IdentityError) return;
      throw error;
    }
    this.#noted = version;
    sayRaised(this.#context, version, 'the cluster has it');
  }

  /** Records the version of a cluster that this node has just founded. Rejects with DiskError. */
  async founded(): Promise<void> {
    if (this.current <= this.#noted) return;
    await storeVersion(this.#context.disk, this.current);
    this.#noted = this.current;
  }

  stop(): void {
    this.#noted = Infinity;
  }
}

// The active version says which kinds of entries a node may write. It only rises, and a build that does not
// understand it is refused. A single node keeps it in `node.json`; in a cluster the catalog has it
// (cluster/version.ts).
//
// Invariant: `current` is on disk before it is seen, so no entry is written that an admitted build cannot read.
import { ACTIVE_VERSION_MAX } from '../catalog/types.ts';
import { DiskError, isShortage } from '../index/disk.ts';
import { withOffsite } from '../replica/offsite.ts';
import { ErrorCode, ProtocolError } from '../wire/errors.ts';
import type { NodeContext } from './context.ts';
import { findIdentity, storeVersion, versionOf } from './identity.ts';

export { ACTIVE_VERSION_MAX };

/** From this version on, logs have origin cursors, groups and forwards. */
export const MODULES_VERSION = 2;
/** From this version on, groups and dead letters can be changed, and appends can be scheduled or carry a key. */
export const JOBS_VERSION = 3;

export interface VersionNeed {
  readonly version: number;
  /** What needs it, as the subject of a sentence: "a group". */
  readonly what: string;
  /** True for a setting or an administrator, who may raise the version of a single node. */
  readonly mayRaise: boolean;
}

export interface ActiveVersion {
  /** In a cluster it may lag, but it is never ahead. */
  readonly current: number;
  /**
   * Resolves once `current` has reached the version. Rejects with ProtocolError: UNSUPPORTED_FEATURE when
   * an upgrade is missing, another code when that cannot be found out or stored now.
   */
  require(need: VersionNeed): Promise<void>;
  /** What `sidelog cluster upgrade` does. Rejects with ProtocolError. */
  raise(version: number): Promise<void>;
}

/** `steps` says what a person has to do. */
export function notUpgraded({ what, version }: VersionNeed, current: number, steps: string): ProtocolError {
  const message = `${what} needs active version ${version}, but the active version is ${current}: ${steps}`;
  return new ProtocolError(ErrorCode.UNSUPPORTED_FEATURE, { message });
}

/** The version of a node that takes no peers. */
export class LocalVersion implements ActiveVersion {
  readonly #context: NodeContext;
  #current = 1;
  #storing: Promise<unknown> = Promise.resolve();

  constructor(context: NodeContext) {
    this.#context = context;
  }

  get current(): number {
    return this.#current;
  }

  /** A new directory gets the newest version. Rejects with DiskError. */
  async begin(): Promise<void> {
    const { disk } = this.#context;
    const identity = await findIdentity(disk);
    if (identity?.fresh === true) await storeVersion(disk, ACTIVE_VERSION_MAX);
    this.#current = identity === null || identity.fresh ? ACTIVE_VERSION_MAX : versionOf(identity);
  }

  async require(need: VersionNeed): Promise<void> {
    if (this.#current >= need.version) return;
    if (need.mayRaise) return this.#raiseInTurn(need.version, need.what);
    await this.#storing;
    if (this.#current >= need.version) return;
    throw notUpgraded(need, this.#current, 'an administrator has to run "sidelog cluster upgrade" once');
  }

  async raise(version: number): Promise<void> {
    if (version <= ACTIVE_VERSION_MAX) return this.#raiseInTurn(version, 'cluster upgrade');
    const message = `the build of this node is too old for version ${version}`;
    throw new ProtocolError(ErrorCode.INVALID_ARGUMENT, {
      field: 'version',
      message,
      limit: ACTIVE_VERSION_MAX,
    });
  }

  #raiseInTurn(version: number, cause: string): Promise<void> {
    const store = (): Promise<void> => withOffsite(this.#context.offsite, () => this.#store(version, cause));
    const raised = this.#storing.then(store);
    this.#storing = raised.catch(() => {});
    return raised;
  }

  async #store(version: number, cause: string): Promise<void> {
    if (this.#current >= version) return;
    try {
      await storeVersion(this.#context.disk, version);
    } catch (error) {
      throw notStored(version, error);
    }
    this.#current = version;
    sayRaised(this.#context, version, cause);
  }
}

export function sayRaised({ logEvent }: NodeContext, version: number, cause: string): void {
  const effect = 'older builds cannot use this data directory any more';
  logEvent('info', 'active version raised', { version, cause, effect });
}

function notStored(version: number, error: unknown): ProtocolError {
  const isFull = error instanceof DiskError && isShortage(error);
  const message = `active version ${version} cannot be stored: ${(error as Error).message}`;
  return new ProtocolError(isFull ? ErrorCode.STORAGE_FULL : ErrorCode.INTERNAL, { message });
}

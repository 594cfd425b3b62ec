// The active version determines which kinds of entries a node may write. It only increases, and a build that
// does not support it is refused. A single node stores it in `node.json`; a cluster stores it in the catalog
// (cluster/version.ts). Startup raises older data to ACTIVE_VERSION_MIN, so only later versions need a gate.
//
// Invariant: `current` is durable before it is visible, so no entry is written that an admitted build cannot
// read.
import { ACTIVE_VERSION_MAX, ACTIVE_VERSION_MIN } from '../catalog/types.ts';
import { DiskError, isShortage } from '../index/disk.ts';
import { withOffsite } from '../replica/offsite.ts';
import { ErrorCode, nullIf, ProtocolError } from '../wire/errors.ts';
import type { RequiredVersion } from '../wire/operation.ts';
import type { NodeContext } from './context.ts';
import { findIdentity, raiseToMinimum, storeVersion, versionOf } from './identity.ts';

export { ACTIVE_VERSION_MAX, ACTIVE_VERSION_MIN };

/** The active versions at which a build serves logs. */
export interface VersionRange {
  readonly min: number;
  readonly max: number;
}

export const BUILD_VERSIONS: VersionRange = { min: ACTIVE_VERSION_MIN, max: ACTIVE_VERSION_MAX };

/** From this version on, a log remembers where its deleted groups stopped, and has a salt for its job ids. */
export const GROUP_HISTORY_VERSION = 10;
/** From this version on, an entry that registers a producer can name the producer that it evicts. */
export const EVICTED_PRODUCER_VERSION = 10;
/** From this version on, a Kafka group's offset records whether the group has continued from it. */
export const RESUMED_GROUP_VERSION = 10;

export interface ActiveVersion {
  /**
   * The active version as this node knows it. In a cluster it may lag behind the catalog, but it is never
   * ahead.
   */
  readonly current: number;
  /**
   * Resolves once `current` has reached the required version. Rejects with ProtocolError: UNSUPPORTED_FEATURE
   * if an upgrade is needed, or another code if the version cannot be determined or stored at the moment.
   */
  require(need: RequiredVersion): Promise<void>;
  /** Implements `sidelog upgrade finalize`. Rejects with ProtocolError. */
  raise(version: number): Promise<void>;
}

/**
 * Whether the version is active. Code that falls back to older behavior must call this instead of reading
 * `current`, which lags on a node that is still joining. Rejects with a retriable ProtocolError if the
 * cluster does not respond.
 */
export async function hasVersion(active: ActiveVersion, version: number): Promise<boolean> {
  const need = { version, what: 'this request' };
  return (await active.require(need).catch(nullIf('UNSUPPORTED_FEATURE'))) !== null;
}

/**
 * Builds the error for a feature that needs a higher active version. `steps` tells the operator what to do.
 */
export function notUpgraded(
  { what, version }: RequiredVersion,
  current: number,
  steps: string,
): ProtocolError {
  const message = `${what} needs active version ${version}, but the active version is ${current}: ${steps}`;
  return new ProtocolError(ErrorCode.UNSUPPORTED_FEATURE, { message });
}

/** The active version of a node that accepts no peers. */
export class LocalVersion implements ActiveVersion {
  readonly #context: NodeContext;
  #current = ACTIVE_VERSION_MIN;
  #storing: Promise<unknown> = Promise.resolve();

  constructor(context: NodeContext) {
    this.#context = context;
  }

  get current(): number {
    return this.#current;
  }

  /**
   * A new directory gets the newest version, unless its bucket has chosen one. An old one is raised to the minimum.
   * Rejects with DiskError or IdentityError.
   */
  async begin(): Promise<void> {
    const { disk, offsite, versions } = this.#context;
    const identity = await findIdentity(disk);
    const isNew = identity?.fresh === true && offsite === undefined;
    if (isNew) await storeVersion(disk, versions.max);
    this.#current = identity === null || isNew ? versions.max : Math.max(versionOf(identity), versions.min);
    if (identity === null || isNew || versionOf(identity) >= versions.min) return;
    await raiseToMinimum(disk);
    sayRaised(this.#context, versions.min, 'startup');
  }

  async require(need: RequiredVersion): Promise<void> {
    if (this.#current >= need.version) return;
    await this.#storing;
    if (this.#current >= need.version) return;
    throw notUpgraded(need, this.#current, 'an administrator has to run "sidelog upgrade finalize" once');
  }

  async raise(version: number): Promise<void> {
    if (version <= ACTIVE_VERSION_MAX) return this.#raiseInTurn(version);
    const message = `the build of this node is too old for active version ${version}`;
    throw new ProtocolError(ErrorCode.INVALID_ARGUMENT, {
      field: 'version',
      message,
      limit: ACTIVE_VERSION_MAX,
    });
  }

  #raiseInTurn(version: number): Promise<void> {
    const store = (): Promise<void> => withOffsite(this.#context.offsite, () => this.#store(version));
    const raised = this.#storing.then(store);
    this.#storing = raised.catch(() => {});
    return raised;
  }

  async #store(version: number): Promise<void> {
    if (this.#current >= version) return;
    try {
      await storeVersion(this.#context.disk, version);
    } catch (error) {
      throw notStored(version, error);
    }
    this.#current = version;
    sayRaised(this.#context, version, 'upgrade finalize');
  }
}

export function sayRaised({ logEvent }: NodeContext, version: number, cause: string): void {
  const refused = version === ACTIVE_VERSION_MIN ? 'releases before 0.10' : 'older builds';
  const effect = `${refused} cannot use this data directory any more`;
  logEvent('info', 'active version raised', { version, cause, effect });
}

function notStored(version: number, error: unknown): ProtocolError {
  const isFull = error instanceof DiskError && isShortage(error);
  const message = `active version ${version} cannot be stored: ${(error as Error).message}`;
  return new ProtocolError(isFull ? ErrorCode.STORAGE_FULL : ErrorCode.INTERNAL, { message });
}

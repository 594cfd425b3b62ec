/**
 * The object store port: the objects under one prefix. Keys are relative to that prefix (`packs/…`).
 *
 * Each call is one request with a timeout, or one request per page for a listing. The caller is responsible
 * for retries, because only it knows when a retry is safe. Any result that is not definite is a `StoreError`:
 * a failure is never reported as a missing object or an empty list.
 */

export interface StoredObject {
  readonly key: string;
  readonly size: number;
  /** When it was written: Unix ms by the store's clock. */
  readonly modifiedMs: number;
  /** The object is in an offline storage tier, and cannot be read until an operator restores it. */
  readonly isArchived?: true;
}

/** A retry of the caller's own create may also return `exists`. Only the object's bytes show who wrote it. */
export type CreateOutcome = 'created' | 'exists';

/** A lifecycle rule that deletes current objects. */
export interface Expiry {
  /**
   * The age at which an object is deleted. Null if the rule deletes objects of any age, for example on a fixed
   * date, so that rewriting an object does not help.
   */
  readonly lifetimeMs: number | null;
  /** For messages: `the lifecycle rule "tidy" deletes objects after 30 days`. */
  readonly description: string;
}

/** What a store keeps of an object that was deleted or replaced. */
export interface OldVersion {
  readonly key: string;
  /** Identifies the version for `deleteVersion`. */
  readonly id: string;
  /** A delete marker has no data. Deleting it before the key's other versions makes one of them current again. */
  readonly isDeleteMarker: boolean;
  /** Soft delete keeps the version until its retention ends, and `deleteVersion` cannot remove it. */
  readonly isSoftDeleted: boolean;
  /** Whether an object exists under the key now. */
  readonly hasCurrent: boolean;
}

export interface ObjectStore {
  /**
   * The store's location, `s3://bucket/prefix`. It is shown in messages and saved to disk, and never contains
   * a secret.
   */
  readonly url: string;
  /** Writes the object atomically, unless the key already exists. */
  create(key: string, bytes: Uint8Array): Promise<CreateOutcome>;
  /**
   * Returns the entire object. Returns null only if the store reports that this key does not exist; a missing
   * bucket is an error. Rejects with ArchivedError if the object is in an offline storage tier.
   */
  get(key: string): Promise<Uint8Array | null>;
  /**
   * The objects whose keys begin with `prefix` and sort after `after`, in the order of the keys. The listing
   * may stop once it has at least `enough` objects. A shorter result is complete.
   */
  list(prefix: string, after?: string, enough?: number): Promise<StoredObject[]>;
  /** Deletes the object. Succeeds even if the key does not exist. */
  delete(key: string): Promise<void>;
  /**
   * Returns the lifecycle rule that gives objects in any of these folders (`packs/`) the shortest life. It asks
   * for the bucket's rules, and also uses what the responses to earlier creates and reads have announced. Null
   * means that no rule is known: a store that denies the request, or has no such request, is not an error.
   */
  findExpiry(folders: readonly string[]): Promise<Expiry | null>;
  /**
   * Whether the store checks a create only against the objects in the caller's region, so that two regions can
   * both create one key. It relies on an earlier response to recognize the store.
   */
  isConsistentOnlyPerRegion(): Promise<boolean>;
  /**
   * Lists old versions with the same parameters as `list`. A key is listed with all its old versions, and its
   * delete markers come last. If the store refuses the listing, the call rejects only if a response has shown
   * that the bucket may keep versions. An unversioned bucket therefore needs no further permission.
   */
  listOldVersions(prefix: string, after?: string, enough?: number): Promise<OldVersion[]>;
  /**
   * Deletes one version, and succeeds even if it does not exist. Soft delete may keep the version afterwards,
   * which only another listing shows.
   */
  deleteVersion(key: string, id: string): Promise<void>;
  /**
   * The store's current time in Unix ms, based on the `Date` header of its last response. Null before the
   * first response.
   */
  dateMs(): number | null;
}

/**
 * How a request failed.
 * - `unknown`: there was no response, or an inconclusive one (timeout, reset, 409, 5xx, throttling). The
 *   request may have been executed, or may still be executed later.
 * - `refused`: the request was not executed, and an operator must act first (403, no such bucket, no
 *   credentials).
 */
type StoreFailure = 'unknown' | 'refused';

export class StoreError extends Error {
  readonly failure: StoreFailure;

  /** @param message the request and its result, without secrets */
  constructor(failure: StoreFailure, message: string) {
    super(message);
    this.name = 'StoreError';
    this.failure = failure;
  }
}

/** The object exists, but is in an offline storage tier. */
export class ArchivedError extends StoreError {
  constructor(message: string) {
    super('refused', message);
  }
}

/** The provider's name for the permission to delete objects. */
export function deletePermissionOf(url: string): string {
  if (url.startsWith('gs:')) return 'storage.objects.delete';
  return url.startsWith('az:') ? 'blobs/delete' : 's3:DeleteObject';
}

/** Returns a view of the store that is limited to the keys under `name/`. */
export function subStore(store: ObjectStore, name: string): ObjectStore {
  const folder = `${name}/`;
  const inside = (key?: string): string | undefined => (key === undefined ? undefined : folder + key);
  const relative = <T extends { readonly key: string }>(items: readonly T[]): T[] =>
    items.map((item) => ({ ...item, key: item.key.slice(folder.length) }));
  return {
    url: `${store.url}/${name}`,
    create: (key, bytes) => store.create(folder + key, bytes),
    get: (key) => store.get(folder + key),
    list: async (prefix, after, enough) => relative(await store.list(folder + prefix, inside(after), enough)),
    delete: (key) => store.delete(folder + key),
    findExpiry: (folders) => store.findExpiry(folders.map((one) => folder + one)),
    isConsistentOnlyPerRegion: () => store.isConsistentOnlyPerRegion(),
    listOldVersions: async (prefix, after, enough) =>
      relative(await store.listOldVersions(folder + prefix, inside(after), enough)),
    deleteVersion: (key, id) => store.deleteVersion(folder + key, id),
    dateMs: () => store.dateMs(),
  };
}

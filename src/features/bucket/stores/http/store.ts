// Implements the object store port on top of a provider's API: it adds the prefix, limits response sizes and
// joins the pages of a listing.
//
// Invariant: only the provider's own response format proves that a key is absent or a listing is complete. A
// bare 404 or 200 may come from a proxy.
import { printable } from '../../../../text/printable.ts';
import {
  type CreateOutcome,
  type Expiry,
  type ObjectStore,
  type OldVersion,
  type StoredObject,
  StoreError,
} from '../../store.ts';
import { type Bookmark, Bookmarks } from './bookmarks.ts';
import type { Call, Client, Operation } from './client.ts';
import { type ExpiryRule, shortestExpiry } from './expiry.ts';
import { type Page, type PageRequest, pagesFrom } from './pages.ts';
import type { BucketUrl } from './url.ts';
import { type ListedVersion, oldVersionsOf } from './versions.ts';

const MIB = 1024 * 1024;
export const OBJECT_SIZE_MAX = 256 * 1024 * 1024;
/** A page has up to 1,000 keys of up to 1,024 bytes. */
export const PAGE_SIZE_MAX = 8 * MIB;
/** A create that was rejected for an absent key is repeated, because the object may have been deleted since. */
const AMBIGUOUS_CREATES_MAX = 2;

const OPERATIONS = {
  create: { verb: 'PUT', responseSizeMax: MIB },
  get: { verb: 'GET', responseSizeMax: OBJECT_SIZE_MAX },
  list: { verb: 'LIST', responseSizeMax: PAGE_SIZE_MAX },
  delete: { verb: 'DELETE', responseSizeMax: MIB },
  listVersions: { verb: 'LIST versions of', responseSizeMax: PAGE_SIZE_MAX },
  deleteVersion: { verb: 'DELETE a version of', responseSizeMax: MIB },
} as const;

export interface ClosableStore extends ObjectStore {
  /** Aborts the requests in flight. Later calls fail. */
  readonly close: () => void;
  /** Gets credentials now instead of at the first request. Rejects with StoreError. */
  loadCredentials(): Promise<void>;
}

type Range = Omit<PageRequest, 'token'>;

/** Requests one page. Resolves with null if the response is not a complete page. */
export type ListPage<Item> = (call: Call, request: PageRequest) => Promise<Page<Item> | null>;

/** One provider's requests. Keys include the prefix. Every method rejects with StoreError. */
export interface StoreApi {
  /** The name of the storage service, for the error hint "is the endpoint that of …?". */
  readonly name: string;
  readonly client: Client;
  /** Resolves with the response's error if that can mean either that the key exists, or that a policy forbids it. */
  create(call: Call, key: string, body: Buffer): Promise<CreateOutcome | StoreError>;
  get(call: Call, key: string): Promise<Uint8Array | null>;
  /** Deletes the current object, or the version with this id. */
  delete(call: Call, key: string, versionId?: string): Promise<void>;
  readonly listPage: ListPage<StoredObject>;
  /** The listings that together show all versions, including the current ones. */
  readonly versionListings: readonly ListPage<ListedVersion>[];
  /** The rules that are known to delete current objects, anywhere in the bucket. */
  expiryRules(call: Call): Promise<ExpiryRule[]>;
  /** Absent if the provider is consistent across all regions. */
  isConsistentOnlyPerRegion?(call: Call): Promise<boolean>;
}

export class HttpStore implements ClosableStore {
  readonly url: string;
  readonly #prefix: string;
  readonly #api: StoreApi;
  readonly #bookmarks = new Bookmarks();

  constructor({ url, prefix }: BucketUrl, api: StoreApi) {
    this.url = url;
    this.#prefix = prefix;
    this.#api = api;
  }

  readonly close = (): void => this.#api.client.close();

  loadCredentials(): Promise<void> {
    return this.#api.client.loadCredentials();
  }

  async create(key: string, bytes: Uint8Array): Promise<CreateOutcome> {
    const body = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
    for (let attempts = 1; ; attempts++) {
      const outcome = await this.#api.create(this.#call('create', key), this.#prefix + key, body);
      if (!(outcome instanceof StoreError)) return outcome;
      if ((await this.list(key, undefined, 1))[0]?.key === key) return 'exists';
      if (attempts === AMBIGUOUS_CREATES_MAX) throw outcome;
    }
  }

  get(key: string): Promise<Uint8Array | null> {
    return this.#api.get(this.#call('get', key), this.#prefix + key);
  }

  delete(key: string): Promise<void> {
    return this.#api.delete(this.#call('delete', key), this.#prefix + key);
  }

  async list(prefix: string, after?: string, enough = Infinity): Promise<StoredObject[]> {
    const call = this.#call('list', prefix);
    const found = new Map<string, StoredObject>();
    for await (const page of this.#objectPages(call, this.#rangeOf(prefix, after))) {
      for (const object of page.objects) {
        const key = object.key.slice(this.#prefix.length);
        // Some stores list their folders.
        const isWanted = !object.key.endsWith('/') && (after === undefined || key > after);
        if (isWanted) found.set(key, { ...object, key });
      }
      if (found.size >= enough) break;
    }
    return [...found.values()].sort((a, b) => (a.key < b.key ? -1 : 1));
  }

  async findExpiry(folders: readonly string[]): Promise<Expiry | null> {
    const rules = await this.#api.expiryRules(this.#configurationCall('lifecycle rules'));
    return shortestExpiry(
      rules,
      folders.map((folder) => this.#prefix + folder),
    );
  }

  async isConsistentOnlyPerRegion(): Promise<boolean> {
    return (await this.#api.isConsistentOnlyPerRegion?.(this.#configurationCall('location'))) ?? false;
  }

  async listOldVersions(prefix: string, after?: string, enough = Infinity): Promise<OldVersion[]> {
    const call = this.#call('listVersions', prefix);
    const range = this.#rangeOf(prefix, after);
    const listings = this.#api.versionListings.map((listPage) => this.#versionPages(call, range, listPage));
    const versions = await oldVersionsOf(listings, range.after ?? '', enough);
    return versions.map((version) => ({ ...version, key: version.key.slice(this.#prefix.length) }));
  }

  deleteVersion(key: string, id: string): Promise<void> {
    // A store may read an empty id as no id, and delete the current object.
    if (id === '') throw new RangeError('the id of a version must not be empty');
    return this.#api.delete(this.#call('deleteVersion', key), this.#prefix + key, id);
  }

  dateMs(): number | null {
    return this.#api.client.dateMs();
  }

  async *#objectPages(call: Call, range: Range): AsyncGenerator<Page> {
    const { prefix, after = '' } = range;
    let bookmark: Bookmark | null = null;
    const read = async (token: string | null): Promise<Page> => {
      const listed = await this.#api.listPage(call, { ...range, token });
      const page = this.#checked(
        call,
        range,
        listed,
        ({ size, modifiedMs }) => !Number.isNaN(size + modifiedMs),
      );
      const firstKey = page.objects[0]?.key;
      if (token !== null && firstKey !== undefined && firstKey <= after)
        bookmark = { prefix, firstKey, token };
      return page;
    };
    try {
      const oldToken = this.#bookmarks.take(prefix, after)?.token ?? null;
      let first = await read(oldToken);
      // Tokens are opaque, so only a key up to `after` proves that the old token skipped no wanted key.
      if (oldToken !== null && bookmark === null) first = await read(null);
      yield* pagesFrom(call, first, read);
    } finally {
      if (bookmark !== null) this.#bookmarks.add(bookmark);
    }
  }

  async *#versionPages(
    call: Call,
    range: Range,
    listPage: ListPage<ListedVersion>,
  ): AsyncGenerator<Page<ListedVersion>> {
    const hasId = ({ id, state }: ListedVersion): boolean =>
      id !== '' || state === 'current' || state === 'soft-deleted';
    const read = async (token: string | null): Promise<Page<ListedVersion>> =>
      this.#checked(call, range, await listPage(call, { ...range, token }), hasId);
    yield* pagesFrom(call, await read(null), read);
  }

  #rangeOf(prefix: string, after: string | undefined): Range {
    return { prefix: this.#prefix + prefix, after: after === undefined ? after : this.#prefix + after };
  }

  #call(operation: Operation, key: string): Call {
    const { verb, responseSizeMax } = OPERATIONS[operation];
    return { operation, what: `${verb} ${printable(`${this.url}/${key}`)}`, responseSizeMax };
  }

  #configurationCall(part: string): Call {
    return {
      operation: 'get',
      what: `GET the ${part} of ${printable(this.url)}`,
      responseSizeMax: PAGE_SIZE_MAX,
    };
  }

  #checked<Item extends { readonly key: string }>(
    call: Call,
    { prefix }: Range,
    page: Page<Item> | null,
    isValid: (item: Item) => boolean,
  ): Page<Item> {
    if (page?.objects.every((item) => item.key !== '' && item.key.startsWith(prefix) && isValid(item)))
      return page;
    const problem = `the response is not the requested listing; is the endpoint that of ${this.#api.name}?`;
    throw new StoreError('unknown', `${call.what}: ${problem}`);
  }
}

// Implements the object store port on top of a provider's API: it adds the prefix, limits response sizes and
// joins the pages of a listing.
//
// Invariant: only the provider's own response format proves that a key is absent or a listing is complete. A
// bare 404 or 200 may come from a proxy.
import { printable } from '../../../../text/printable.ts';
import { type CreateOutcome, type ObjectStore, type StoredObject, StoreError } from '../../store.ts';
import { type Bookmark, Bookmarks } from './bookmarks.ts';
import type { Call, Client, Operation } from './client.ts';
import type { BucketUrl } from './url.ts';

const MIB = 1024 * 1024;
export const OBJECT_SIZE_MAX = 256 * 1024 * 1024;
/** A page has up to 1,000 keys of up to 1,024 bytes. */
export const PAGE_SIZE_MAX = 8 * MIB;
/** A listing fails after this many consecutive pages without a new key, because it may never end. */
export const PAGES_MAX = 1000;

const OPERATIONS = {
  create: { verb: 'PUT', responseSizeMax: MIB },
  get: { verb: 'GET', responseSizeMax: OBJECT_SIZE_MAX },
  list: { verb: 'LIST', responseSizeMax: PAGE_SIZE_MAX },
  delete: { verb: 'DELETE', responseSizeMax: MIB },
} as const;

export interface ClosableStore extends ObjectStore {
  /** Aborts the requests in flight. Later calls fail. */
  readonly close: () => void;
  /** Gets credentials now instead of at the first request. Rejects with StoreError. */
  loadCredentials(): Promise<void>;
}

export interface PageRequest {
  readonly prefix: string;
  /** A hint. The page may also contain keys up to and including this one. */
  readonly after: string | undefined;
  /** Null for the first page. */
  readonly token: string | null;
}

export interface Page {
  readonly objects: readonly StoredObject[];
  /** Requests the next page. Null on the last page. */
  readonly token: string | null;
}

/** One provider's requests. Keys include the prefix. Every method rejects with StoreError. */
export interface StoreApi {
  /** The name of the storage service, for the error hint "is the endpoint that of …?". */
  readonly name: string;
  readonly client: Client;
  create(call: Call, key: string, body: Buffer): Promise<CreateOutcome>;
  get(call: Call, key: string): Promise<Uint8Array | null>;
  delete(call: Call, key: string): Promise<void>;
  /** Resolves with null if the response is not a complete page. */
  listPage(call: Call, request: PageRequest): Promise<Page | null>;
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

  create(key: string, bytes: Uint8Array): Promise<CreateOutcome> {
    const body = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
    return this.#api.create(this.#call('create', key), this.#prefix + key, body);
  }

  get(key: string): Promise<Uint8Array | null> {
    return this.#api.get(this.#call('get', key), this.#prefix + key);
  }

  delete(key: string): Promise<void> {
    return this.#api.delete(this.#call('delete', key), this.#prefix + key);
  }

  async list(prefix: string, after?: string, enough = Infinity): Promise<StoredObject[]> {
    const call = this.#call('list', prefix);
    const range = {
      prefix: this.#prefix + prefix,
      after: after === undefined ? after : this.#prefix + after,
    };
    const found = new Map<string, StoredObject>();
    for await (const page of this.#pages(call, range)) {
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

  async *#pages(call: Call, range: Omit<PageRequest, 'token'>): AsyncGenerator<Page> {
    const { prefix, after = '' } = range;
    let token = this.#bookmarks.take(prefix, after)?.token ?? null;
    let isResuming = token !== null;
    let bookmark: Bookmark | null = null;
    try {
      for (let stalledPages = 0, highestKey = ''; stalledPages < PAGES_MAX; isResuming = false) {
        const page: Page = await this.#page(call, { ...range, token });
        const firstKey = page.objects[0]?.key;
        if (token !== null && firstKey !== undefined && firstKey <= after) {
          bookmark = { prefix, firstKey, token };
        } else if (isResuming) {
          // Tokens are opaque, so only a key up to `after` proves that the old token skipped no wanted key.
          token = null;
          continue;
        }
        yield page;
        token = page.token;
        if (token === null) return;
        const lastKey = page.objects.at(-1)?.key ?? '';
        if (lastKey > highestKey) [highestKey, stalledPages] = [lastKey, 0];
        else stalledPages++;
      }
    } finally {
      if (bookmark !== null) this.#bookmarks.add(bookmark);
    }
    throw new StoreError(
      'refused',
      `${call.what}: the listing has more than ${PAGES_MAX} pages without a new key`,
    );
  }

  dateMs(): number | null {
    return this.#api.client.dateMs();
  }

  #call(operation: Operation, key: string): Call {
    const { verb, responseSizeMax } = OPERATIONS[operation];
    return { operation, what: `${verb} ${printable(`${this.url}/${key}`)}`, responseSizeMax };
  }

  async #page(call: Call, request: PageRequest): Promise<Page> {
    const page = await this.#api.listPage(call, request);
    const isValid = ({ key, size, modifiedMs }: StoredObject): boolean =>
      key !== '' && key.startsWith(request.prefix) && !Number.isNaN(size + modifiedMs);
    if (page?.objects.every(isValid)) return page;
    const problem = `the response is not the requested listing; is the endpoint that of ${this.#api.name}?`;
    throw new StoreError('unknown', `${call.what}: ${problem}`);
  }
}
